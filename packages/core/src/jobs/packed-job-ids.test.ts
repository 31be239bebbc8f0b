import { describe, expect, it } from 'vitest';
import { createPageNameGenerator, idInPage } from './job-id';
import { PackedJobIdsSchema, packJobIds, unpackJobIds } from './packed-job-ids';
import { MAX_JOBS_PER_PAGE } from './slots';

const nextPage = createPageNameGenerator(() => 0.5);
const first = nextPage({ queueId: 'abc1234', priority: 5, nowMs: 1 });
const second = nextPage({ queueId: 'abc1234', priority: 5, nowMs: 1 });

describe('packJobIds', () => {
  it('stores a full page as one range', () => {
    const ids = Array.from({ length: MAX_JOBS_PER_PAGE }, (_, slot) => idInPage(first, slot));
    const packed = PackedJobIdsSchema.parse(packJobIds(ids));
    expect(packed).toEqual({ pages: [first], runs: [[0, 0, MAX_JOBS_PER_PAGE]] });
    expect(unpackJobIds(packed)).toEqual(ids);
  });

  it('preserves the order of interleaved and repeated IDs', () => {
    const ids = [idInPage(first, 0), idInPage(second, 1), idInPage(first, 1), idInPage(first, 1), idInPage(first, 0)];
    expect(unpackJobIds(packJobIds(ids))).toEqual(ids);
  });
});
