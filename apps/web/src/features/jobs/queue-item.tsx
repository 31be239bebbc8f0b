import type { Queue } from '@quorate/core/api/jobs';
import { formatBytes } from '@quorate/core/text/format';
import { Gauge, History, Pause, Play, Waves } from 'lucide-react';
import { JOB_PHASE_STYLES } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { formatCount } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { StatusLabel } from '../../ui/status-label';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import { countAllJobs, getBarSegments, type PhaseCounts, sumCounts } from './queue-sums';

export type QueueAction = 'pause' | 'resume' | 'drain' | 'limits' | 'retention';

type QueueItemProps = {
  readonly queue: Queue;
  readonly disabledReason: string | null;
  readonly onAction: (action: QueueAction) => void;
};

/** A row of the queue list, with the queue's state, concurrency limits, job counts and actions. */
export const QueueItem = ({ queue, disabledReason, onAction }: QueueItemProps) => {
  const counts = sumCounts([queue]);
  const { name, isPaused, concurrency } = queue;
  return (
    <li
      aria-label={name}
      className="grid grid-cols-1 gap-x-6 gap-y-2 px-4 py-2 lg:grid-cols-[16rem_minmax(0,1fr)_auto]"
    >
      <div className="flex min-w-0 flex-wrap items-center gap-x-3">
        <PageLink
          href={pageLink('/jobs', { queue: name })}
          className="truncate font-semibold underline-offset-4 hover:underline"
        >
          {name}
        </PageLink>
        {isPaused ? (
          <StatusLabel tone="warning" icon={Pause}>
            Paused
          </StatusLabel>
        ) : (
          <StatusLabel tone="ok" icon={Play}>
            Active
          </StatusLabel>
        )}
        <p className="basis-full text-xs text-soft">{describeConcurrencyLimits(concurrency)}</p>
        {queue.idleKinds.length > 0 && (
          <StatusLabel tone="warning">No worker for {queue.idleKinds.join(', ')}</StatusLabel>
        )}
      </div>
      <div className="flex min-w-0 flex-wrap items-center gap-x-4 pt-1.5">
        <PhaseBar counts={counts} />
        <PhaseCountLinks name={name} counts={counts} />
        <p className="text-xs text-soft">
          Backlog: {formatBytes(queue.backlogBytes)}. History: {formatBytes(queue.history.bytes)}.
        </p>
      </div>
      <div className="flex flex-wrap items-start gap-1">
        <Button
          size="small"
          icon={isPaused ? Play : Pause}
          aria-label={`${isPaused ? 'Resume' : 'Pause'} ${name}…`}
          disabledReason={disabledReason}
          onClick={() => onAction(isPaused ? 'resume' : 'pause')}
        >
          {isPaused ? 'Resume…' : 'Pause…'}
        </Button>
        <Button
          size="small"
          icon={Waves}
          aria-label={`Drain ${name}…`}
          disabledReason={disabledReason}
          onClick={() => onAction('drain')}
        >
          Drain…
        </Button>
        <Button
          size="small"
          icon={Gauge}
          aria-label={`Set limits of ${name}…`}
          disabledReason={disabledReason}
          onClick={() => onAction('limits')}
        >
          Set limits…
        </Button>
        <Button
          size="small"
          icon={History}
          aria-label={`Set retention of ${name}…`}
          disabledReason={disabledReason}
          onClick={() => onAction('retention')}
        >
          Set retention…
        </Button>
      </div>
    </li>
  );
};

/** Describes a queue's concurrency limits. A null limit means unlimited. */
export const describeConcurrencyLimits = ({ cluster, replica }: Queue['concurrency']): string => {
  if (cluster === null && replica === null) return 'No concurrency limit';
  const parts = [
    ...(cluster === null ? [] : [`${formatCount(cluster)} cluster-wide`]),
    ...(replica === null ? [] : [`${formatCount(replica)} per host`]),
  ];
  return `Concurrency limit: ${parts.join(', ')}`;
};

const fills = {
  ok: 'fill-ok',
  info: 'fill-info',
  warning: 'fill-warning',
  critical: 'fill-critical',
  neutral: 'fill-field',
} as const satisfies Record<Tone, string>;

/**
 * A stacked bar of the job counts. It is hidden from screen readers, because the text below it has the same
 * information.
 */
const PhaseBar = ({ counts }: { readonly counts: PhaseCounts }) => (
  <svg aria-hidden="true" className="block h-2 w-full overflow-hidden rounded-full">
    <rect width="100%" height="100%" className="fill-line" />
    {getBarSegments(counts).map(({ phase, from, width }) => (
      <rect
        key={phase}
        x={`${from}%`}
        width={`${width}%`}
        height="100%"
        className={`${fills[JOB_PHASE_STYLES[phase].tone]} stroke-surface`}
        strokeWidth="1"
      />
    ))}
  </svg>
);

const PhaseCountLinks = ({ name, counts }: { readonly name: string; readonly counts: PhaseCounts }) => {
  if (countAllJobs(counts) === 0) return <p className="text-xs text-soft">The queue is empty.</p>;
  return (
    <ul className="flex flex-wrap gap-x-4 text-xs">
      {getBarSegments(counts).map(({ phase }) => {
        const phaseStyle: {
          readonly tone: Tone;
          readonly label: string;
          readonly icon?: (typeof TONE_STYLES)[Tone]['icon'];
        } = JOB_PHASE_STYLES[phase];
        const Icon = phaseStyle.icon ?? TONE_STYLES[phaseStyle.tone].icon;
        return (
          <li key={phase}>
            <PageLink
              href={pageLink('/jobs', { queue: name, phase })}
              className="inline-flex min-h-6 items-center gap-1.5 underline-offset-4 hover:underline"
            >
              <Icon aria-hidden className={`size-3.5 shrink-0 ${TONE_STYLES[phaseStyle.tone].text}`} />
              <span className="font-semibold tabular-nums">{formatCount(counts[phase])}</span>{' '}
              <span className="text-soft">{phaseStyle.label.toLowerCase()}</span>
            </PageLink>
          </li>
        );
      })}
    </ul>
  );
};
