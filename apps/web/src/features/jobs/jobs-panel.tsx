'use client';

import type { JobPhase } from '@quorate/core/jobs/phase';
import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { useFrame } from '../../components/frame';
import { JOB_PHASE_ORDER, jobPhaseLooks } from '../../components/jobs/job-phase';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { type Tone, toneLooks } from '../../ui/tone';
import { JobDrawer } from './job-drawer';
import { JobListPanel } from './job-list-panel';
import { queuesQuery } from './job-queries';
import type { PhaseCounts } from './queue-sums';
import { useJobList } from './use-job-list';

const newJobDialog = createLazyDialog(() => import('./new-job-dialog').then((file) => file.NewJobDialog));

/** Counts, charts and the list. `?id=` in the address opens a job, `?new=1` the dialog that makes one. */
export const JobsPanel = ({ charts }: { /** How many were done over time. */ readonly charts: ReactNode }) => {
  const { refusalFor } = useFrame();
  const [address, changeAddress] = useAddressQuery();
  const list = useJobList();
  const queues = useQuery(queuesQuery(useTRPC())).data?.queues ?? [];
  const [news, setNews] = useState<string | null>(null);
  usePreloadDialogs(newJobDialog);
  const openId = address.get('id');
  return (
    <>
      {news !== null && (
        <Notice
          tone="ok"
          role="status"
          title={news}
          actions={
            <Button size="small" look="quiet" onClick={() => setNews(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      <PhaseTiles
        counts={list.counts}
        phase={list.filter.phase}
        onPhase={(phase) => changeAddress({ phase, stranded: null })}
      />
      {/* The charts come when there is something to draw: never above the list, which would jump. */}
      <div className="grid grid-cols-1 items-start gap-4 wide:has-[>section:nth-child(2)]:grid-cols-[minmax(0,1fr)_30rem]">
        <JobListPanel list={list} queues={queues} onOpen={(id) => changeAddress({ id })} />
        {charts}
      </div>
      {openId !== null && (
        <JobDrawer
          key={openId}
          id={openId}
          pausedQueues={queues.filter(({ isPaused }) => isPaused).map(({ name }) => name)}
          refusal={refusalFor('operator')}
          onNews={setNews}
          onClose={() => changeAddress({ id: null })}
        />
      )}
      {address.get('new') !== null && (
        <newJobDialog.Part
          refusal={refusalFor('operator')}
          onClose={() => changeAddress({ new: null })}
          onMade={(id) => {
            setNews(null);
            changeAddress({ new: null, id });
          }}
        />
      )}
    </>
  );
};

type PhaseTilesProps = {
  /** Null while they are being asked for. */
  readonly counts: PhaseCounts | null;
  readonly phase: JobPhase | undefined;
  /** Told which phase was pressed; null: the one that was chosen already. */
  readonly onPhase: (phase: JobPhase | null) => void;
};

/** How many jobs there are in each phase, live; pressing one narrows the list to it. */
const PhaseTiles = ({ counts, phase, onPhase }: PhaseTilesProps) => (
  <section aria-label="Jobs by status">
    <ul className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel sm:grid-cols-4 xl:grid-cols-8">
      {JOB_PHASE_ORDER.map((own) => (
        <li key={own} className="min-w-0 bg-surface">
          <PhaseTile
            phase={own}
            count={counts?.[own] ?? null}
            isChosen={own === phase}
            onPress={() => onPhase(own === phase ? null : own)}
          />
        </li>
      ))}
    </ul>
  </section>
);

type PhaseTileProps = {
  readonly phase: JobPhase;
  readonly count: number | null;
  readonly isChosen: boolean;
  readonly onPress: () => void;
};

const PhaseTile = ({ phase, count, isChosen, onPress }: PhaseTileProps) => {
  const look: {
    readonly tone: Tone;
    readonly words: string;
    readonly meaning: string;
    readonly icon?: (typeof toneLooks)[Tone]['icon'];
  } = jobPhaseLooks[phase];
  const Icon = look.icon ?? toneLooks[look.tone].icon;
  // Where there is nothing, nothing asks to be looked at.
  const colour = count ? toneLooks[look.tone].text : 'text-faint';
  return (
    <button
      type="button"
      aria-pressed={isChosen}
      onClick={onPress}
      className="relative flex size-full min-w-0 flex-col gap-1 px-4 py-3 text-left hover:bg-raised focus-visible:-outline-offset-2 aria-pressed:bg-accent-soft"
    >
      <span className="flex items-center gap-1.5 text-xs text-soft">
        <Icon aria-hidden className={`size-3.5 shrink-0 ${colour}`} />
        {look.words}
      </span>
      <span
        className={`text-lg leading-snug font-semibold tabular-nums ${count && look.tone !== 'neutral' && look.tone !== 'ok' ? colour : count ? '' : 'text-faint'}`}
      >
        {count === null ? '–' : formatCount(count)}
      </span>
      <span className="truncate text-xs text-soft">{isChosen ? 'filter active' : look.meaning}</span>
      {isChosen && <span aria-hidden className="absolute inset-x-0 bottom-0 h-0.5 bg-accent" />}
    </button>
  );
};
