// Rates the cluster's failure tolerance for display.

import type { FailureTolerance } from '@quorate/core/api/safety';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import type { Tone } from '../../ui/tone';

/** Without the server's answer, the quorum can show that the cluster survives no failure, but never that it survives one. */
export const describeTolerance = (
  quorum: QuorumReport,
  tolerance: FailureTolerance | undefined,
): { readonly tone: Tone; readonly label: string } => {
  if (!quorum.hasQuorum) return { tone: 'critical', label: quorum.summary };
  if (tolerance === undefined)
    return { tone: 'neutral', label: quorum.toleranceNow === 0 ? quorum.summary : 'failure tolerance unknown' };
  if (tolerance.isReduced) return { tone: 'warning', label: tolerance.summary };
  return { tone: tolerance.failures > 0 ? 'ok' : 'neutral', label: tolerance.summary };
};
