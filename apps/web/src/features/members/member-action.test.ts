import { describe, expect, it } from 'vitest';
import { memberOf } from '../../lib/testing/cluster';
import { offersOf } from './member-action';

const leader = memberOf('r1', { isLeader: true, isSelf: true });
const second = memberOf('r2');
const third = memberOf('r3');
const learner = memberOf('r4', { role: 'learner', phase: 'catching-up' });
const members = [leader, second, third, learner];

describe('offersOf', () => {
  it('offers a voter leadership, and warns of its removal and its demotion', () => {
    const offers = offersOf(members, second, null);
    expect(offers.map(({ action, disabledReason }) => [action, disabledReason === null])).toEqual([
      ['transfer', true],
      ['drain', true],
      ['restart', true],
      ['set', true],
      ['remove', true],
      ['demote', true],
    ]);
    expect(offers[5]?.warning).toMatch(/tolerate none/);
    expect(offers[4]?.warning).toMatch(/currently tolerates 1 failure/);
  });

  it('offers a learner promotion and eviction', () => {
    expect(offersOf(members, learner, null).map(({ action, disabledReason }) => [action, disabledReason])).toEqual([
      ['promote', null],
      ['evict', null],
    ]);
    expect(offersOf(members, { ...learner, phase: 'stalled' }, null)[0]?.disabledReason).toMatch(/unreachable/);
  });

  it('gives what the reader lacks as the reason, but the reason of the cluster first', () => {
    const offers = offersOf(members, leader, 'Your role is viewer.');
    expect(offers[0]?.disabledReason).toBe('This member is already the leader.');
    expect(offers[1]?.disabledReason).toBe('Your role is viewer.');
  });
});
