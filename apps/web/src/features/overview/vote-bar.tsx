import type { QuorumReport } from '@quorate/core/cluster/reports';
import { Fragment } from 'react';

/**
 * Shows the voters as a segmented bar. Filled segments are reachable, and a marker follows the last one that quorum
 * requires. The same numbers are listed below the bar.
 */
export const VoteBar = ({ quorum, learners }: { readonly quorum: QuorumReport; readonly learners: number }) => (
  <div className="flex flex-col gap-1">
    <div aria-hidden="true" className="flex items-center gap-1">
      {Array.from({ length: quorum.voters }, (_, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: the segments represent a count, not specific voters
        <Fragment key={index}>
          <div className={`h-3 grow rounded-sm border ${getSegmentClasses(quorum, index)}`} />
          {index === quorum.needed - 1 && <div className="h-6 w-0.5 shrink-0 rounded-full bg-ink" />}
        </Fragment>
      ))}
    </div>
    <dl className="flex flex-wrap gap-x-4 gap-y-1 text-xs">
      <Stat name={quorum.voters === 1 ? 'voter' : 'voters'} value={quorum.voters} />
      <Stat name="required for quorum" value={quorum.needed} />
      <Stat name="reachable" value={quorum.reachable} />
      {learners > 0 && <Stat name={learners === 1 ? 'learner' : 'learners'} value={learners} />}
    </dl>
  </div>
);

const getSegmentClasses = (quorum: QuorumReport, index: number): string => {
  if (index >= quorum.reachable) return 'border-dashed border-critical bg-critical-soft';
  return quorum.hasQuorum ? 'border-transparent bg-accent' : 'border-transparent bg-critical';
};

const Stat = ({ name, value }: { readonly name: string; readonly value: number }) => (
  <div className="flex flex-row-reverse items-baseline gap-1.5">
    <dt className="text-soft">{name}</dt>
    <dd className="text-sm font-semibold tabular-nums">{value}</dd>
  </div>
);
