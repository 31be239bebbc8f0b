import { expect, it } from 'vitest';
import { describeChangeCounts } from './review-text';

it('counts the decisions and the revocations among the differences', () => {
  const counts = { total: 4, decisions: 2, revoked: 1 };
  expect(describeChangeCounts({ counts, newerState: 'known', hasAdministrator: true })).toBe(
    '4 differences, of which 2 need a decision and 1 stays revoked.',
  );
});
