import { describe, expect, it } from 'vitest';
import { endAttempt, MAX_LOST_WORKERS } from '../jobs/end-attempt';
import type { JobRecord } from '../jobs/job-record';
import { getJobError } from './job-error';

const attempt = { number: 1, replica: 'n1', worker: 'w1', startedAtMs: 1 };
const createRecord = (kind: string): JobRecord => ({
  v: 1,
  kind,
  queue: 'vms',
  payload: { name: 'web' },
  createdAtMs: 0,
  createdBy: 'ada',
  attempts: 0,
  retry: { attempts: 3, first: 1, factor: 1, cap: 1 },
});
const hintAfterLostWorkers = (kind: string, lost: number) => {
  const ended = endAttempt(
    { ...createRecord(kind), lost: lost - 1 },
    { attempt, end: { kind: 'worker-lost', wasClusterAway: false }, nowMs: 2 },
    0,
  );
  return getJobError({ id: 'job1', ...ended })?.hint;
};

describe('getJobError', () => {
  it("keeps the handler's hint, also in the attempt history", () => {
    const error = { code: 'IMAGE_INVALID', message: 'it is compressed', hint: 'Unpack it.' };
    const ended = endAttempt(
      createRecord('image.import'),
      { attempt, end: { kind: 'failed', error, isFinal: true }, nowMs: 2 },
      0,
    );
    expect([getJobError({ id: 'job1', ...ended }), ended.record.history?.[0]?.error]).toEqual([error, error]);
  });

  it('recommends a retry of a quarantined job, and promises another attempt of a job with a commit point', () => {
    expect(hintAfterLostWorkers('vm.backup-check', MAX_LOST_WORKERS)).toContain('"quorate job retry job1"');
    for (const lost of [1, MAX_LOST_WORKERS])
      expect(hintAfterLostWorkers('vm.create', lost)).toBe('The job will run again automatically.');
  });

  it('never recommends retrying a destructive job', () => {
    const record = { ...createRecord('vm.delete'), error: { code: 'CANCELLED', message: 'the job was cancelled' } };
    expect(getJobError({ id: 'job1', phase: 'cancelled', record })?.hint).toContain('run "quorate vm delete" again');
  });
});
