import type { QuorumReport } from '@quorate/core/api/cluster';
import { describeSimulation } from '@quorate/core/cluster/simulate-words';
import { ArrowRight } from 'lucide-react';
import { capitalise } from '../../lib/format';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import type { Simulated } from './scenario';

/** What would be left, in one look: now and then, and the story in a sentence or two. */
export const SimulatorVerdict = ({
  simulated,
  isChanged,
}: {
  readonly simulated: Simulated;
  readonly isChanged: boolean;
}) => {
  const { now, then } = simulated;
  // The lines about single replicas stand in the table.
  const story = isChanged
    ? describeSimulation(then).filter(
        (line) => !then.replicas.some((replica) => line === `${replica.name}: ${replica.ability}`),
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
          <span className="font-medium">{capitalise(now.report.summary)}</span>
          <Figures report={now.report} />
        </div>
        <ArrowRight aria-hidden className="size-4 text-faint max-sm:rotate-90" />
        <div role="status" aria-label="Simulated state" className="flex flex-col items-start gap-1">
          <ToneMark tone={toneOf(then.report)} pill>
            {!isChanged ? 'No failures selected' : then.report.hasQuorum ? 'Writes available' : 'Writes unavailable'}
          </ToneMark>
          <span className="text-xl leading-tight font-semibold">{capitalise(then.report.summary)}</span>
          <Figures report={then.report} />
        </div>
      </div>
      {story.length > 0 && (
        <ul
          aria-label="Effects"
          className="flex list-disc flex-col gap-1 border-t border-line pt-3 pl-4 text-soft marker:text-faint"
        >
          {story.map((line) => (
            <li key={line}>{line}</li>
          ))}
        </ul>
      )}
    </section>
  );
};

const Figures = ({ report }: { readonly report: QuorumReport }) => (
  <span className="text-xs text-soft tabular-nums">
    {report.reachable} of {report.voters} voters reachable, {report.needed} required. Failure tolerance:{' '}
    {report.toleranceNow}
  </span>
);

const toneOf = (report: QuorumReport): Tone => {
  if (!report.hasQuorum) return 'critical';
  return report.toleranceNow === 0 ? 'warning' : 'ok';
};
