'use client';

import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { jobPhaseLooks } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { type Tone, toneLooks } from '../../ui/tone';
import { failedOfDay } from './failed-of-day';
import { newestFailedQuery, queuesQuery } from './job-queries';
import { sumCounts } from './queue-sums';

/** Jobs in four figures, for the overview; each leads to its jobs. */
export const JobsGlance = () => {
  const trpc = useTRPC();
  const nowMs = useNow();
  const queues = useQuery(queuesQuery(trpc));
  const counts = queues.data ? sumCounts(queues.data.queues) : null;
  const failed = useQuery(newestFailedQuery(trpc, { enabled: (counts?.failed ?? 0) > 0 }));
  const ofDay =
    counts?.failed === 0 ? { count: 0, isMore: false } : failed.data ? failedOfDay(failed.data.jobs, nowMs) : null;
  const waiting = counts === null ? null : counts.queued + counts.retrying + counts.scheduled;
  return (
    <section
      aria-label="Job summary"
      className="flex flex-col rounded-xl border border-line bg-surface shadow-panel sm:flex-row sm:items-stretch"
    >
      <div className="flex items-center justify-between gap-4 px-4 py-3 sm:w-28 sm:shrink-0 sm:flex-col sm:items-start sm:justify-center sm:gap-0.5">
        <h2 className="text-sm font-semibold">Jobs</h2>
        <PageLink
          href="/jobs"
          className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          View all
        </PageLink>
      </div>
      <ul className="grid grow grid-cols-2 gap-px overflow-hidden rounded-b-xl border-t border-line bg-line sm:grid-cols-4 sm:rounded-none sm:rounded-r-xl sm:border-t-0 sm:border-l">
        <Figure phase="running" name="Running" count={counts?.running ?? null} />
        <Figure phase="queued" name="Waiting" count={waiting} />
        <Figure phase="failed" name="Failed (24 h)" count={ofDay?.count ?? null}>
          {ofDay?.isMore && '+'}
        </Figure>
        <Figure phase="quarantined" name="Quarantined" count={counts?.quarantined ?? null} />
      </ul>
    </section>
  );
};

type FigureProps = {
  readonly phase: 'running' | 'queued' | 'failed' | 'quarantined';
  readonly name: string;
  readonly count: number | null;
  readonly children?: ReactNode;
};

const Figure = ({ phase, name, count, children }: FigureProps) => {
  const look: { readonly tone: Tone; readonly icon?: (typeof toneLooks)[Tone]['icon'] } = jobPhaseLooks[phase];
  const Icon = look.icon ?? toneLooks[look.tone].icon;
  const colour = count ? toneLooks[look.tone].text : 'text-faint';
  return (
    <li className="min-w-0 bg-surface">
      <PageLink
        href={phase === 'queued' ? '/jobs' : `/jobs?phase=${phase}`}
        className="flex size-full flex-col gap-1 px-4 py-3 hover:bg-raised focus-visible:-outline-offset-2"
      >
        <span className="flex items-center gap-1.5 text-xs text-faint">
          <Icon aria-hidden className={`size-3.5 shrink-0 ${colour}`} />
          {name}
        </span>
        <span
          className={`text-lg leading-snug font-semibold tabular-nums ${count && look.tone === 'critical' ? colour : ''}`}
        >
          {count === null ? '–' : formatCount(count)}
          {children}
        </span>
      </PageLink>
    </li>
  );
};
