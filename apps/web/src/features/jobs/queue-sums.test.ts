import { describe, expect, it } from 'vitest';
import { aliveOf, countsSignature, shareBar, sumCounts, totalOf } from './queue-sums';

const none = {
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
  { name: 'default', counts: { ...none, running: 1, succeeded: 6 } },
  { name: 'mail', counts: { ...none, queued: 2, succeeded: 1 } },
];

describe('counts of queues', () => {
  it('adds up all queues, or tells one', () => {
    expect(sumCounts(queues)).toEqual({ ...none, running: 1, queued: 2, succeeded: 7 });
    expect(sumCounts(queues, 'mail')).toEqual({ ...none, queued: 2, succeeded: 1 });
    expect(sumCounts(queues, 'no such')).toEqual(none);
  });

  it('tells those that live from all', () => {
    expect(aliveOf(sumCounts(queues))).toBe(3);
    expect(totalOf(sumCounts(queues))).toBe(10);
  });

  it('changes its signature exactly when a count changes', () => {
    expect(countsSignature(sumCounts(queues))).toBe(countsSignature({ ...none, running: 1, queued: 2, succeeded: 7 }));
    expect(countsSignature(sumCounts(queues))).not.toBe(countsSignature(none));
  });

  it('lays the shares side by side, without what is empty', () => {
    expect(shareBar(sumCounts(queues))).toEqual([
      { phase: 'running', from: 0, width: 10 },
      { phase: 'queued', from: 10, width: 20 },
      { phase: 'succeeded', from: 30, width: 70 },
    ]);
    expect(shareBar(none)).toEqual([]);
  });
});
