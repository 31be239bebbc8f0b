import { describe, expect, it } from 'vitest';
import { planReclaim } from './plan-reclaim';
import { madeUpMember } from './testing/made-up-member';

describe('planReclaim', () => {
  it('takes learners first, then followers by name, and the leader last', () => {
    const members = [
      madeUpMember('n0', { isLeader: true }),
      madeUpMember('n2', { isSelf: true }),
      madeUpMember('n1'),
      madeUpMember('n3', { role: 'learner', phase: 'catching-up' }),
    ];
    expect(planReclaim(members).defragment.map(({ name }) => name)).toEqual(['n3', 'n1', 'n2', 'n0']);
    expect(planReclaim(members).skipped).toEqual([]);
  });

  it('skips who does not answer, and who cannot be asked, and says why', () => {
    const members = [
      madeUpMember('n0', { isSelf: true, replicaUrl: null }),
      madeUpMember('n1', { phase: 'unreachable' }),
      madeUpMember('n2', { replicaUrl: null }),
    ];
    const plan = planReclaim(members);
    expect(plan.defragment.map(({ name }) => name)).toEqual(['n0']);
    expect(plan.skipped.map(({ member, why }) => [member.name, why])).toEqual([
      ['n1', expect.stringContaining('is not responding')],
      ['n2', 'the address of n2 is unknown'],
    ]);
  });
});
