import { expect, it } from 'vitest';
import { describeChangeCounts, formatChangeLines } from './review-text';

it('counts the decisions and the revocations among the differences', () => {
  const counts = { total: 4, decisions: 2, revoked: 1 };
  expect(describeChangeCounts({ counts, newerState: 'known', hasAdministrator: true })).toBe(
    '4 differences, of which 2 need a decision and 1 stays revoked.',
  );
});

it('shows the ID with which a change is rolled back', () => {
  const change = { kind: 'schedules', name: 'nightly', details: ['Paused: yes'], rollBackId: 'schedules/nightly' };
  expect(formatChangeLines([{ ...change, action: 'removed' }])).toEqual([
    'Schedule nightly: is deleted if rolled back [DECIDE] ID: schedules/nightly',
    '    Paused: yes',
  ]);
});
