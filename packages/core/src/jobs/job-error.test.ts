import { describe, expect, it } from 'vitest';
import { endAttempt, LOST_LIMIT } from './end-attempt';
import { jobErrorOf } from './job-error';
import type { JobRecord } from './job-record';

const attempt = { number: 1, replica: 'n1', worker: 'w1', startedAtMs: 1 };
const recordOf = (kind: string): JobRecord => ({
  v: 1,
  kind,
  queue: 'machines',
  payload: { name: 'web' },
  createdAtMs: 0,
  createdBy: 'ada',
  attempts: 0,
  retry: { attempts: 3, first: 1, factor: 1, cap: 1 },
});
const hintAfterLostWorkers = (kind: string, lost: number) => {
  const ended = endAttempt(
    { ...recordOf(kind), lost: lost - 1 },
    { attempt, end: { kind: 'worker-lost', wasClusterAway: false }, nowMs: 2 },
    0,
  );
  return jobErrorOf({ id: 'job1', ...ended })?.hint;
};

describe('the error of a job', () => {
  it("keeps the handler's hint, also in the attempt history", () => {
    const error = { code: 'IMAGE_INVALID', message: 'it is compressed', hint: 'Unpack it.' };
    const ended = endAttempt(
      recordOf('image.import'),
      { attempt, end: { kind: 'failed', error, isFinal: true }, nowMs: 2 },
      0,
    );
    expect([jobErrorOf({ id: 'job1', ...ended }), ended.record.history?.[0]?.error]).toEqual([error, error]);
  });

  it.each(['vm.create', 'vm.clone', 'vm.restore'])(
    'says that the VM exists when %s is quarantined after lost leases',
    (kind) => {
      expect(hintAfterLostWorkers(kind, LOST_LIMIT)).toMatch(/^The VM web exists.*"quorate job retry job1"/);
      expect(hintAfterLostWorkers(kind, 1)).toBe('The job will run again automatically.');
    },
  );

  it('never recommends retrying a destructive job', () => {
    expect(hintAfterLostWorkers('vm.delete', LOST_LIMIT)).toContain('run "quorate vm delete" again');
    const record = { ...recordOf('vm.delete'), error: { code: 'CANCELLED', message: 'the job was cancelled' } };
    expect(jobErrorOf({ id: 'job1', phase: 'cancelled', record })?.hint).toContain('cannot be retried');
  });
});
