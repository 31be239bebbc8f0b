import { describe, expect, it } from 'vitest';
import { memberOf } from '../../lib/testing/cluster';
import { countMembers, danglingReason } from './count-members';

const learner = (phase: 'catching-up' | 'stalled' | 'unstarted' | 'unreachable', isJoining = true) =>
  memberOf('r4', {
    role: 'learner',
    phase,
    join: isJoining ? ({ percent: 1 } as NonNullable<ReturnType<typeof memberOf>['join']>) : null,
  });

describe('countMembers', () => {
  it('names learners only where there are some', () => {
    expect(countMembers([memberOf('a')])).toBe('1 voter');
    expect(countMembers([memberOf('a'), memberOf('b'), learner('catching-up')])).toBe('2 voters, 1 learner');
  });
});

describe('danglingReason', () => {
  it('is none for voters and for learners on their way', () => {
    expect([
      danglingReason(memberOf('a')),
      danglingReason(learner('catching-up')),
      danglingReason(learner('unstarted')),
    ]).toEqual([null, null, null]);
  });
  it('tells stalled, lost and orphaned learners apart', () => {
    expect(danglingReason(learner('stalled'))).toMatch(/not making progress/);
    expect(danglingReason(learner('unreachable'))).toMatch(/unreachable/);
    expect(danglingReason(learner('unstarted', false))).toMatch(/No join is in progress/);
  });
});
