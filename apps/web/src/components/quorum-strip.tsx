import type { QuorumReport } from '@quorate/core/cluster/reports';
import { capitalize, formatPlural } from '../lib/format';
import { StatusLabel } from '../ui/status-label';

/** A one-line summary of the cluster's failure tolerance and reachable voters. */
export const QuorumStrip = ({ quorum }: { readonly quorum: QuorumReport }) => (
  <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
    <StatusLabel tone={!quorum.hasQuorum ? 'critical' : quorum.toleranceNow === 0 ? 'warning' : 'ok'} pill>
      <span className="whitespace-normal">{capitalize(quorum.summary)}</span>
    </StatusLabel>
    <span className="text-soft tabular-nums">
      {quorum.reachable} of {formatPlural(quorum.voters, 'voter')} reachable, {quorum.needed} required for quorum
    </span>
  </p>
);
