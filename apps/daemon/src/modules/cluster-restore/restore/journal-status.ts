// Pure functions that derive status information from the record in the restore journal.

import { isCommitted, isRestoreInProgress, type RestoreRecord } from '@quorate/core/cluster-restore/restore/operation';
import type { HealthCheckFacts } from '@quorate/core/health/catalog';

type RunningRestore = Omit<HealthCheckFacts['RESTORE_RUNNING'], 'agoMs'> & { readonly startedAtMs: number };

/**
 * Returns when a restore or an undo switched this replica to its current data, in Unix milliseconds by the local clock.
 * Returns 0 if the journal shows no switch.
 */
export const getDataSwitchTime = (record: RestoreRecord | null): number => {
  if (record?.phase !== 'switched' && record?.phase !== 'done') return 0;
  return record.steps.at(-1)?.atMs ?? 0;
};

/**
 * Returns whether the replica is restarting to switch data. In that case, no other replica can take over leadership.
 */
export const isSwitchingData = (record: RestoreRecord | null): boolean =>
  record?.phase === 'committed' || record?.phase === 'returning';

/** Returns whether a recovery or a restore on one host has replaced the cluster in which the operation ended. */
export const isSuperseded = ({ phase, operation }: RestoreRecord, generation: number): boolean =>
  !isRestoreInProgress({ phase }) &&
  generation > (phase === 'done' ? operation.toGeneration : operation.fromGeneration);

const hasSwitched = ({ phase }: RestoreRecord): boolean => isCommitted(phase) && phase !== 'committed';

/** Returns whether this replica has switched to restored data that may have neither an outcome nor a review yet. */
export const isUnfinalized = (record: RestoreRecord | null): boolean =>
  record !== null && hasSwitched(record) && !record.isReported;

/** Returns whether this replica has switched to restored data, and has not yet applied its revocations to that data. */
export const isUnreviewed = (record: RestoreRecord | null): boolean =>
  record !== null && hasSwitched(record) && (!record.isReported || record.awaitsReview === true);

/** Returns whether the replica must complete a restore at this start before it accepts any credential. */
export const mustCompleteRestore = (record: RestoreRecord | null): boolean =>
  record?.phase === 'switched' || isUnreviewed(record);

/** Returns the facts for the `RESTORE_RUNNING` health check, or null if no restore is in progress on this replica. */
export const describeRunningRestore = (record: RestoreRecord | null): RunningRestore | null => {
  if (record === null || !isRestoreInProgress(record)) return null;
  const { id, source, coordinator, startedAtMs } = record.operation;
  return { id, name: source?.name ?? null, phase: record.phase, coordinator, startedAtMs };
};
