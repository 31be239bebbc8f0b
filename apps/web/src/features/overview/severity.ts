// Rates the cluster's failure tolerance for display.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { findCutLinks, reportPartitionedQuorum } from '@quorate/core/cluster/partitions';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import type { Tone } from '../../ui/tone';

export type Verdict = { readonly tone: Tone; readonly label: string };

/** Rates the cluster's failure tolerance with a tone and a short label. */
export const evaluateTolerance = (quorum: QuorumReport): Verdict => {
  if (!quorum.hasQuorum) return { tone: 'critical', label: 'No quorum' };
  if (quorum.voters === 1) return { tone: 'neutral', label: 'No redundancy' };
  if (quorum.toleranceNow === 0)
    return {
      tone: quorum.reachable < quorum.voters || quorum.toleranceNominal > 0 ? 'warning' : 'neutral',
      label: 'At risk',
    };
  if (quorum.toleranceNow < quorum.toleranceNominal) return { tone: 'warning', label: 'Degraded' };
  return { tone: 'ok', label: 'Healthy' };
};

/**
 * Describes the failure tolerance with the links that are currently down taken into account. Returns null unless it is
 * worse than the number of reachable voters suggests.
 */
export const describePartitionedTolerance = (
  status: Pick<ClusterStatus, 'members' | 'links' | 'quorum'>,
): string | null => {
  const members = status.members.map(toQuorumMember);
  const cut = findCutLinks(members, status.links);
  if (cut.length === 0) return null;
  const report = reportPartitionedQuorum({ members, down: [], cut });
  return report.hasQuorum === status.quorum.hasQuorum && report.toleranceNow >= status.quorum.toleranceNow
    ? null
    : report.summary;
};
