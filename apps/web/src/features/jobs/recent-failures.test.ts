import { describe, expect, it } from 'vitest';
import { FAILED_JOBS_LIMIT } from './job-queries';
import { countRecentFailures } from './recent-failures';

const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const endedHoursAgo = (hoursAgo: number) => ({ endedAt: new Date(NOW - hoursAgo * 3_600_000).toISOString() });

describe('countRecentFailures', () => {
  it('counts the jobs that failed in the last 24 hours', () => {
    expect(
      countRecentFailures(
        [endedHoursAgo(0), endedHoursAgo(23.9), endedHoursAgo(24), endedHoursAgo(80), { endedAt: null }],
        NOW,
      ),
    ).toEqual({
      count: 2,
      hasMore: false,
    });
    expect(countRecentFailures([], NOW)).toEqual({ count: 0, hasMore: false });
  });

  it('reports that there may be more if every fetched job is recent', () => {
    expect(
      countRecentFailures(
        Array.from({ length: FAILED_JOBS_LIMIT }, () => endedHoursAgo(1)),
        NOW,
      ).hasMore,
    ).toBe(true);
  });
});
