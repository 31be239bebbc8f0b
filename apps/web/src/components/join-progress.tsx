import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { ProgressBar } from '../ui/progress-bar';
import { describeJoin, hasFailedChecks } from './describe-join';

/** Shows a join's progress bar, its status line and, if the join has stalled, the reason. */
export const JoinProgressView = ({ join }: { readonly join: JoinProgress }) => (
  <div className="flex flex-col gap-1.5">
    {join.queuePosition === null && !hasFailedChecks(join) && (
      <ProgressBar
        label={`Join progress of ${join.name}`}
        percent={join.percent}
        tone={join.stallReason === null ? 'accent' : 'warning'}
      />
    )}
    <p className="text-xs text-soft tabular-nums">{describeJoin(join)}</p>
    {join.stallReason !== null && !hasFailedChecks(join) && (
      <p className="text-xs font-medium text-warning">Stalled: {join.stallReason}</p>
    )}
  </div>
);
