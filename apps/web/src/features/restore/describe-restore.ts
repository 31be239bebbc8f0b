/** Derives the display text of a full cluster restore from its status and its plan. */
import type { RestoreStatus } from '@quorate/core/api/restore';
import { isRestoreInProgress, type RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { formatPlural, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';

type Replica = RestoreStatus['replicas'][number];

/** Returns true until the restore is committed. No data has changed yet, and the restore can be aborted. */
export const isPreparing = (phase: RestorePhase): boolean => phase === 'preparing' || phase === 'prepared';

const phaseStyles = {
  preparing: { tone: 'info', label: 'Preparing' },
  prepared: { tone: 'info', label: 'Prepared' },
  committed: { tone: 'info', label: 'Switching data' },
  switched: { tone: 'info', label: 'Starting' },
  failed: { tone: 'warning', label: 'Failed to start' },
  done: { tone: 'ok', label: 'Running' },
  returning: { tone: 'warning', label: 'Rolling back' },
  aborted: { tone: 'neutral', label: 'Unchanged' },
} as const satisfies Record<RestorePhase, { readonly tone: Tone; readonly label: string }>;

/**
 * Returns the status label of one replica. An unreachable replica is shown as restarting while the replicas switch
 * data, because a restart is expected then.
 */
export const describeReplica = (
  { isReachable, phase }: Pick<Replica, 'isReachable' | 'phase'>,
  restorePhase: RestorePhase,
): { tone: Tone; label: string } => {
  const isSwitching = isRestoreInProgress({ phase: restorePhase }) && !isPreparing(restorePhase);
  if (!isReachable)
    return isSwitching ? { tone: 'info', label: 'Restarting' } : { tone: 'warning', label: 'Unreachable' };
  return phase === null ? { tone: 'neutral', label: 'Pending' } : phaseStyles[phase];
};

/** Returns the headline of a restore or an undo in its current phase. */
export const getRestoreTitle = ({ kind, name, phase }: Pick<RestoreStatus, 'kind' | 'name' | 'phase'>): string => {
  if (kind === 'undo') {
    if (phase === 'done') return 'The restore was undone';
    return phase === 'aborted' ? 'The undo was aborted, and no data was changed' : 'Undoing the restore';
  }
  if (phase === 'done') return `The cluster was restored from ${name ?? 'a backup'}`;
  return phase === 'aborted'
    ? 'The restore was aborted, and no data was changed'
    : `Restoring the cluster from ${name ?? 'a backup'}`;
};

/** Formats the time from the start to the last known step, for example "8 s". */
export const formatRestoreDuration = ({ startedAt, steps }: Pick<RestoreStatus, 'startedAt' | 'steps'>): string => {
  const last = steps.at(-1)?.at ?? startedAt;
  return formatSpan(Math.max(0, Date.parse(last) - Date.parse(startedAt)));
};

/**
 * Describes how many records were restored and whether the counts match the backup. Returns null if the records were
 * not counted.
 */
export const describeRestoredCounts = ({ counts }: Pick<RestoreStatus, 'counts'>): string | null => {
  if (counts === null) return null;
  const totals = `${formatPlural(counts.records, 'record')} of ${formatPlural(counts.kinds, 'type')}`;
  if (counts.differences.length === 0) return `Restored ${totals}. All record counts match the backup.`;
  return `Restored ${totals}. The record count differs from the backup for ${formatPlural(counts.differences.length, 'type')}.`;
};
