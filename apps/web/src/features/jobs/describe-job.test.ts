import type { Job } from '@quorate/core/api/jobs';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import { describe, expect, it } from 'vitest';
import {
  describeJobStatus,
  formatJobDuration,
  getAttemptDurationMs,
  getAttemptTitle,
  getDisplayTime,
} from './describe-job';

const AT = '2026-11-21T12:00:00.000Z';
const LATER = '2026-11-21T12:00:05.000Z';
const job: Job = {
  id: 'a1b2c3d4e5',
  kind: 'http.request',
  queue: 'default',
  phase: 'queued',
  isCancelable: true,
  priority: 5,
  payload: {},
  attempts: 0,
  maxAttempts: 25,
  project: null,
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
const activeQueue = { isQueuePaused: false };

describe('describeJobStatus', () => {
  it.each(JOB_PHASES)('returns a sentence for the phase %s', (phase) => {
    expect(describeJobStatus({ ...job, phase }, activeQueue)).toMatch(/^[A-Z].*\.$/);
  });

  it('says that the job waits for a paused queue', () => {
    expect(describeJobStatus(job, { isQueuePaused: true })).toBe(
      'The job is queued. The queue default is paused, so the job will not start until the queue is resumed.',
    );
  });

  it('says why a job can no longer be canceled', () => {
    const running = { ...job, phase: 'running', isCancelable: false } as const;
    expect(describeJobStatus(running, activeQueue)).toContain('passed its commit point');
    expect(describeJobStatus({ ...running, isUndoing: true }, activeQueue)).toContain('being undone');
  });

  it('names the replica to which the job is pinned', () => {
    expect(describeJobStatus({ ...job, replica: 'r2' }, activeQueue)).toContain('a worker on r2 is available');
  });

  it('says when the next attempt is due and where the current attempt runs', () => {
    expect(describeJobStatus({ ...job, phase: 'retrying', attempts: 2, runAt: LATER }, activeQueue)).toBe(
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
    expect(describeJobStatus({ ...job, phase: 'running', attempts: 25, history }, activeQueue)).toBe(
      'Attempt 25 of 25 is running on r1. If it fails, the job will not be retried.',
    );
  });

  it('distinguishes waiting for a time from waiting for other jobs', () => {
    expect(describeJobStatus({ ...job, phase: 'scheduled', runAt: LATER }, activeQueue)).toBe(
      `The job is scheduled to run at ${LATER}.`,
    );
    expect(describeJobStatus({ ...job, phase: 'scheduled', after: ['x', 'y'] }, activeQueue)).toContain(
      'waiting for 2 other jobs to succeed.',
    );
  });
});

describe('getDisplayTime', () => {
  it('returns the most relevant time for each phase', () => {
    expect(getDisplayTime(job)).toEqual({ label: 'created', at: AT });
    expect(getDisplayTime({ ...job, phase: 'running', startedAt: LATER })).toEqual({ label: 'started', at: LATER });
    expect(getDisplayTime({ ...job, phase: 'retrying', runAt: LATER })).toEqual({ label: 'due', at: LATER });
    expect(getDisplayTime({ ...job, phase: 'failed', endedAt: LATER })).toEqual({ label: 'finished', at: LATER });
  });
});

describe('attempt duration', () => {
  it('includes the elapsed time of a running attempt and is never negative', () => {
    expect(getAttemptDurationMs({ startedAt: AT, endedAt: LATER }, 0)).toBe(5_000);
    expect(getAttemptDurationMs({ startedAt: AT, endedAt: null }, Date.parse(LATER) + 1_000)).toBe(6_000);
    expect(getAttemptDurationMs({ startedAt: LATER, endedAt: AT }, 0)).toBe(0);
  });

  it.each([
    [0, '0 ms'],
    [820.4, '820 ms'],
    [12_340, '12.3 s'],
    [245_000, '4 min 5 s'],
    [7_380_000, '2 h 3 min'],
  ])('formats %i ms as %s', (ms, text) => {
    expect(formatJobDuration(ms)).toBe(text);
  });
});

it('gives different names to attempts with the same number', () => {
  const history = [{ number: 1 }, { number: 2 }, { number: 1 }];
  expect(history.map((attempt) => getAttemptTitle(attempt, history))).toEqual([
    'Attempt 1',
    'Attempt 2',
    'Attempt 1 (run 2)',
  ]);
});
