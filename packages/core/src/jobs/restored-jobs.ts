/**
 * Decides what becomes of an unfinished job in restored or recovered data. Such a job may have ended in any way in the
 * data that was replaced. See "Jobs in restored data" in the DESIGN.md of the daemon's jobs module.
 */
import { advice, step, stepsOf, type Wording } from '../steps/advice';
import { builtInRule } from './built-in-kinds';
import type { JobRecord } from './job-record';

/** The end of a job that a restore has made obsolete. A canceled job raises no event and no health check. */
export const OBSOLETE_END = {
  kind: 'cancelled',
  error: {
    code: 'CANCELLED',
    message: 'the job is obsolete, because the cluster was restored or recovered after the job was requested',
    hint: 'The operation may have taken effect. Check its result, and request the operation again if necessary.',
  },
} as const;

const toHintFields = (hint: Wording) => ({ hint: String(hint), ...stepsOf(hint) });

/** A requested cluster backup contains its own job as running, although that job has succeeded. */
const OBSOLETE_BACKUP_END = {
  kind: 'cancelled',
  error: {
    code: 'CANCELLED',
    message:
      'if the cluster was restored from the backup of this job, the job has succeeded; this record is obsolete, because a backup is written while its job is still running',
    ...toHintFields(advice`Run ${step('list-cluster-backups')} to see the backup.`),
  },
} as const;

/** Returns the end of an obsolete job that was running in the restored data. */
export const getObsoleteRunEnd = ({ kind }: Pick<JobRecord, 'kind'>) =>
  kind === 'backup.snapshot' ? OBSOLETE_BACKUP_END : OBSOLETE_END;

/** The failure of a job that may have destroyed data before a restore, and that cannot continue. */
export const INTERRUPTED_ERROR = {
  code: 'CONFLICT',
  message: 'the cluster was restored or recovered after the operation was requested, and it may have taken effect',
  ...toHintFields(advice`Check the VM with ${step('show-vm')}, and request the operation again if necessary.`),
} as const;

/**
 * Returns `cancel`, the default, if neither the handler nor the undo of a job may run, and `undo` if the job must be
 * undone unless it has committed. With `fail`, the job ends with `INTERRUPTED_ERROR`. A job without a generation, such as
 * the job of an application, always continues.
 *
 * @param generation - The current generation of the cluster.
 */
export const decideRestoredJob = (
  job: Pick<JobRecord, 'kind' | 'generation'>,
  generation: number | undefined,
): 'cancel' | 'continue' | 'undo' | 'fail' => {
  if (job.generation === undefined || job.generation === generation) return 'continue';
  return builtInRule(job.kind)?.afterRestore ?? 'cancel';
};
