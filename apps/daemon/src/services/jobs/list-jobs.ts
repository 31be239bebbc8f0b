/** Lists of jobs, page by page. Each phase has its keys in order; only a search goes through them, or where its index leads. */
import type { Job, ListJobsInputSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { searched } from '@quorate/core/api/search';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { JobPhase } from '@quorate/core/jobs/phase';
import type { z } from 'zod';
import { readPage } from '../../store/jobs-list-store';
import { readProgress } from '../../store/jobs-progress-store';
import { type FoundJob, type QueueCounts, readClasses } from '../../store/jobs-read-store';
import type { JobsEtcd } from '../../store/jobs-worker-store';
import type { JobsIndex, SkipJobs } from '../../store/log-indexes';
import { toJob, withProgress } from './job-view';

export type ListInput = z.output<typeof ListJobsInputSchema> & {
  /** Only jobs of the classes of which this holds. */
  readonly isOfClass?: (record: QueueRecord) => boolean;
  /** Hides the jobs whose kind the caller may not read. */
  readonly isKindVisible?: (kind: string) => boolean;
};

type ListDeps = {
  readonly etcd: JobsEtcd;
  readonly counts: (signal: AbortSignal) => Promise<readonly QueueCounts[]>;
  /** Without one a search reads the jobs themselves. */
  readonly index?: JobsIndex | undefined;
};

/** Phases that a list without a wish goes through, in this order. */
const LIST_ORDER: readonly JobPhase[] = ['running', 'queued', 'retrying', 'scheduled', 'quarantined', 'failed', 'cancelled', 'succeeded'];

/** Records that one call looks at, about, while none of them fits: where few of very many are asked for, whoever asks goes on from there. */
const SEARCH_MAX = 2_000;
/** A read of fewer costs as much as one of so many. */
const READ_COSTS = 100;

/** One phase, or all of them one after the other. A page may hold fewer jobs than asked for although more follow. */
export const listJobs = async ({ etcd, counts, index }: ListDeps, input: ListInput, signal: AbortSignal): Promise<z.output<typeof ListJobsOutputSchema>> => {
  const [cursorPhase, cursorAfter] = splitCursor(input.cursor);
  const order = input.phase === undefined ? LIST_ORDER : [input.phase];
  const [known, likely] = await Promise.all([readClasses(etcd, signal), index?.find([input.search], signal)]);
  const skip: SkipJobs = likely ?? ((_phase, after) => after);
  const classes = known.filter(({ record }) => isAsked(input, record) && input.isOfClass?.(record) !== false);
  const queueIds = classes.map(({ queueId }) => queueId);
  /** Jobs of all classes lie together, and those that wait whatever for: among very many others nobody looks for those that are counted as none. */
  const isInVain = async (phase: JobPhase): Promise<boolean> => {
    const all = await counts(signal);
    const beside = phase === 'retrying' || phase === 'scheduled' ? (['retrying', 'scheduled'] as const) : [phase];
    const others = all.reduce((sum, one) => sum + beside.reduce((within, each) => within + one.counts[each], 0), 0);
    return others > READ_COSTS && all.every((one) => one.counts[phase] === 0 || !queueIds.includes(one.queueId));
  };
  const jobs: Job[] = [];
  let lookedAt = 0;
  const from = Math.max(0, order.indexOf(cursorPhase as JobPhase));
  for (const [at, phase] of order.slice(from).entries()) {
    for (let after = skip(phase, phase === cursorPhase ? cursorAfter : ''); after !== null; ) {
      const limit = input.limit - jobs.length;
      const page = await readPage(etcd, { phase, queueIds, limit, after: after || null }, signal);
      lookedAt += costOf(input, limit);
      const fitting = (await toJobs(etcd, { phase, found: page.jobs }, signal)).filter((job) => fits(input, job));
      jobs.push(...searched(fitting, input.search, textsOf));
      after = page.next === null || (fitting.length === 0 && (await isInVain(phase))) ? null : skip(phase, page.next);
      if (lookedAt >= SEARCH_MAX) index?.want([input.search]);
      if (after !== null && (jobs.length > 0 || lookedAt >= SEARCH_MAX)) return { jobs, nextCursor: `${phase}:${after}` };
    }
    const following = order[from + at + 1];
    if (jobs.length >= input.limit && following !== undefined) return { jobs, nextCursor: `${following}:` };
  }
  return { jobs, nextCursor: null };
};

const costOf = ({ search }: ListInput, limit: number): number => (search ? Math.max(limit, READ_COSTS) : limit);

const toJobs = async (etcd: JobsEtcd, { phase, found }: { phase: JobPhase; found: readonly FoundJob[] }, signal: AbortSignal): Promise<readonly Job[]> => {
  if (phase !== 'running') return found.map(toJob);
  const ids = found.map(({ id }) => id);
  const progress = await readProgress(etcd, ids, signal);
  return found.map((job) => withProgress(toJob(job), progress));
};

/** The payload as it is shown: a secret cannot be guessed by searching for it. */
const textsOf = (job: Job) => [job.id, job.kind, job.queue, job.uniqueKey, job.createdBy, job.error?.message, JSON.stringify(job.payload)];

const fits = ({ queue, kind, isKindVisible }: ListInput, job: Job): boolean =>
  (queue === undefined || job.queue === queue) && (kind === undefined || job.kind === kind) && isKindVisible?.(job.kind) !== false;

/** Whether jobs of this class can be among those that are asked for. */
const isAsked = ({ queue, kind }: ListInput, { name, kind: only }: QueueRecord): boolean =>
  (queue === undefined || name === queue) && (kind === undefined || only === undefined || only === kind);

const splitCursor = (cursor = ':'): [string, string] => {
  const at = cursor.indexOf(':');
  return [cursor.slice(0, at), cursor.slice(at + 1)];
};
