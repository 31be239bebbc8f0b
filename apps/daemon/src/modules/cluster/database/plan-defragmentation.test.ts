import { describe, expect, it } from 'vitest';
import { planDefragmentation } from './plan-defragmentation';
import { fakeMember } from './testing/fake-member';

describe('planDefragmentation', () => {
  it('orders learners first, then followers by name, and the leader last', () => {
    const members = [
      fakeMember('n0', { isLeader: true }),
      fakeMember('n2', { isSelf: true }),
      fakeMember('n1'),
      fakeMember('n3', { role: 'learner', phase: 'catching-up' }),
    ];
    expect(planDefragmentation(members).defragment.map(({ name }) => name)).toEqual(['n3', 'n1', 'n2', 'n0']);
    expect(planDefragmentation(members).skipped).toEqual([]);
  });

  it('skips unreachable members and members without a known address, with a reason', () => {
    const members = [
      fakeMember('n0', { isSelf: true, replicaUrl: null }),
      fakeMember('n1', { phase: 'unreachable' }),
      fakeMember('n2', { replicaUrl: null }),
    ];
    const plan = planDefragmentation(members);
    expect(plan.defragment.map(({ name }) => name)).toEqual(['n0']);
    expect(plan.skipped.map(({ member, reason }) => [member.name, reason])).toEqual([
      ['n1', expect.stringContaining('is not responding')],
      ['n2', 'the address of n2 is unknown'],
    ]);
  });
});
