/** A restore of the whole cluster in words. Pure. */
import type { RestorePlan, RestoreStatus } from '@quorate/core/api/restore';
import type { RestorePhase } from '@quorate/core/restore/operation';
import { formatPlural, formatSpan } from '../../lib/format';
import type { Tone } from '../../ui/tone';

type Replica = RestoreStatus['replicas'][number];
/** `prepare`: nothing has changed; `change`: it is decided, replicas restart; the others are over. */
export type RestoreStage = 'prepare' | 'change' | 'done' | 'given-up';

const FORWARD: ReadonlySet<RestorePhase> = new Set([
  'committed',
  'switched',
  'failed',
  'done',
] satisfies RestorePhase[]);

export const stageOf = ({ phase, replicas }: Pick<RestoreStatus, 'phase' | 'replicas'>): RestoreStage => {
  if (phase === 'aborted') return 'given-up';
  if (phase === 'done') return replicas.every((replica) => replica.phase === 'done') ? 'done' : 'change';
  const isDecided = replicas.some((replica) => replica.phase !== null && FORWARD.has(replica.phase));
  return (phase === 'preparing' || phase === 'prepared') && !isDecided ? 'prepare' : 'change';
};

/** No further look is needed: it is done on every replica, or was given up. */
export const isOver = (status: Pick<RestoreStatus, 'phase' | 'replicas'>): boolean =>
  ['done', 'given-up'].includes(stageOf(status));

const phases = {
  preparing: { tone: 'info', words: 'Preparing' },
  prepared: { tone: 'info', words: 'Prepared' },
  committed: { tone: 'info', words: 'Switching data' },
  switched: { tone: 'info', words: 'Starting' },
  failed: { tone: 'warning', words: 'Failed to start' },
  done: { tone: 'ok', words: 'Running' },
  returning: { tone: 'warning', words: 'Rolling back' },
  aborted: { tone: 'neutral', words: 'Unchanged' },
} as const satisfies Record<RestorePhase, { readonly tone: Tone; readonly words: string }>;

/** How far one replica is. One that does not answer while all change over restarts; at any other time it is missing. */
export const describeReplica = (
  { isReachable, phase }: Pick<Replica, 'isReachable' | 'phase'>,
  stage: RestoreStage,
): { tone: Tone; words: string } => {
  if (!isReachable)
    return stage === 'change' ? { tone: 'info', words: 'Restarting' } : { tone: 'warning', words: 'Unreachable' };
  return phase === null ? { tone: 'neutral', words: 'Pending' } : phases[phase];
};

export const titleOf = ({
  kind,
  name,
  phase,
  replicas,
}: Pick<RestoreStatus, 'kind' | 'name' | 'phase' | 'replicas'>): string => {
  const stage = stageOf({ phase, replicas });
  if (kind === 'undo') {
    if (stage === 'done') return 'The restore was undone';
    return stage === 'given-up' ? 'The undo was aborted, and no data was changed' : 'Undoing the restore';
  }
  if (stage === 'done') return `The cluster was restored from ${name ?? 'a backup'}`;
  return stage === 'given-up'
    ? 'The restore was aborted, and no data was changed'
    : `Restoring the cluster from ${name ?? 'a backup'}`;
};

/** From the order to the last step that is known, such as "8 s". */
export const tookOf = ({ startedAt, steps }: Pick<RestoreStatus, 'startedAt' | 'steps'>): string => {
  const last = steps.at(-1)?.at ?? startedAt;
  return formatSpan(Math.max(0, Date.parse(last) - Date.parse(startedAt)));
};

/** What came back, in a sentence; null: it was not counted. */
export const describeCounted = ({ counts }: Pick<RestoreStatus, 'counts'>): string | null => {
  if (counts === null) return null;
  const all = `${formatPlural(counts.records, 'record')} of ${formatPlural(counts.kinds, 'type')}`;
  if (counts.differences.length === 0) return `Restored ${all}. All record counts match the backup.`;
  return `Restored ${all}. The record count differs from the backup for ${formatPlural(counts.differences.length, 'type')}.`;
};

/** Kinds of which something is lost or comes back, or of which nobody can say. */
export const changingKinds = ({ changes }: Pick<RestorePlan, 'changes'>): RestorePlan['changes'] =>
  changes.filter(({ inSnapshot, now, lost, returning }) => inSnapshot !== now || lost !== 0 || returning !== 0);

/** What needs attention first; otherwise as they were looked at. */
export const sortFindings = (checks: RestorePlan['checks']): RestorePlan['checks'] =>
  checks.toSorted((one, other) => RANK[one.outcome] - RANK[other.outcome]);

const RANK = { failed: 0, warning: 1, passed: 2 } as const satisfies Record<
  RestorePlan['checks'][number]['outcome'],
  number
>;

const checkNames: Readonly<Record<string, string>> = {
  file: 'File',
  verified: 'Verification',
  ca: 'Cluster CA',
  quorum: 'Quorum',
  joins: 'Joins',
};

/** A replica by its name, anything else by what was looked at. */
export const nameCheck = ({ check, replica }: Pick<RestorePlan['checks'][number], 'check' | 'replica'>): string =>
  replica ?? checkNames[check] ?? check;
