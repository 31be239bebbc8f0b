/** What a job of the backups does and how it went, in words. Pure. */
import type { Job } from '@quorate/core/api/jobs';
import { capitalise } from '../../lib/format';

/** "Verification of quorate-….db": what the job is about. */
export const nameOperation = ({ kind, payload }: Pick<Job, 'kind' | 'payload'>): string => {
  const name = typeof payload['name'] === 'string' ? payload['name'] : null;
  if (kind === 'backup.snapshot') return 'Backup';
  if (kind === 'backup.verify') return name === null ? 'Verification' : `Verification of ${name}`;
  return kind;
};

/** What it is at, in a sentence; where it runs is said when it is known. */
export const describeOperation = (
  job: Pick<Job, 'kind' | 'phase' | 'history' | 'progress' | 'error' | 'replica' | 'result'>,
): string => {
  const on = job.history.at(-1)?.replica ?? job.replica;
  const where = on === null ? '' : ` on ${on}`;
  switch (job.phase) {
    case 'queued':
    case 'scheduled':
      return `Waiting for an available worker${where}.`;
    case 'running':
      return `Running${where}.${job.progress === null || job.progress.message === '' ? '' : ` ${capitalise(job.progress.message)}.`}`;
    case 'retrying':
      return `Failed${where} and will be retried: ${job.error?.message ?? 'unknown error'}`;
    case 'succeeded':
      return findingOf(job) ?? `Completed${where}.`;
    case 'cancelled':
      return 'Canceled.';
    case 'failed':
    case 'quarantined':
      if (job.error === null) return `Failed${where}.`;
      return job.error.hint ? `${job.error.message.replace(/\.$/, '')}. ${job.error.hint}` : job.error.message;
  }
};

/** What a verification found wrong; null: nothing, or the job is no verification. A broken snapshot is a result of it, no failure of the job. */
export const findingOf = ({ kind, result }: Pick<Job, 'kind' | 'result'>): string | null => {
  if (
    kind !== 'backup.verify' ||
    typeof result !== 'object' ||
    result === null ||
    !('verified' in result) ||
    result['verified'] !== false
  )
    return null;
  return `The backup failed verification: ${typeof result['detail'] === 'string' ? result['detail'] : 'a check failed'}.`;
};

/** The snapshot a finished job made or looked at, if its result names one. */
export const snapshotOf = ({ result, payload }: Pick<Job, 'result' | 'payload'>): string | null => {
  const named = typeof result === 'object' && result !== null && 'name' in result ? result['name'] : payload['name'];
  return typeof named === 'string' ? named : null;
};
