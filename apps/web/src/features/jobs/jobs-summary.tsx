'use client';

import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { useNow } from '../../components/clock';
import { JOB_PHASE_STYLES } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import { newestFailedQuery, queuesQuery } from './job-queries';
import { sumCounts } from './queue-sums';
import { countRecentFailures } from './recent-failures';

/** A compact summary of four job counts for the overview page. Each count links to the job list. */
export const JobsSummary = () => {
  const trpc = useTRPC();
  const nowMs = useNow();
  const queues = useQuery(queuesQuery(trpc));
  const counts = queues.data ? sumCounts(queues.data.queues) : null;
  const failed = useQuery(newestFailedQuery(trpc, { enabled: (counts?.failed ?? 0) > 0 }));
  const recentFailures =
    counts?.failed === 0
      ? { count: 0, hasMore: false }
      : failed.data
        ? countRecentFailures(failed.data.jobs, nowMs)
        : null;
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
        <CountTile phase="running" name="Running" count={counts?.running ?? null} />
        <CountTile phase="queued" name="Waiting" count={waiting} />
        <CountTile phase="failed" name="Failed (24 h)" count={recentFailures?.count ?? null}>
          {recentFailures?.hasMore && '+'}
        </CountTile>
        <CountTile phase="quarantined" name="Quarantined" count={counts?.quarantined ?? null} />
      </ul>
    </section>
  );
};

type CountTileProps = {
  readonly phase: 'running' | 'queued' | 'failed' | 'quarantined';
  readonly name: string;
  readonly count: number | null;
  readonly children?: ReactNode;
};

const CountTile = ({ phase, name, count, children }: CountTileProps) => {
  const phaseStyle: { readonly tone: Tone; readonly icon?: (typeof TONE_STYLES)[Tone]['icon'] } =
    JOB_PHASE_STYLES[phase];
  const Icon = phaseStyle.icon ?? TONE_STYLES[phaseStyle.tone].icon;
  const color = count ? TONE_STYLES[phaseStyle.tone].text : 'text-faint';
  return (
    <li className="min-w-0 bg-surface">
      <PageLink
        href={phase === 'queued' ? '/jobs' : `/jobs?phase=${phase}`}
        className="flex size-full flex-col gap-1 px-4 py-3 hover:bg-raised focus-visible:-outline-offset-2"
      >
        <span className="flex items-center gap-1.5 text-xs text-faint">
          <Icon aria-hidden className={`size-3.5 shrink-0 ${color}`} />
          {name}
        </span>
        <span
          className={`text-lg leading-snug font-semibold tabular-nums ${count && phaseStyle.tone === 'critical' ? color : ''}`}
        >
          {count === null ? '–' : formatCount(count)}
          {children}
        </span>
      </PageLink>
    </li>
  );
};
