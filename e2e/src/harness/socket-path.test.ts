import { expect, it } from 'vitest';
import { chooseSocketPath } from './socket-path';

it('keeps the socket in a data directory with a short path', () => {
  expect(chooseSocketPath('/lab/data')).toBe('/lab/data/admin.sock');
});

it('gives each data directory with a long path its own short socket path, in every run', () => {
  const [first, again, other] = ['a', 'a', 'b'].map((name) => chooseSocketPath(`/${'folder/'.repeat(20)}${name}`));
  expect(first?.length).toBeLessThan(60);
  expect(again).toBe(first);
  expect(other).not.toBe(first);
});
