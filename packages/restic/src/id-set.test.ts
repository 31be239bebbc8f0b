import { expect, it } from 'vitest';
import { computeId } from './crypto';
import { createIdSet } from './id-set';

it('contains exactly the added IDs after growing, even if another ID differs only in its last digit', () => {
  const prefixes = Array.from({ length: 20_000 }, (_, index) => computeId(Buffer.from(String(index))).slice(0, 63));
  const set = createIdSet();
  for (const prefix of prefixes) set.add(`${prefix}0`);
  expect(prefixes.filter((prefix) => !set.has(`${prefix}0`) || set.has(`${prefix}1`))).toEqual([]);
});
