/**
 * Resumes a cluster restore when the replica starts, either after a crash or after the restart that the restore itself
 * triggers. This code runs before anything reads etcd's data directory.
 */
import type { RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Journal } from './journal';
import { discardPrepared, swapBack, swapForward } from './swap';

export type BootDeps = {
  readonly journal: Journal;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly failpoint: Failpoint;
  /**
   * Writes the generation and its start time (Unix milliseconds, or null if unknown) to this replica's identity file.
   */
  readonly setGeneration: (generation: number, sinceMs: number | null) => Promise<void>;
  readonly report: (line: string) => void;
};

/**
 * Acts on the phase in the restore journal. A committed restore switches to the restored data, and a restore in the
 * phase `returning` switches back. A restore that was still preparing is aborted: it cannot have been committed,
 * because a commit requires every replica to be prepared.
 *
 * A prepared replica, including the coordinator, starts with its existing data. `resolve-outcome.ts` then gets the
 * outcome from the other replicas or from etcd.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if neither the previous nor the restored data exists.
 */
export const resumeRestoreAtBoot = async (deps: BootDeps): Promise<void> => {
  const record = deps.journal.current();
  if (record === null) return;
  if (record.phase === 'committed') return switchToRestoredData(deps, record);
  if (record.phase === 'returning') return rollBack(deps, record);
  if (record.phase === 'failed')
    return deps.journal.advance(record.operation.id, 'switched', {
      text: 'trying again to start etcd with the restored data',
    });
  if (record.phase !== 'preparing') return;
  const { id } = record.operation;
  await deps.journal.advance(id, 'aborted', {
    text: 'aborted without changing any data',
    reason: `${deps.selfName} was interrupted while preparing the restore`,
  });
  await discardPrepared(deps.etcdDir, id);
  deps.report(`restore ${id} was interrupted before this replica was prepared; continuing with the existing data`);
};

const switchToRestoredData = async (deps: BootDeps, { operation }: RestoreRecord): Promise<void> => {
  await swapForward(deps.etcdDir, operation, deps.failpoint);
  await deps.setGeneration(operation.toGeneration, operation.startedAtMs);
  deps.failpoint('restore:identity');
  await deps.journal.advance(operation.id, 'switched', {
    text: `switched to the restored data (generation ${operation.toGeneration})`,
  });
  deps.report(`${operation.kind} ${operation.id}: switched to the restored data`);
};

const rollBack = async (deps: BootDeps, { operation }: RestoreRecord): Promise<void> => {
  await swapBack(deps.etcdDir, operation);
  await deps.setGeneration(operation.fromGeneration, operation.fromGenerationSinceMs ?? null);
  await deps.journal.advance(operation.id, 'aborted', { text: 'rolled back to the previous data' });
  deps.report(`${operation.kind} ${operation.id} was aborted by the other replicas; rolled back to the previous data`);
};
