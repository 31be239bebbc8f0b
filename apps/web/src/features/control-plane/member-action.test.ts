import { describe, expect, it } from 'vitest';
import { createTestMember } from '../../lib/testing/cluster';
import { listMemberActions } from './member-action';

const leader = createTestMember('r1', { isLeader: true, isSelf: true });
const second = createTestMember('r2');
const third = createTestMember('r3');
const learner = createTestMember('r4', { role: 'learner', phase: 'catching-up' });
const members = [leader, second, third, learner];

describe('listMemberActions', () => {
  it('offers a leadership transfer for a voter, and warns about removal and demotion', () => {
    const options = listMemberActions(members, second, null);
    expect(options.map(({ action, disabledReason }) => [action, disabledReason === null])).toEqual([
      ['transfer', true],
      ['drain', true],
      ['restart', true],
      ['set', true],
      ['remove', true],
      ['demote', true],
    ]);
    expect(options[5]?.warning).toMatch(/tolerate none/);
    expect(options[4]?.warning).toMatch(/currently tolerates 1 failure/);
  });

  it('offers promotion and eviction for a learner', () => {
    expect(
      listMemberActions(members, learner, null).map(({ action, disabledReason }) => [action, disabledReason]),
    ).toEqual([
      ['promote', null],
      ['evict', null],
    ]);
    expect(listMemberActions(members, { ...learner, phase: 'stalled' }, null)[0]?.disabledReason).toMatch(
      /unreachable/,
    );
  });

  it('reports a missing permission, unless the cluster state already forbids the action', () => {
    const options = listMemberActions(members, leader, 'Your role is viewer.');
    expect(options[0]?.disabledReason).toBe('This member is already the leader.');
    expect(options[1]?.disabledReason).toBe('Your role is viewer.');
  });
});
