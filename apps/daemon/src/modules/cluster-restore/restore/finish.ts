import { compareCounts, describeCounts, type RestoreCounts } from '@quorate/core/cluster-restore/restore/counts';
import type { RestoreOperation, RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import { errorChain } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import { readNewestFirst } from '@quorate/etcd/database-file';
import { pathExists } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { OTHER_FAMILY } from '../../../platform/store/key-families';
import { buildRestoreCompletion } from './completion';
import type { Journal } from './journal';
import { mustCompleteRestore } from './journal-status';
import type { OutcomeRegister } from './outcome-register';
import { isRetryableRestoreError } from './participant';
import { isHistoryKey } from './preserve-history';
import type { RestoreStore } from './store';
import { discardEarlier, memberDatabasePath, setAsideDirPath } from './swap';

export type FinishDeps = {
  readonly journal: Journal;
  readonly store: Pick<RestoreStore, 'count' | 'countUpTo' | 'preserveHistory'>;
  readonly register: Pick<OutcomeRegister, 'close'>;
  /** Stores the provisional review, which puts the cluster on hold. */
  readonly beginReview: (operation: RestoreOperation, signal: AbortSignal) => Promise<void>;
  /**
   * Waits briefly for the etcd leader to finalize the restore. Returns true if the outcome has already been recorded.
   */
  readonly waitForLeaderToFinalize: (id: string, signal: AbortSignal) => Promise<boolean>;
  readonly etcdDir: string;
  readonly selfName: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  readonly report: (line: string) => void;
};

/**
 * Finalizes the restored data. Must run before this replica writes anything else to etcd. The first replica counts the
 * records, cleans up and records the outcome for the whole cluster. Later replicas find that this work is done.
 */
export const finalizeRestoredData = async (deps: FinishDeps, signal: AbortSignal): Promise<void> => {
  const record = deps.journal.current();
  if (record === null || !mustCompleteRestore(record)) return;
  const { id, kind } = record.operation;
  const outcome = kind === 'undo' ? 'undone' : 'restored';
  const isAlreadyRecorded = await deps.waitForLeaderToFinalize(id, signal);
  const counts = kind === 'restore' && !isAlreadyRecorded ? await countRestored(deps, record, signal) : null;
  // If the data is already in use, the history that only this replica has is added below, after it has started serving.
  if (!isAlreadyRecorded) {
    await preserveSetAsideHistory(deps, id, signal);
    await deps.beginReview(record.operation, signal);
  }
  const current = await deps.register.close(
    buildRestoreCompletion(record, { outcome, replica: deps.selfName, atMs: deps.clock.now(), counts }),
    signal,
  );
  const recordedCounts = current?.counts ?? null;
  await deps.journal.markRecorded(id, { counts: recordedCounts, awaitsReview: true });
  if (isAlreadyRecorded) await preserveSetAsideHistory(deps, id, signal);
  if (recordedCounts !== null) await deps.journal.note(id, describeCounts(recordedCounts));
};

/** Returns the database file of the data that an operation has replaced, or null if this host has none. */
export const findSetAsideDatabase = async (etcdDir: string, id: string): Promise<string | null> => {
  const database = memberDatabasePath(setAsideDirPath(etcdDir, id));
  // Unreadable data must not count as absent. The caller reports the error when it opens the file.
  return (await pathExists(database).catch(() => true)) ? database : null;
};

/**
 * Copies the events and audit entries written after the backup from the set-aside data. If that data is unreadable, the
 * function reports the error and leaves the data on disk, so that the replica can still start.
 */
const preserveSetAsideHistory = async (
  { journal, store, etcdDir, logger }: FinishDeps,
  id: string,
  signal: AbortSignal,
): Promise<void> => {
  const database = await findSetAsideDatabase(etcdDir, id);
  if (database === null) return;
  try {
    const { entries, events } = await store.preserveHistory(id, () => readNewestFirst(database, isHistoryKey), {
      signal,
    });
    await journal.note(
      id,
      `preserved ${pluralize(entries, 'audit log entry', 'audit log entries')} and ${pluralize(events, 'event')} recorded after the backup`,
    );
  } catch (error) {
    if (signal.aborted || isRetryableRestoreError(error)) throw error;
    logger.error(
      { id, database, chain: errorChain(error) },
      'failed to preserve the events and audit log entries recorded after the backup',
    );
    await journal.note(
      id,
      `failed to preserve the events and audit log entries recorded after the backup (${errorChain(error).join(': ')}); they remain in ${database}`,
    );
  }
};

/**
 * Compares the restored records with the backup's counts, before anything is deleted or written. Returns null if
 * counting fails, because that must not keep the replica from starting.
 */
const countRestored = async (
  { store, logger }: FinishDeps,
  { operation }: RestoreRecord,
  signal: AbortSignal,
): Promise<RestoreCounts | null> => {
  try {
    const counts = await countAtBackupRevision(store, operation, signal);
    if (counts !== null && counts.differences.length > 0)
      logger.warn({ id: operation.id, differences: counts.differences }, COUNT_MISMATCH_MESSAGE);
    return counts;
  } catch (error) {
    if (!signal.aborted)
      logger.warn({ id: operation.id, chain: errorChain(error) }, 'failed to count the restored records');
    return null;
  }
};

/**
 * Counts the records by kind. A job worker may already have registered itself, so a kind whose count differs is counted
 * again without the records created after the backup's revision.
 */
const countAtBackupRevision = async (
  store: FinishDeps['store'],
  { source }: RestoreRecord['operation'],
  signal: AbortSignal,
): Promise<RestoreCounts | null> => {
  const currentCounts = await store.count(signal);
  const compared = compareCounts(source?.keys ?? null, currentCounts);
  if (compared === null || source?.revision == null) return compared;
  const countsAtBackup: Record<string, number> = { ...currentCounts };
  for (const { kind } of compared.differences)
    if (kind !== OTHER_FAMILY) countsAtBackup[kind] = await store.countUpTo(kind, BigInt(source.revision), signal);
  return compareCounts(
    source.keys,
    Object.fromEntries(Object.entries(countsAtBackup).filter(([, count]) => count > 0)),
  );
};

const COUNT_MISMATCH_MESSAGE = 'the number of restored records does not match the backup';

/**
 * Marks the restore as done after this replica has served the restored data, and deletes the directories of earlier
 * restores.
 */
export const finishRestore = async (deps: Pick<FinishDeps, 'journal' | 'etcdDir' | 'report'>): Promise<void> => {
  const record = deps.journal.current();
  if (record?.phase !== 'switched') return;
  const { id, kind } = record.operation;
  await deps.journal.advance(id, 'done', { text: 'the cluster has quorum and is serving the restored data' });
  await discardEarlier(deps.etcdDir, id);
  deps.report(`${kind} ${id} completed`);
};
