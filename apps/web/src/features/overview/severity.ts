import type { ClusterStatus, QuorumReport } from '@quorate/core/api/cluster';
import { presentCuts, reportCuts } from '@quorate/core/cluster/cuts';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import type { Severity } from '@quorate/core/health/condition';
import type { Tone } from '../../ui/tone';

export type Verdict = { readonly tone: Tone; readonly words: string };

/** How the tolerance of the cluster is to be taken, in one or two words. */
export const judgeTolerance = (quorum: QuorumReport): Verdict => {
  if (!quorum.hasQuorum) return { tone: 'critical', words: 'No quorum' };
  if (quorum.voters === 1) return { tone: 'warning', words: 'No redundancy' };
  if (quorum.toleranceNow === 0) return { tone: 'warning', words: 'At risk' };
  if (quorum.toleranceNow < quorum.toleranceNominal) return { tone: 'warning', words: 'Degraded' };
  return { tone: 'ok', words: 'Healthy' };
};

/** How the severity of a finding is told. */
export const severityVerdicts = {
  critical: { tone: 'critical', words: 'Critical' },
  warning: { tone: 'warning', words: 'Warning' },
  info: { tone: 'info', words: 'Info' },
} as const satisfies Record<Severity, Verdict>;

/** What is survived with the links that are cut now, where that is less than the votes alone say; null where it is not. */
export const describeCutTolerance = (status: Pick<ClusterStatus, 'members' | 'links' | 'quorum'>): string | null => {
  const members = status.members.map(toQuorumMember);
  const cut = presentCuts(members, status.links);
  if (cut.length === 0) return null;
  const report = reportCuts({ members, down: [], cut });
  return report.hasQuorum === status.quorum.hasQuorum && report.toleranceNow >= status.quorum.toleranceNow
    ? null
    : report.summary;
};
