// Components that the replica dialogs use to preview the effect of a change.

import type { QuorumReport } from '@quorate/core/cluster/reports';
import { ArrowRight } from 'lucide-react';
import { capitalize } from '../../lib/format';

type QuorumChangeProps = { readonly before: QuorumReport; readonly after: QuorumReport };

/** Shows the cluster's failure tolerance before and after a change, side by side. */
export const QuorumChange = ({ before, after }: QuorumChangeProps) => (
  <div className="grid grid-cols-[1fr_auto_1fr] items-center gap-3">
    <Tolerance name="Before" report={before} />
    <ArrowRight aria-hidden className="size-4 text-faint" />
    <Tolerance name="After" report={after} />
  </div>
);

const Tolerance = ({ name, report }: { readonly name: string; readonly report: QuorumReport }) => (
  <div
    role="group"
    aria-label={`Failure tolerance ${name.toLowerCase()} the change`}
    className="flex h-full flex-col rounded-lg border border-line bg-raised px-3 py-2.5"
  >
    <span className="text-xs text-faint">{name}</span>
    <span className="text-2xl font-semibold tabular-nums">{report.toleranceNow}</span>
    <span className="font-medium">{capitalize(report.summary)}</span>
    <span className="text-xs text-soft">
      {report.reachable} of {report.voters} voters up, {report.needed} required for quorum
    </span>
  </div>
);
