import { describe, expect, it } from 'vitest';
import { type ContinuousRecord, createObsoleteSegmentFilter, toContinuousStatus } from './continuous';

const RECORD: ContinuousRecord = {
  v: 1,
  replica: 'n0',
  place: 's3:b',
  generation: 1,
  after: '1',
  upTo: '9',
  base: 's.db',
  completeAtMs: 99_000,
  sinceMs: 0,
  lagMs: 1_100,
  atMs: 100_000,
  problem: null,
};

describe('continuous backup', () => {
  it('reports the measured lag, or a growing lag if the record is stale, uploads fail or there is no base snapshot', () => {
    expect(toContinuousStatus(RECORD, 109_000)).toMatchObject({ lagMs: 1_100, isBehind: false, problem: null });
    expect(toContinuousStatus(RECORD, 140_000)).toMatchObject({
      lagMs: 41_000,
      isBehind: true,
      problem: 'no host is uploading changes',
    });
    expect(toContinuousStatus({ ...RECORD, problem: 'denied' }, 104_000)).toMatchObject({
      lagMs: 5_000,
      isBehind: false,
    });
    expect(toContinuousStatus({ ...RECORD, base: null, completeAtMs: null }, 100_000)).toMatchObject({
      lagMs: 100_000,
      isBehind: true,
    });
  });

  it('keeps segments after the two newest snapshots of a generation, and all segments of a current generation without snapshots', () => {
    const isObsolete = createObsoleteSegmentFilter(
      [10n, 30n, 20n].map((revision) => ({ generation: 2, revision })),
      3,
    );
    const isSegmentObsolete = (generation: number, last: bigint) => isObsolete({ generation, first: 1n, last });
    expect([
      isSegmentObsolete(2, 20n),
      isSegmentObsolete(2, 21n),
      isSegmentObsolete(1, 99n),
      isSegmentObsolete(3, 1n),
    ]).toEqual([true, false, true, false]);
  });
});

it('keeps the segments that follow a snapshot that a user has deleted', () => {
  const segment = { generation: 1, first: 11n, last: 20n };
  const newer = [20n, 30n].map((revision) => ({ generation: 1, revision }));
  const isObsolete = (deleted: 'request' | 'retention') =>
    createObsoleteSegmentFilter([{ generation: 1, revision: 10n, deleted }, ...newer], 1)(segment);
  expect([isObsolete('request'), isObsolete('retention')]).toEqual([false, true]);
});
