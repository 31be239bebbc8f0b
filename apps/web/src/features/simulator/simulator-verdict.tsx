import type { QuorumReport } from '@quorate/core/cluster/reports';
import { describeSimulation } from '@quorate/core/cluster/simulate-messages';
import { ArrowRight } from 'lucide-react';
import { capitalize } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import type { SimulationResult } from './scenario';

/** Summarizes a simulation: the current and the simulated quorum side by side, and a list of the effects. */
export const SimulatorVerdict = ({
  simulated,
  isChanged,
}: {
  readonly simulated: SimulationResult;
  readonly isChanged: boolean;
}) => {
  const { current, projected } = simulated;
  const availability = projected.report.hasQuorum ? 'Writes available' : 'Writes unavailable';
  // Omit the lines about individual replicas, because `PredictionTable` shows them.
  const effects = isChanged
    ? describeSimulation(projected).filter(
        (line) => !projected.replicas.some((replica) => line === `${replica.name}: ${replica.capability}`),
      )
    : [];
  return (
    <section
      aria-label="Simulation result"
      className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel"
    >
      <div className="grid grid-cols-1 items-center gap-3 sm:grid-cols-[minmax(0,2fr)_auto_minmax(0,3fr)]">
        <div className="flex flex-col gap-0.5">
          <span className="text-xs text-faint">Current</span>
          <span className="font-medium">{capitalize(current.report.summary)}</span>
          <QuorumNumbers report={current.report} />
        </div>
        <ArrowRight aria-hidden className="size-4 text-faint max-sm:rotate-90" />
        <div role="status" aria-label="Simulated state" className="flex flex-col items-start gap-1">
          <StatusLabel tone={getQuorumTone(projected.report)} pill>
            {isChanged ? availability : 'No failures selected'}
          </StatusLabel>
          <span className="text-xl leading-tight font-semibold">{capitalize(projected.report.summary)}</span>
          <QuorumNumbers report={projected.report} />
        </div>
      </div>
      {effects.length > 0 && (
        <ul
          aria-label="Effects"
          className="flex list-disc flex-col gap-1 border-t border-line pt-3 pl-4 text-soft marker:text-faint"
        >
          {effects.map((line) => (
            <li key={line}>{line}</li>
          ))}
        </ul>
      )}
    </section>
  );
};

const QuorumNumbers = ({ report }: { readonly report: QuorumReport }) => (
  <span className="text-xs text-soft tabular-nums">
    {report.reachable} of {report.voters} voters reachable, {report.needed} required. Failure tolerance:{' '}
    {report.toleranceNow}
  </span>
);

const getQuorumTone = (report: QuorumReport): Tone => {
  if (!report.hasQuorum) return 'critical';
  return report.toleranceNow === 0 ? 'warning' : 'ok';
};
