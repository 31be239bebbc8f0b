import { describe, expect, it } from 'vitest';
import { createTestMember } from '../../lib/testing/cluster';
import { describeStuckLearner, formatMemberCounts } from './describe-members';

const learner = (phase: 'catching-up' | 'stalled' | 'unstarted' | 'unreachable', isJoining = true) =>
  createTestMember('r4', {
    role: 'learner',
    phase,
    join: isJoining ? ({ percent: 1 } as NonNullable<ReturnType<typeof createTestMember>['join']>) : null,
  });

describe('formatMemberCounts', () => {
  it('mentions learners only if there are any', () => {
    expect(formatMemberCounts([createTestMember('a')])).toBe('1 voter');
    expect(formatMemberCounts([createTestMember('a'), createTestMember('b'), learner('catching-up')])).toBe(
      '2 voters, 1 learner',
    );
  });
});

describe('describeStuckLearner', () => {
  it('returns null for voters and for learners whose join is progressing', () => {
    expect([
      describeStuckLearner(createTestMember('a')),
      describeStuckLearner(learner('catching-up')),
      describeStuckLearner(learner('unstarted')),
    ]).toEqual([null, null, null]);
  });
  it('distinguishes stalled learners, unreachable learners and learners without a join', () => {
    expect(describeStuckLearner(learner('stalled'))).toMatch(/not making progress/);
    expect(describeStuckLearner(learner('unreachable'))).toMatch(/unreachable/);
    expect(describeStuckLearner(learner('unstarted', false))).toMatch(/No join is in progress/);
  });
});
