import type { Job } from '@quorate/core/api/jobs';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import { describe, expect, it } from 'vitest';
import { describeNext, formatJobDuration, timeOf, tookMs } from './describe-job';

const AT = '2026-11-21T12:00:00.000Z';
const LATER = '2026-11-21T12:00:05.000Z';
const job: Job = {
  id: 'a1b2c3d4e5',
  kind: 'http.request',
  queue: 'default',
  phase: 'queued',
  priority: 5,
  payload: {},
  attempts: 0,
  maxAttempts: 25,
  createdAt: AT,
  createdBy: 'admin',
  runAt: null,
  startedAt: null,
  endedAt: null,
  uniqueKey: null,
  after: [],
  replica: null,
  waitsFor: null,
  progress: null,
  result: null,
  error: null,
  history: [],
};
const open = { isQueuePaused: false };

describe('describeNext', () => {
  it.each(JOB_PHASES)('has a sentence for %s', (phase) => {
    expect(describeNext({ ...job, phase }, open)).toMatch(/^[A-Z].*\.$/);
  });

  it('says that a paused queue holds the job', () => {
    expect(describeNext(job, { isQueuePaused: true })).toBe(
      'The job is queued. The queue default is paused, so the job will not start until the queue is resumed.',
    );
  });

  it('names the replica that alone may run it', () => {
    expect(describeNext({ ...job, replica: 'r2' }, open)).toContain('a worker on r2 is available');
  });

  it('says when the next attempt is due, and where the present one runs', () => {
    expect(describeNext({ ...job, phase: 'retrying', attempts: 2, runAt: LATER }, open)).toBe(
      `Attempt 2 of 25 failed. The job will be retried at ${LATER}.`,
    );
    const history = [
      {
        number: 3,
        replica: 'r1',
        worker: 'r1-x',
        startedAt: AT,
        endedAt: null,
        outcome: 'running' as const,
        error: null,
      },
    ];
    expect(describeNext({ ...job, phase: 'running', attempts: 25, history }, open)).toBe(
      'Attempt 25 of 25 is running on r1. If it fails, the job will not be retried.',
    );
  });

  it('tells waiting for a time from waiting for other jobs', () => {
    expect(describeNext({ ...job, phase: 'scheduled', runAt: LATER }, open)).toBe(
      `The job is scheduled to run at ${LATER}.`,
    );
    expect(describeNext({ ...job, phase: 'scheduled', after: ['x', 'y'] }, open)).toContain(
      'waiting for 2 other jobs to succeed.',
    );
  });
});

describe('timeOf', () => {
  it('tells the time that matters in the phase', () => {
    expect(timeOf(job)).toEqual({ word: 'created', at: AT });
    expect(timeOf({ ...job, phase: 'running', startedAt: LATER })).toEqual({ word: 'started', at: LATER });
    expect(timeOf({ ...job, phase: 'retrying', runAt: LATER })).toEqual({ word: 'due', at: LATER });
    expect(timeOf({ ...job, phase: 'failed', endedAt: LATER })).toEqual({ word: 'finished', at: LATER });
  });
});

describe('how long an attempt took', () => {
  it('counts on while it runs, and never below zero', () => {
    expect(tookMs({ startedAt: AT, endedAt: LATER }, 0)).toBe(5_000);
    expect(tookMs({ startedAt: AT, endedAt: null }, Date.parse(LATER) + 1_000)).toBe(6_000);
    expect(tookMs({ startedAt: LATER, endedAt: AT }, 0)).toBe(0);
  });

  it.each([
    [0, '0 ms'],
    [820.4, '820 ms'],
    [12_340, '12.3 s'],
    [245_000, '4 min 5 s'],
    [7_380_000, '2 h 3 min'],
  ])('writes %i ms as %s', (ms, text) => {
    expect(formatJobDuration(ms)).toBe(text);
  });
});
