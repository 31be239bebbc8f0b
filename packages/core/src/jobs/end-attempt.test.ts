import { describe, expect, it } from 'vitest';
import { type AttemptEnd, endAttempt } from './end-attempt';
import type { JobRecord } from './job-record';

const job: JobRecord = {
  v: 1,
  kind: 'http.request',
  queue: 'default',
  payload: {},
  createdAtMs: 0,
  createdBy: 'ada',
  attempts: 1,
  retry: { attempts: 3, first: 1_000, factor: 2, cap: 300_000 },
};
const attempt = { number: 2, replica: 'n1', worker: 'n1-1', startedAtMs: 10 };
const finish = (record: JobRecord, end: AttemptEnd, number = 2) =>
  endAttempt(record, { attempt: { ...attempt, number }, end, nowMs: 1_000 }, 0.5);
const LOST = { kind: 'worker-lost', wasClusterAway: false } as const;
const failed = { kind: 'failed', error: { code: 'X', message: 'no' }, isFinal: false } as const;

describe('endAttempt', () => {
  it('counts a failed attempt and schedules a retry', () => {
    expect(finish(job, failed)).toMatchObject({
      phase: 'retrying',
      dueAtMs: 3_000,
      record: { attempts: 2, runAtMs: 3_000, error: { code: 'X' } },
    });
  });

  it('waits at least as long as Retry-After asks, without adding attempts', () => {
    expect(finish(job, { ...failed, retryAfterMs: 600_000 })).toMatchObject({ phase: 'retrying', dueAtMs: 601_000 });
    expect(finish(job, { ...failed, retryAfterMs: 500 })).toMatchObject({ phase: 'retrying', dueAtMs: 3_000 });
    expect(finish(job, { ...failed, retryAfterMs: 500 }, 3).phase).toBe('failed');
  });

  it('fails the job after the last attempt or a permanent error', () => {
    expect(finish(job, failed, 3).phase).toBe('failed');
    expect(finish(job, { ...failed, isFinal: true }).phase).toBe('failed');
  });

  it('keeps retrying a job that is partly done, beyond its limit and after a permanent error', () => {
    expect(finish(job, { ...failed, mustContinue: true }, 3)).toMatchObject({ phase: 'retrying', dueAtMs: 16_000 });
    expect(finish(job, { ...failed, isFinal: true, mustContinue: true }).phase).toBe('retrying');
  });

  it('delays a job with a commit point instead of quarantining it', () => {
    expect(finish({ ...job, kind: 'vm.delete', lost: 2 }, LOST)).toMatchObject({ phase: 'retrying', dueAtMs: 61_000 });
  });

  it('does not count an attempt that the worker released', () => {
    expect(finish(job, { kind: 'released' })).toMatchObject({ phase: 'queued', record: { attempts: 1 } });
  });

  it('requeues the job after a lost worker, and quarantines it after three in a row', () => {
    const lostOnce = finish(job, LOST);
    const lostTwice = finish(lostOnce.record, LOST);
    expect([lostOnce.phase, lostTwice.phase, finish(lostTwice.record, LOST).phase]).toEqual([
      'queued',
      'queued',
      'quarantined',
    ]);
    const afterFailure = finish(lostTwice.record, failed);
    expect(finish(afterFailure.record, LOST).phase).toBe('queued');
  });

  it('does not count a worker that was lost during a cluster outage, and keeps the previous count', () => {
    const lostOnce = finish(job, LOST);
    const afterOutage = finish(lostOnce.record, { ...LOST, wasClusterAway: true });
    expect(afterOutage).toMatchObject({
      phase: 'queued',
      record: {
        attempts: lostOnce.record.attempts,
        lost: 1,
        error: { message: expect.stringContaining('cluster was unavailable') },
      },
    });
  });

  it('keeps only the last ten attempts in the history', () => {
    let record = job;
    for (let number = 1; number <= 15; number += 1) record = finish(record, LOST, number).record;
    expect(record.history?.map((entry) => entry.number)).toEqual([6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
  });
});

describe('a job whose workers were only slow', () => {
  const loseWorkers = (count: number, hasSurvived: (worker: string) => boolean) => {
    let ended = finish(job, { kind: 'released' });
    for (let number = 1; number <= count; number += 1) {
      const end = { ...LOST, hasSurvived };
      ended = endAttempt(ended.record, { attempt: { ...attempt, number, worker: `w${number}` }, end, nowMs: 1_000 }, 0);
    }
    return ended.phase;
  };

  it('is quarantined only for the workers that have crashed', () => {
    expect([3, 4].map((count) => loseWorkers(count, (worker) => worker === 'w2'))).toEqual(['queued', 'quarantined']);
  });

  it('is quarantined after ten of them in a row', () => {
    expect([9, 10].map((count) => loseWorkers(count, () => true))).toEqual(['queued', 'quarantined']);
  });
});
