import { expect, it } from 'vitest';
import { chooseOwner } from './owner';

const nowMs = 100_000;
const ready = {
  isAlive: true,
  state: 'ready',
  capabilities: ['overlay'] as string[],
  since: new Date(0).toISOString(),
} as const;
const down = { isAlive: false, state: 'not-ready' } as const;

it.each([
  ['keeps an owner that is ready', {}, 'a'],
  ['keeps an owner that is cordoned', { state: 'cordoned' }, 'a'],
  ['keeps an owner that may be restarting', { ...down, since: new Date(nowMs - 2_000).toISOString() }, 'a'],
  ['replaces a failed owner with the least used node', down, 'c'],
  ['replaces a drained owner', { state: 'maintenance' }, 'c'],
  ['keeps an owner whose network service has just stopped', { capabilities: undefined }, 'a'],
] as const)('%s', (_title, change, expected) => {
  const nodes = ['a', 'b', 'c'].map((name) => ({ ...ready, name, ...(name === 'a' && change) }));
  expect(chooseOwner('a', { nodes, owners: ['a', 'a', 'b'], nowMs })).toBe(expected);
});

it('replaces an owner whose network service stays down', () => {
  const nodes = [
    { ...ready, name: 'a', capabilities: [] },
    { ...ready, name: 'b' },
  ];
  expect(chooseOwner('a', { nodes, owners: [], nowMs: 400_000, outagesSinceMs: new Map([['a', 0]]) })).toBe('b');
});

it('keeps a failed owner if there is no other node, unless the owner was removed', () => {
  expect(chooseOwner('a', { nodes: [{ ...ready, ...down, name: 'a' }], owners: [], nowMs })).toBe('a');
  expect(chooseOwner('a', { nodes: [], owners: [], nowMs })).toBeNull();
});
