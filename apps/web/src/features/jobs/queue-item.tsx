import type { Queue } from '@quorate/core/api/jobs';
import { Gauge, Pause, Play, Waves } from 'lucide-react';
import { jobPhaseLooks } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { formatCount } from '../../lib/format';
import { Button } from '../../ui/button';
import { type Tone, toneLooks } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import { type PhaseCounts, shareBar, sumCounts, totalOf } from './queue-sums';

export type QueueAction = 'pause' | 'resume' | 'drain' | 'limits';

type QueueItemProps = {
  readonly queue: Queue;
  readonly refusal: string | null;
  readonly onAct: (action: QueueAction) => void;
};

/** One queue: its counts as words and as a bar, its limits, and what can be done with it. */
export const QueueItem = ({ queue, refusal, onAct }: QueueItemProps) => {
  const counts = sumCounts([queue]);
  const { name, isPaused, concurrency } = queue;
  return (
    <li
      aria-label={name}
      className="grid grid-cols-1 gap-x-6 gap-y-3 px-4 py-4 lg:grid-cols-[14rem_minmax(0,1fr)_auto]"
    >
      <div className="flex min-w-0 flex-col gap-1">
        <PageLink
          href={`/jobs?queue=${encodeURIComponent(name)}`}
          className="truncate font-semibold underline-offset-4 hover:underline"
        >
          {name}
        </PageLink>
        {isPaused ? (
          <ToneMark tone="warning" icon={Pause}>
            Paused
          </ToneMark>
        ) : (
          <ToneMark tone="ok" icon={Play}>
            Active
          </ToneMark>
        )}
        <p className="text-xs text-soft">{limitWords(concurrency)}</p>
        {queue.idleKinds.length > 0 && <ToneMark tone="warning">No worker for {queue.idleKinds.join(', ')}</ToneMark>}
      </div>
      <div className="flex min-w-0 flex-col gap-2">
        <ShareBar counts={counts} />
        <CountWords name={name} counts={counts} />
      </div>
      <div className="flex flex-wrap items-start gap-1">
        <Button
          size="small"
          icon={isPaused ? Play : Pause}
          aria-label={`${isPaused ? 'Resume' : 'Pause'} ${name}…`}
          disabledReason={refusal}
          onClick={() => onAct(isPaused ? 'resume' : 'pause')}
        >
          {isPaused ? 'Resume…' : 'Pause…'}
        </Button>
        <Button
          size="small"
          icon={Waves}
          aria-label={`Drain ${name}…`}
          disabledReason={refusal}
          onClick={() => onAct('drain')}
        >
          Drain…
        </Button>
        <Button
          size="small"
          icon={Gauge}
          aria-label={`Set limits of ${name}…`}
          disabledReason={refusal}
          onClick={() => onAct('limits')}
        >
          Set limits…
        </Button>
      </div>
    </li>
  );
};

export const limitWords = ({ cluster, replica }: Queue['concurrency']): string => {
  if (cluster === null && replica === null) return 'No concurrency limit';
  const parts = [
    ...(cluster === null ? [] : [`${formatCount(cluster)} cluster-wide`]),
    ...(replica === null ? [] : [`${formatCount(replica)} per replica`]),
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

/** The same as the words below it, so hidden from screen readers. */
const ShareBar = ({ counts }: { readonly counts: PhaseCounts }) => (
  <svg aria-hidden="true" className="block h-2 w-full overflow-hidden rounded-full">
    <rect width="100%" height="100%" className="fill-line" />
    {shareBar(counts).map(({ phase, from, width }) => (
      <rect
        key={phase}
        x={`${from}%`}
        width={`${width}%`}
        height="100%"
        className={`${fills[jobPhaseLooks[phase].tone]} stroke-surface`}
        strokeWidth="1"
      />
    ))}
  </svg>
);

const CountWords = ({ name, counts }: { readonly name: string; readonly counts: PhaseCounts }) => {
  if (totalOf(counts) === 0) return <p className="text-xs text-soft">The queue is empty.</p>;
  return (
    <ul className="flex flex-wrap gap-x-4 text-xs">
      {shareBar(counts).map(({ phase }) => {
        const look: { readonly tone: Tone; readonly words: string; readonly icon?: (typeof toneLooks)[Tone]['icon'] } =
          jobPhaseLooks[phase];
        const Icon = look.icon ?? toneLooks[look.tone].icon;
        return (
          <li key={phase}>
            <PageLink
              href={`/jobs?queue=${encodeURIComponent(name)}&phase=${phase}`}
              className="inline-flex min-h-6 items-center gap-1.5 underline-offset-4 hover:underline"
            >
              <Icon aria-hidden className={`size-3.5 shrink-0 ${toneLooks[look.tone].text}`} />
              <span className="font-semibold tabular-nums">{formatCount(counts[phase])}</span>{' '}
              <span className="text-soft">{look.words.toLowerCase()}</span>
            </PageLink>
          </li>
        );
      })}
    </ul>
  );
};
