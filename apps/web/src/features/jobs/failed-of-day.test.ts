import { describe, expect, it } from 'vitest';
import { failedOfDay } from './failed-of-day';
import { FAILED_LOOKED_AT } from './job-queries';

const NOW = Date.parse('2026-11-21T12:00:00.000Z');
const ended = (hoursAgo: number) => ({ endedAt: new Date(NOW - hoursAgo * 3_600_000).toISOString() });

describe('failedOfDay', () => {
  it('counts those of the last 24 hours', () => {
    expect(failedOfDay([ended(0), ended(23.9), ended(24), ended(80), { endedAt: null }], NOW)).toEqual({
      count: 2,
      isMore: false,
    });
    expect(failedOfDay([], NOW)).toEqual({ count: 0, isMore: false });
  });

  it('says when there may be more than were looked at', () => {
    expect(
      failedOfDay(
        Array.from({ length: FAILED_LOOKED_AT }, () => ended(1)),
        NOW,
      ).isMore,
    ).toBe(true);
  });
});
