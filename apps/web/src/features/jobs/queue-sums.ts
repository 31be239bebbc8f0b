/** Aggregates the job counts of queues for the Jobs, Queues and overview pages. */
import type { Queue } from '@quorate/core/api/jobs';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { JOB_PHASE_ORDER } from '../../components/jobs/job-phase';
import { formatCount } from '../../lib/format';
import type { JobFilter } from './job-filter';

export type PhaseCounts = Readonly<Record<JobPhase, number>>;

/** Returns the number of jobs in each phase, for the queue named `queue` or for all queues. */
export const sumCounts = (queues: readonly Pick<Queue, 'name' | 'counts'>[], queue?: string): PhaseCounts => {
  const selectedQueues = queues.filter(({ name }) => queue === undefined || name === queue);
  return Object.fromEntries(
    JOB_PHASE_ORDER.map((phase) => [phase, selectedQueues.reduce((sum, { counts }) => sum + (counts[phase] ?? 0), 0)]),
  ) as PhaseCounts;
};

export const countAllJobs = (counts: PhaseCounts): number =>
  JOB_PHASE_ORDER.reduce((sum, phase) => sum + counts[phase], 0);

/** Returns a string that changes if and only if a count changes. */
export const countsSignature = (counts: PhaseCounts): string => JOB_PHASE_ORDER.map((phase) => counts[phase]).join(' ');

/** Returns one segment of a stacked bar for each phase that has jobs. `from` and `width` are percentages. */
export const getBarSegments = (
  counts: PhaseCounts,
): readonly { readonly phase: JobPhase; readonly from: number; readonly width: number }[] => {
  const total = countAllJobs(counts);
  let from = 0;
  return JOB_PHASE_ORDER.filter((phase) => counts[phase] > 0).map((phase) => {
    const width = (counts[phase] / total) * 100;
    from += width;
    return { phase, from: from - width, width };
  });
};

type ListState = {
  readonly filter: JobFilter;
  readonly counts: PhaseCounts | null;
  readonly loadedCount: number;
  readonly hasMore: boolean;
};

/**
 * Formats the number of jobs that match the filter. The cluster counts jobs only by phase and queue, so for other
 * filters the text gives the number of jobs found so far.
 */
export const describeCount = ({
  filter: { phase, queue, ...otherFilters },
  counts,
  loadedCount,
  hasMore,
}: ListState): string => {
  if (counts === null || Object.keys(otherFilters).length > 0)
    return `${formatCount(loadedCount)} found${hasMore ? ' so far' : ''}`;
  return `${formatCount(phase === undefined ? countAllJobs(counts) : counts[phase])} total`;
};
