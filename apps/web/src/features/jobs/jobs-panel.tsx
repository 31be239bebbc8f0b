import type { JobPhase } from '@quorate/core/jobs/phase';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { JOB_PHASE_ORDER, JOB_PHASE_STYLES } from '../../components/jobs/job-phase';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import { JobDrawer } from './job-drawer';
import { JobListPanel } from './job-list-panel';
import { queuesQuery } from './job-queries';
import type { PhaseCounts } from './queue-sums';
import { useJobList } from './use-job-list';

const newJobDialog = createLazyDialog(() => import('./new-job-dialog').then((file) => file.NewJobDialog));

/**
 * The main content of the Jobs page: counts by phase and the job list. In the URL, `?id=` opens a job and
 * `?new=1` opens the dialog that creates one.
 */
export const JobsPanel = () => {
  const { disabledReasonFor } = usePageContext();
  const [searchParams, updateSearchParams] = useQueryParams();
  const list = useJobList();
  const queues = useQuery(queuesQuery(useTRPC())).data?.queues ?? [];
  const [message, setMessage] = useState<string | null>(null);
  usePreloadDialogs(newJobDialog);
  const openId = searchParams.get('id');
  return (
    <>
      {message !== null && (
        <Notice
          tone="ok"
          role="status"
          title={message}
          actions={
            <Button size="small" variant="quiet" onClick={() => setMessage(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      {list.project !== undefined && (
        <p className="text-xs text-soft">
          The list shows the jobs of project {list.project}. The counts cover the whole cluster.
        </p>
      )}
      <PhaseTiles
        counts={list.counts}
        phase={list.filter.phase}
        onSelect={(phase) => updateSearchParams({ phase, stranded: null })}
      />
      <JobListPanel list={list} queues={queues} onOpen={(id) => updateSearchParams({ id })} />
      {openId !== null && (
        <JobDrawer
          key={openId}
          id={openId}
          pausedQueues={queues.filter(({ isPaused }) => isPaused).map(({ name }) => name)}
          disabledReason={disabledReasonFor('operator')}
          onMessage={setMessage}
          onClose={() => updateSearchParams({ id: null })}
        />
      )}
      {searchParams.get('new') !== null && (
        <newJobDialog.Component
          disabledReason={disabledReasonFor('operator')}
          onClose={() => updateSearchParams({ new: null })}
          onCreated={(id) => {
            setMessage(null);
            updateSearchParams({ new: null, id });
          }}
        />
      )}
    </>
  );
};

type PhaseTilesProps = {
  /** Null while the counts are loading. */
  readonly counts: PhaseCounts | null;
  readonly phase: JobPhase | undefined;
  /** Called with the clicked phase, or with null if that phase was already selected. */
  readonly onSelect: (phase: JobPhase | null) => void;
};

/** Shows the live number of jobs in each phase. Clicking a tile filters the list by that phase. */
const PhaseTiles = ({ counts, phase, onSelect }: PhaseTilesProps) => (
  <section aria-label="Jobs by status">
    <ul className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel sm:grid-cols-4 xl:grid-cols-8">
      {JOB_PHASE_ORDER.map((tilePhase) => (
        <li key={tilePhase} className="min-w-0 bg-surface">
          <PhaseTile
            phase={tilePhase}
            count={counts?.[tilePhase] ?? null}
            isSelected={tilePhase === phase}
            onPress={() => onSelect(tilePhase === phase ? null : tilePhase)}
          />
        </li>
      ))}
    </ul>
  </section>
);

type PhaseTileProps = {
  readonly phase: JobPhase;
  readonly count: number | null;
  readonly isSelected: boolean;
  readonly onPress: () => void;
};

const PhaseTile = ({ phase, count, isSelected, onPress }: PhaseTileProps) => {
  const phaseStyle: {
    readonly tone: Tone;
    readonly label: string;
    readonly meaning: string;
    readonly icon?: (typeof TONE_STYLES)[Tone]['icon'];
  } = JOB_PHASE_STYLES[phase];
  const Icon = phaseStyle.icon ?? TONE_STYLES[phaseStyle.tone].icon;
  // A count of zero needs no attention, so it is not colored.
  const color = count ? TONE_STYLES[phaseStyle.tone].text : 'text-faint';
  return (
    <button
      type="button"
      aria-pressed={isSelected}
      title={phaseStyle.meaning}
      onClick={onPress}
      className="relative flex size-full min-w-0 flex-col px-4 py-2 text-left hover:bg-raised focus-visible:-outline-offset-2 aria-pressed:bg-accent-soft"
    >
      <span className="flex items-center gap-1.5 text-xs text-soft">
        <Icon aria-hidden className={`size-3.5 shrink-0 ${color}`} />
        {phaseStyle.label}
      </span>
      <span
        className={`text-lg leading-snug font-semibold tabular-nums ${count && phaseStyle.tone !== 'neutral' && phaseStyle.tone !== 'ok' ? color : count ? '' : 'text-faint'}`}
      >
        {count === null ? '–' : formatCount(count)}
      </span>
      {isSelected && <span aria-hidden className="absolute inset-x-0 bottom-0 h-0.5 bg-accent" />}
    </button>
  );
};
