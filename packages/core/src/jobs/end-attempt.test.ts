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
const ended = (of: JobRecord, end: AttemptEnd, number = 2) =>
  endAttempt(of, { attempt: { ...attempt, number }, end, nowMs: 1_000 }, 0.5);
const LOST = { kind: 'worker-lost', wasClusterAway: false } as const;
const failed = { kind: 'failed', error: { code: 'X', message: 'no' }, isFinal: false } as const;

describe('the end of an attempt', () => {
  it('that failed lets the job wait for the next one, and counts it', () => {
    expect(ended(job, failed)).toMatchObject({
      phase: 'retrying',
      dueAtMs: 3_000,
      record: { attempts: 2, runAtMs: 3_000, error: { code: 'X' } },
    });
  });

  it('waits at least as long as Retry-After asks, without adding attempts', () => {
    expect(ended(job, { ...failed, retryAfterMs: 600_000 })).toMatchObject({ phase: 'retrying', dueAtMs: 601_000 });
    expect(ended(job, { ...failed, retryAfterMs: 500 })).toMatchObject({ phase: 'retrying', dueAtMs: 3_000 });
    expect(ended(job, { ...failed, retryAfterMs: 500 }, 3).phase).toBe('failed');
  });

  it('that was the last, or cannot be bettered, ends the job', () => {
    expect(ended(job, failed, 3).phase).toBe('failed');
    expect(ended(job, { ...failed, isFinal: true }).phase).toBe('failed');
  });

  it('handed back is not counted', () => {
    expect(ended(job, { kind: 'handed-back' })).toMatchObject({ phase: 'queued', record: { attempts: 1 } });
  });

  it('with a lost worker counts it, and sets the job aside after three in a row', () => {
    const once = ended(job, LOST);
    const twice = ended(once.record, LOST);
    expect([once.phase, twice.phase, ended(twice.record, LOST).phase]).toEqual(['queued', 'queued', 'quarantined']);
    const between = ended(twice.record, failed);
    expect(ended(between.record, LOST).phase).toBe('queued');
  });

  it('with a worker that was lost because the cluster was away counts neither for the job nor against it', () => {
    const once = ended(job, LOST);
    const away = ended(once.record, { ...LOST, wasClusterAway: true });
    expect(away).toMatchObject({
      phase: 'queued',
      record: {
        attempts: once.record.attempts,
        lost: 1,
        error: { message: expect.stringContaining('cluster was unavailable') },
      },
    });
  });

  it('keeps the last ten in the history', () => {
    let record = job;
    for (let number = 1; number <= 15; number += 1) record = ended(record, LOST, number).record;
    expect(record.history?.map((entry) => entry.number)).toEqual([6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
  });
});
