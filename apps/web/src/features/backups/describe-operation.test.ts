import type { Job } from '@quorate/core/api/jobs';
import { describe, expect, it } from 'vitest';
import { describeOperation, getOperationTitle, getSnapshotName, getVerificationFailure } from './describe-operation';

const NAME = 'quorate-20261121T031500Z.db';
type JobFields = Pick<Job, 'kind' | 'phase' | 'history' | 'progress' | 'error' | 'replica' | 'result'>;
const attempt = {
  number: 1,
  replica: 'r2',
  worker: 'w',
  startedAt: '2026-11-21T03:15:00.000Z',
  endedAt: null,
  outcome: 'running',
  error: null,
} as const;
const createJob = (overrides: Partial<JobFields>): JobFields => ({
  kind: 'backup.snapshot',
  phase: 'running',
  history: [attempt],
  progress: null,
  error: null,
  replica: null,
  result: null,
  ...overrides,
});

describe('getOperationTitle', () => {
  it('includes the name of the verified backup', () => {
    expect(getOperationTitle({ kind: 'backup.snapshot', payload: {} })).toBe('Backup');
    expect(getOperationTitle({ kind: 'backup.verify', payload: { name: NAME } })).toBe(`Verification of ${NAME}`);
    expect(getOperationTitle({ kind: 'backup.verify', payload: {} })).toBe('Verification');
  });
});

describe('describeOperation', () => {
  it.each([
    [createJob({}), 'Running on r2.'],
    [createJob({ progress: { percent: 40, message: 'streamed 12 MiB' } }), 'Running on r2. Streamed 12 MiB.'],
    [createJob({ phase: 'queued', history: [] }), 'Waiting for an available worker.'],
    [createJob({ phase: 'queued', history: [], replica: 'r3' }), 'Waiting for an available worker on r3.'],
    [createJob({ phase: 'succeeded' }), 'Completed on r2.'],
    [createJob({ phase: 'failed', error: { code: 'INTERNAL', message: 'disk full' } }), 'disk full'],
    [createJob({ phase: 'failed' }), 'Failed on r2.'],
    [
      createJob({ phase: 'retrying', error: { code: 'INTERNAL', message: 'disk full' } }),
      'Failed on r2 and will be retried: disk full',
    ],
    [createJob({ phase: 'cancelled' }), 'Canceled.'],
  ])('describes %j as %s', (job, expected) => {
    expect(describeOperation(job)).toBe(expected);
  });
});

describe('getVerificationFailure', () => {
  const failedResult = {
    name: NAME,
    verified: false,
    failed: 'footer',
    detail: 'its content does not have the SHA-256 that its last 32 bytes tell',
    restoreMs: null,
  };
  it('reports a failed verification even though the job succeeded', () => {
    expect(getVerificationFailure({ kind: 'backup.verify', result: failedResult })).toBe(
      'The backup failed verification: its content does not have the SHA-256 that its last 32 bytes tell.',
    );
    expect(describeOperation(createJob({ kind: 'backup.verify', phase: 'succeeded', result: failedResult }))).toMatch(
      /^The backup failed verification/,
    );
  });
  it('returns null unless a verification result reports a failure, and has a default detail', () => {
    expect(getVerificationFailure({ kind: 'backup.verify', result: { ...failedResult, verified: true } })).toBeNull();
    expect(getVerificationFailure({ kind: 'backup.snapshot', result: failedResult })).toBeNull();
    expect(getVerificationFailure({ kind: 'backup.verify', result: null })).toBeNull();
    expect(getVerificationFailure({ kind: 'backup.verify', result: { verified: false } })).toBe(
      'The backup failed verification: a check failed.',
    );
  });
});

describe('getSnapshotName', () => {
  it('reads the name from the result and falls back to the payload', () => {
    expect(getSnapshotName({ result: { name: NAME }, payload: {} })).toBe(NAME);
    expect(getSnapshotName({ result: null, payload: { name: NAME } })).toBe(NAME);
    expect(getSnapshotName({ result: {}, payload: {} })).toBeNull();
    expect(getSnapshotName({ result: 'done', payload: {} })).toBeNull();
  });
});
