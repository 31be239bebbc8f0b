import { expect, it } from 'vitest';
import { describePendingMembers, type KeyRotationReport } from './key-rotation';

const members = [
  { id: '1', name: 'a' },
  { id: '2', name: 'b' },
];
const report = (memberId: string, fields: Partial<KeyRotationReport> = {}): KeyRotationReport => ({
  ...{ v: 1, rotationId: 'r', memberId, name: '', hasNewKey: true, uses: 'new', ...fields },
});

it.each<[string, Partial<KeyRotationReport>, string | null, string | null]>([
  ['lacks the new key', { hasNewKey: false }, null, 'waiting for b'],
  ['has reported for an earlier rotation', { rotationId: 'q' }, null, 'waiting for b'],
  ['has the new key, and need not use it yet', { uses: 'old' }, null, null],
  ['must use the new key, but does not', { uses: 'old' }, 'new', 'waiting for b'],
  ['uses the new key', {}, 'new', null],
])('decides about a member that %s', (_, fields, inUse, expected) => {
  expect(describePendingMembers({ members, reports: [report('1'), report('2', fields)] }, { id: 'r', inUse })).toBe(
    expected,
  );
});

it('waits while the member list is empty', () => {
  expect(describePendingMembers({ members: [], reports: [] }, { id: 'r', inUse: null })).toContain('member list');
});
