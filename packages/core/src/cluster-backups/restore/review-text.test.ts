import { expect, it } from 'vitest';
import { describeChangeCounts } from './review-text';

it('does not present overlapping counts as parts of the total', () => {
  const counts = { total: 3, opensAccess: 1, changesFilters: 2, revoked: 1 };
  expect(describeChangeCounts({ counts, newerState: 'known', hasAdministrator: true })).toBe(
    '3 entries, of which 2 can change network filters and 1 stays revoked. Of all entries, 1 can open access.',
  );
});
