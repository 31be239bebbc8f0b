import { describe, expect, it } from 'vitest';
import { countAllJobs, countsSignature, getBarSegments, sumCounts } from './queue-sums';

const zeroCounts = {
  running: 0,
  queued: 0,
  retrying: 0,
  scheduled: 0,
  quarantined: 0,
  failed: 0,
  succeeded: 0,
  cancelled: 0,
};
const queues = [
  { name: 'default', counts: { ...zeroCounts, running: 1, succeeded: 6 } },
  { name: 'mail', counts: { ...zeroCounts, queued: 2, succeeded: 1 } },
];

describe('queue counts', () => {
  it('adds up all queues or selects one queue', () => {
    expect(sumCounts(queues)).toEqual({ ...zeroCounts, running: 1, queued: 2, succeeded: 7 });
    expect(sumCounts(queues, 'mail')).toEqual({ ...zeroCounts, queued: 2, succeeded: 1 });
    expect(sumCounts(queues, 'no such')).toEqual(zeroCounts);
  });

  it('counts all jobs', () => {
    expect(countAllJobs(sumCounts(queues))).toBe(10);
  });

  it('changes the signature only if a count changes', () => {
    expect(countsSignature(sumCounts(queues))).toBe(
      countsSignature({ ...zeroCounts, running: 1, queued: 2, succeeded: 7 }),
    );
    expect(countsSignature(sumCounts(queues))).not.toBe(countsSignature(zeroCounts));
  });

  it('lays out adjacent bar segments and omits empty phases', () => {
    expect(getBarSegments(sumCounts(queues))).toEqual([
      { phase: 'running', from: 0, width: 10 },
      { phase: 'queued', from: 10, width: 20 },
      { phase: 'succeeded', from: 30, width: 70 },
    ]);
    expect(getBarSegments(zeroCounts)).toEqual([]);
  });
});
