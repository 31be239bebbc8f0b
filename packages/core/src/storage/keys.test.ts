import { expect, it } from 'vitest';
import { type KeysView, POOL_USER_PATTERN, planRevocations, RECOVERY_USER, SHARED_USER, toHostUser } from './keys';
import { CephConnectionSchema } from './rbd';

const toNode = (name: string, digest = 'a') => ({ name, user: toHostUser(name, digest.repeat(64)), isInPool: true });
const n1 = toNode('n1');
const n2 = toNode('n1.example');
const users = [RECOVERY_USER, n1.user, n2.user];
const plan = (view: Partial<KeysView>) =>
  planRevocations({ users, storedUsers: [RECOVERY_USER], nodes: [n1, n2], knownNames: [n1.name, n2.name], ...view });

it('keeps the keys of the nodes of the pool', () => {
  expect(plan({})).toEqual([]);
});

it('revokes the key of a removed host without asking a node', () => {
  expect(plan({ nodes: [n1] })).toEqual([{ user: n2.user, unlessUsedOn: [] }]);
});

it('keeps the key of a host that a restored cluster lacks', () => {
  expect(plan({ nodes: [n1], knownNames: [n1.name] })).toEqual([]);
});

it.each([
  ['has left the pool', { ...n1, isInPool: false }],
  ['has another host', toNode('n1', 'b')],
])('revokes the unused key of a node that %s', (_, node) => {
  expect(plan({ nodes: [node, n2] })).toEqual([{ user: n1.user, unlessUsedOn: ['n1'] }]);
});

it('revokes the shared key only after all nodes have their own, and no pool has it', () => {
  const all = [SHARED_USER, ...users];
  expect(plan({ users: all })).toEqual([{ user: SHARED_USER, unlessUsedOn: [n1.name, n2.name] }]);
  expect(plan({ users: [SHARED_USER, n1.user] })).toEqual([]);
  expect(plan({ users: all, storedUsers: [SHARED_USER] })).toEqual([]);
});

it('gives hosts with long names valid users, and does not confuse them', () => {
  const first = toNode(`${'x'.repeat(62)}1`);
  const second = toNode(`${'x'.repeat(62)}2`, 'b');
  expect(CephConnectionSchema.shape.user.parse(first.user)).toMatch(POOL_USER_PATTERN);
  expect(plan({ users: [first.user, second.user], nodes: [second], knownNames: [first.name] })).toEqual([
    { user: first.user, unlessUsedOn: [second.name] },
  ]);
});
