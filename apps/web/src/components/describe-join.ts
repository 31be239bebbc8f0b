// Describes the progress of a replica's join in text.

import type { JoinPhase, JoinProgress } from '@quorate/core/cluster/join-saga';
import { formatPlural, formatSpan } from '../lib/format';

/** The display text of each join phase. */
const PHASE_LABELS = {
  reserved: 'Running preflight checks',
  checked: 'Preflight checks passed',
  'learner-added': 'Added as a learner, starting etcd',
  started: 'etcd started, waiting for data',
  'catching-up': 'Replicating data',
  promoted: 'Voter',
  undone: 'Rolled back',
} as const satisfies Record<JoinPhase, string>;

/**
 * Returns true if a preflight check of the join failed. The join then waits until the host is fixed and retries, or
 * until its reservation expires.
 */
export const hasFailedChecks = ({ phase, checks = [] }: Pick<JoinProgress, 'phase' | 'checks'>): boolean =>
  phase === 'reserved' && checks.some((check) => check.verdict === 'fail');

/** Returns a one-line status of a join: its position in the queue, or its phase, percentage and remaining time. */
export const describeJoin = (join: JoinProgress): string => {
  if (hasFailedChecks(join)) return 'Preflight checks failed. The join token was not used.';
  if (join.queuePosition === 1) return 'Waiting: next in the join queue';
  if (join.queuePosition !== null)
    return `Waiting: ${formatPlural(join.queuePosition - 1, 'host')} ahead in the join queue`;
  const parts: string[] = [PHASE_LABELS[join.phase]];
  if (join.percent !== null) parts.push(`${Math.floor(join.percent)}%`);
  if (join.etaSeconds !== null && join.stallReason === null)
    parts.push(`about ${formatSpan(join.etaSeconds * 1000)} left`);
  return parts.join(' · ');
};
