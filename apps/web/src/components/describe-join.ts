import type { JoinPhase, JoinProgress } from '@quorate/core/join/saga';
import { formatPlural, formatSpan } from '../lib/format';

/** Each phase of a join in the words of an operator. */
const phaseWords = {
  reserved: 'Running preflight checks',
  checked: 'Preflight checks passed',
  'learner-added': 'Added as a learner, starting etcd',
  started: 'etcd started, waiting for data',
  'catching-up': 'Replicating data',
  promoted: 'Voter',
  undone: 'Rolled back',
} as const satisfies Record<JoinPhase, string>;

/** True when the checks of a join failed: it waits for the host to be corrected and to ask again, or its reservation runs out. */
export const hasFailedChecks = ({ phase, checks = [] }: Pick<JoinProgress, 'phase' | 'checks'>): boolean =>
  phase === 'reserved' && checks.some((check) => check.verdict === 'fail');

/** One line about where a join is: its place in the queue, or its phase, percent and time left. */
export const describeJoin = (join: JoinProgress): string => {
  if (hasFailedChecks(join)) return 'Preflight checks failed. The join token was not used.';
  if (join.queuePosition === 1) return 'Waiting: next in the join queue';
  if (join.queuePosition !== null)
    return `Waiting: ${formatPlural(join.queuePosition - 1, 'replica')} ahead in the join queue`;
  const parts: string[] = [phaseWords[join.phase]];
  if (join.percent !== null) parts.push(`${Math.floor(join.percent)}%`);
  if (join.etaSeconds !== null && join.stallReason === null)
    parts.push(`about ${formatSpan(join.etaSeconds * 1000)} left`);
  return parts.join(' · ');
};
