/** Lists of jobs, page by page. Each phase has its keys in order; only a search goes through them, or where its index leads. */

import type { Job, ListJobsInputSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { searched } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { readPage } from '../store/list-store';
import { readProgress } from '../store/progress-store';
import { atOneRevision, type FoundJob, type QueueCounts, readClasses } from '../store/read-store';
import type { JobsIndex, SkipJobs } from '../store/search-index';
import type { JobsEtcd } from '../store/worker-store';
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
const LIST_ORDER: readonly JobPhase[] = [
  'running',
  'queued',
  'retrying',
  'scheduled',
  'quarantined',
  'failed',
  'cancelled',
  'succeeded',
];

/** Records that one call looks at, about, while none of them fits: where few of very many are asked for, whoever asks goes on from there. */
const SEARCH_MAX = 2_000;
/** A read of fewer costs as much as one of so many. */
const READ_COSTS = 100;

type Page = z.output<typeof ListJobsOutputSchema>;
/** `after` is a position within the phase, as `readPage` takes it. `revision` is the etcd revision that the list shows. */
type Cursor = { readonly phase: string; readonly after: string; readonly revision: bigint };

/**
 * Lists one phase, or all phases in turn. A page may hold fewer jobs than the limit although more follow.
 *
 * All pages of one list are read at the etcd revision of its first page, like a Kubernetes list with a continue token.
 * A job that changes its phase meanwhile therefore appears exactly once, in the phase that it had at that revision.
 *
 * @throws AppError `CURSOR_EXPIRED` if etcd no longer has the cursor's revision.
 */
export const listJobs = async (deps: ListDeps, input: ListInput, signal: AbortSignal): Promise<Page> => {
  const { etcd } = deps;
  const { revision, ...position } = parseCursor(input.cursor);
  if (revision === null)
    return atOneRevision(async () => {
      const now = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.jobs.queues, limit: 1, keysOnly: true }, { signal }),
      );
      return listAt(deps, { input, cursor: { ...position, revision: now.revision } }, signal);
    });
  return listAt(deps, { input, cursor: { ...position, revision } }, signal).catch((cause: unknown) => {
    if (!isEtcdFailure(cause, 'compacted', 'future-revision')) throw cause;
    throw new AppError('CURSOR_EXPIRED', {
      message: 'the cursor has expired, because etcd has compacted the revision at which the job listing started',
      cause,
    });
  });
};

const listAt = async (
  { etcd: latest, counts, index }: ListDeps,
  { input, cursor }: { input: ListInput; cursor: Cursor },
  signal: AbortSignal,
): Promise<Page> => {
  const { phase: cursorPhase, after: cursorAfter, revision } = cursor;
  const etcd: JobsEtcd = { ...latest, range: (options, call) => latest.range({ ...options, revision }, call) };
  const order = input.phase === undefined ? LIST_ORDER : [input.phase];
  const [known, likely] = await Promise.all([readClasses(etcd, signal), index?.find([input.search], signal)]);
  // An index that was built after the first page lacks jobs that have left their phase since. Succeeded jobs never leave theirs.
  const isIndexComplete = index?.coversRevision(revision) === true;
  const skip: SkipJobs = (phase, after) =>
    likely && (isIndexComplete || phase === 'succeeded') ? likely(phase, after) : after;
  const classes = known.filter(({ record }) => isAsked(input, record) && input.isOfClass?.(record) !== false);
  const queueIds = classes.map(({ queueId }) => queueId);
  /** Jobs of all classes lie together, and those that wait whatever for: among very many others nobody looks for those that are counted as none. */
  const isInVain = async (phase: JobPhase): Promise<boolean> => {
    const all = await counts(signal);
    const beside = phase === 'retrying' || phase === 'scheduled' ? (['retrying', 'scheduled'] as const) : [phase];
    const others = all.reduce((sum, one) => sum + beside.reduce((within, each) => within + one.counts[each], 0), 0);
    // The counts are current, so they describe the list's revision only if they have not changed since.
    return (
      others > READ_COSTS &&
      all.every(
        (one) => (one.counts[phase] === 0 && one.changedAtRevision <= revision) || !queueIds.includes(one.queueId),
      )
    );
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
      if (after !== null && (jobs.length > 0 || lookedAt >= SEARCH_MAX))
        return { jobs, nextCursor: formatCursor({ phase, after, revision }) };
    }
    const following = order[from + at + 1];
    if (jobs.length >= input.limit && following !== undefined)
      return { jobs, nextCursor: formatCursor({ phase: following, after: '', revision }) };
  }
  return { jobs, nextCursor: null };
};

const costOf = ({ search }: ListInput, limit: number): number => (search ? Math.max(limit, READ_COSTS) : limit);

const toJobs = async (
  etcd: JobsEtcd,
  { phase, found }: { phase: JobPhase; found: readonly FoundJob[] },
  signal: AbortSignal,
): Promise<readonly Job[]> => {
  if (phase !== 'running') return found.map(toJob);
  const ids = found.map(({ id }) => id);
  const progress = await readProgress(etcd, ids, signal);
  return found.map((job) => withProgress(toJob(job), progress));
};

/** The payload as it is shown: a secret cannot be guessed by searching for it. */
const textsOf = (job: Job) => [
  job.id,
  job.kind,
  job.queue,
  job.uniqueKey,
  job.createdBy,
  job.error?.message,
  JSON.stringify(job.payload),
];

const fits = ({ queue, kind, isKindVisible }: ListInput, job: Job): boolean =>
  (queue === undefined || job.queue === queue) &&
  (kind === undefined || job.kind === kind) &&
  isKindVisible?.(job.kind) !== false;

/** Whether jobs of this class can be among those that are asked for. */
const isAsked = ({ queue, kind }: ListInput, { name, kind: only }: QueueRecord): boolean =>
  (queue === undefined || name === queue) && (kind === undefined || only === undefined || only === kind);

/**
 * A cursor is `<phase>:<after>!<revision>`. A 0.3.2 replica reads the revision as part of the position, which is harmless
 * because "!" sorts before every character of a position.
 */
const formatCursor = ({ phase, after, revision }: Cursor): string => `${phase}:${after}!${revision}`;

/** The revision is null for the first page and for a cursor from a 0.3.2 replica. */
const parseCursor = (cursor = ':'): Omit<Cursor, 'revision'> & { readonly revision: bigint | null } => {
  const [, phase, after = '', revision] = /^([a-z]*):([^!]*)(?:!([1-9]\d{0,17}))?$/.exec(cursor || ':') ?? [];
  if (phase === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'the cursor is not valid',
      hint: 'Pass the nextCursor value from the previous page unchanged.',
    });
  return { phase, after, revision: revision === undefined ? null : BigInt(revision) };
};
