import type { Job } from '@quorate/core/api/jobs';
import { describe, expect, it } from 'vitest';
import { describeOperation, findingOf, nameOperation, snapshotOf } from './describe-operation';

const NAME = 'quorate-20261121T031500Z.db';
type Part = Pick<Job, 'kind' | 'phase' | 'history' | 'progress' | 'error' | 'replica' | 'result'>;
const attempt = {
  number: 1,
  replica: 'r2',
  worker: 'w',
  startedAt: '2026-11-21T03:15:00.000Z',
  endedAt: null,
  outcome: 'running',
  error: null,
} as const;
const jobIn = (part: Partial<Part>): Part => ({
  kind: 'backup.snapshot',
  phase: 'running',
  history: [attempt],
  progress: null,
  error: null,
  replica: null,
  result: null,
  ...part,
});

describe('nameOperation', () => {
  it('names what is verified', () => {
    expect(nameOperation({ kind: 'backup.snapshot', payload: {} })).toBe('Backup');
    expect(nameOperation({ kind: 'backup.verify', payload: { name: NAME } })).toBe(`Verification of ${NAME}`);
    expect(nameOperation({ kind: 'backup.verify', payload: {} })).toBe('Verification');
  });
});

describe('describeOperation', () => {
  it.each([
    [jobIn({}), 'Running on r2.'],
    [jobIn({ progress: { percent: 40, message: 'streamed 12 MiB' } }), 'Running on r2. Streamed 12 MiB.'],
    [jobIn({ phase: 'queued', history: [] }), 'Waiting for an available worker.'],
    [jobIn({ phase: 'queued', history: [], replica: 'r3' }), 'Waiting for an available worker on r3.'],
    [jobIn({ phase: 'succeeded' }), 'Completed on r2.'],
    [jobIn({ phase: 'failed', error: { code: 'INTERNAL', message: 'disk full' } }), 'disk full'],
    [jobIn({ phase: 'failed' }), 'Failed on r2.'],
    [
      jobIn({ phase: 'retrying', error: { code: 'INTERNAL', message: 'disk full' } }),
      'Failed on r2 and will be retried: disk full',
    ],
    [jobIn({ phase: 'cancelled' }), 'Canceled.'],
  ])('tells %j as %s', (job, words) => {
    expect(describeOperation(job)).toBe(words);
  });
});

describe('findingOf', () => {
  const broken = {
    name: NAME,
    verified: false,
    failed: 'footer',
    detail: 'its content does not have the SHA-256 that its last 32 bytes tell',
    restoreMs: null,
  };
  it('says what a verification found, although the job succeeded', () => {
    expect(findingOf({ kind: 'backup.verify', result: broken })).toBe(
      'The backup failed verification: its content does not have the SHA-256 that its last 32 bytes tell.',
    );
    expect(describeOperation(jobIn({ kind: 'backup.verify', phase: 'succeeded', result: broken }))).toMatch(
      /^The backup failed verification/,
    );
  });
  it('finds nothing in what is verified, in other jobs, and in results of another form', () => {
    expect(findingOf({ kind: 'backup.verify', result: { ...broken, verified: true } })).toBeNull();
    expect(findingOf({ kind: 'backup.snapshot', result: broken })).toBeNull();
    expect(findingOf({ kind: 'backup.verify', result: null })).toBeNull();
    expect(findingOf({ kind: 'backup.verify', result: { verified: false } })).toBe(
      'The backup failed verification: a check failed.',
    );
  });
});

describe('snapshotOf', () => {
  it('takes the name from the result, else from what was asked for', () => {
    expect(snapshotOf({ result: { name: NAME }, payload: {} })).toBe(NAME);
    expect(snapshotOf({ result: null, payload: { name: NAME } })).toBe(NAME);
    expect(snapshotOf({ result: {}, payload: {} })).toBeNull();
    expect(snapshotOf({ result: 'done', payload: {} })).toBeNull();
  });
});
