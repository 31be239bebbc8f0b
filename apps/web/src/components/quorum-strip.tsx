import type { QuorumReport } from '@quorate/core/api/cluster';
import { capitalise, formatPlural } from '../lib/format';
import { ToneMark } from '../ui/tone-mark';

/** What the cluster survives, in one line. */
export const QuorumStrip = ({ quorum }: { readonly quorum: QuorumReport }) => (
  <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
    <ToneMark tone={!quorum.hasQuorum ? 'critical' : quorum.toleranceNow === 0 ? 'warning' : 'ok'} pill>
      <span className="whitespace-normal">{capitalise(quorum.summary)}</span>
    </ToneMark>
    <span className="text-soft tabular-nums">
      {quorum.reachable} of {formatPlural(quorum.voters, 'voter')} reachable, {quorum.needed} required for quorum
    </span>
  </p>
);
