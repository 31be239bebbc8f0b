/** Formats backup and verification jobs for the Operations panel of the Backups page. */
import type { Job } from '@quorate/core/api/jobs';
import { capitalize } from '../../lib/format';

/** Returns the title of a job, for example "Backup" or "Verification of quorate-….db". */
export const getOperationTitle = ({ kind, payload }: Pick<Job, 'kind' | 'payload'>): string => {
  const name = typeof payload['name'] === 'string' ? payload['name'] : null;
  if (kind === 'backup.snapshot') return 'Backup';
  if (kind === 'backup.verify') return name === null ? 'Verification' : `Verification of ${name}`;
  return kind;
};

/** Describes the job's status in a sentence, including the replica if it is known. */
export const describeOperation = (
  job: Pick<Job, 'kind' | 'phase' | 'history' | 'progress' | 'error' | 'replica' | 'result'>,
): string => {
  const replica = job.history.at(-1)?.replica ?? job.replica;
  const locationSuffix = replica === null ? '' : ` on ${replica}`;
  switch (job.phase) {
    case 'queued':
    case 'scheduled':
      return `Waiting for an available worker${locationSuffix}.`;
    case 'running':
      return `Running${locationSuffix}.${job.progress === null || job.progress.message === '' ? '' : ` ${capitalize(job.progress.message)}.`}`;
    case 'retrying':
      return `Failed${locationSuffix} and will be retried: ${job.error?.message ?? 'unknown error'}`;
    case 'succeeded':
      return getVerificationFailure(job) ?? `Completed${locationSuffix}.`;
    case 'cancelled':
      return 'Canceled.';
    case 'failed':
    case 'quarantined':
      if (job.error === null) return `Failed${locationSuffix}.`;
      return job.error.hint ? `${job.error.message.replace(/\.$/, '')}. ${job.error.hint}` : job.error.message;
  }
};

/**
 * Returns the message of a failed verification, or null if the backup passed or the job is not a verification. A
 * verification job that finds a corrupt backup still succeeds and reports the problem in its result.
 */
export const getVerificationFailure = ({ kind, result }: Pick<Job, 'kind' | 'result'>): string | null => {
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

/**
 * Returns the name of the backup that a job created or verified, from its result or its payload. Returns null if there
 * is no name.
 */
export const getSnapshotName = ({ result, payload }: Pick<Job, 'result' | 'payload'>): string | null => {
  const name = typeof result === 'object' && result !== null && 'name' in result ? result['name'] : payload['name'];
  return typeof name === 'string' ? name : null;
};
