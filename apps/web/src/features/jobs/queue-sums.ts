/** Counts of queues added up. Pure. */
import type { Queue } from '@quorate/core/api/jobs';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { JOB_PHASE_ORDER } from '../../components/jobs/job-phase';
import { formatCount } from '../../lib/format';
import type { JobFilter } from './job-filter';

export type PhaseCounts = Readonly<Record<JobPhase, number>>;

/** How many jobs there are in each phase, in one queue or in all of them. */
export const sumCounts = (queues: readonly Pick<Queue, 'name' | 'counts'>[], queue?: string): PhaseCounts => {
  const asked = queues.filter(({ name }) => queue === undefined || name === queue);
  return Object.fromEntries(
    JOB_PHASE_ORDER.map((phase) => [phase, asked.reduce((sum, { counts }) => sum + (counts[phase] ?? 0), 0)]),
  ) as PhaseCounts;
};

/** Jobs that are not over. */
export const aliveOf = (counts: PhaseCounts): number =>
  counts.running + counts.queued + counts.retrying + counts.scheduled;

export const totalOf = (counts: PhaseCounts): number => JOB_PHASE_ORDER.reduce((sum, phase) => sum + counts[phase], 0);

/** The text changes exactly when a count does. */
export const countsSignature = (counts: PhaseCounts): string => JOB_PHASE_ORDER.map((phase) => counts[phase]).join(' ');

/** Each phase that has jobs as a share of the whole, from left to right in percent: a bar. */
export const shareBar = (
  counts: PhaseCounts,
): readonly { readonly phase: JobPhase; readonly from: number; readonly width: number }[] => {
  const total = totalOf(counts);
  let from = 0;
  return JOB_PHASE_ORDER.filter((phase) => counts[phase] > 0).map((phase) => {
    const width = (counts[phase] / total) * 100;
    from += width;
    return { phase, from: from - width, width };
  });
};

type Listed = {
  readonly filter: JobFilter;
  readonly counts: PhaseCounts | null;
  readonly read: number;
  readonly hasMore: boolean;
};

/** How many jobs fit the filter. Phases and queues are counted by the cluster; of the rest only what was found can be told. */
export const describeCount = ({ filter: { phase, queue, ...rest }, counts, read, hasMore }: Listed): string => {
  if (counts === null || Object.keys(rest).length > 0) return `${formatCount(read)} found${hasMore ? ' so far' : ''}`;
  return `${formatCount(phase === undefined ? totalOf(counts) : counts[phase])} total`;
};
