/**
 * Lists jobs with cursor-based pagination. The keys of each phase are already in list order, so only filters and
 * searches have to scan.
 */

import type { Job, ListJobsInputSchema, ListJobsOutputSchema } from '@quorate/core/api/jobs';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import type { QueueRecord } from '@quorate/core/jobs/job-record';
import type { JobPhase } from '@quorate/core/jobs/phase';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { readPage } from '../store/list-store';
import { readProgress } from '../store/progress-store';
import { atOneRevision, type FoundJob, type QueueCounts, readClasses } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { toJob, withProgress } from './job-view';

export type ListInput = z.output<typeof ListJobsInputSchema> & {
  /** Restricts the list to the job classes for which this returns true. */
  readonly isOfClass?: (record: QueueRecord) => boolean;
  /** Hides the jobs that the caller may not read. */
  readonly isVisible?: (job: Job) => boolean;
};

type ListDeps = {
  readonly etcd: JobsEtcd;
  readonly counts: (signal: AbortSignal) => Promise<readonly QueueCounts[]>;
};

/** The order of phases in a list without a phase filter. */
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

/** The approximate number of records that one call scans without a match. The client then continues with the cursor. */
const MAX_SCANNED_RECORDS = 2_000;
/** The minimum cost of a read, in records. Smaller reads are no cheaper. */
const MIN_READ_COST = 100;

type Page = z.output<typeof ListJobsOutputSchema>;
/**
 * A list position. `after` is a position within the phase, as `readPage` takes it. `revision` is the etcd revision that
 * the list shows.
 */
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
  if (!input.cursor)
    return atOneRevision(async () => {
      const now = await confirmedRead(etcd, () =>
        etcd.range({ prefix: keys.jobs.queues, limit: 1, keysOnly: true }, { signal }),
      );
      return listAt(deps, { input, cursor: { phase: '', after: '', revision: now.revision } }, signal);
    });
  return listAt(deps, { input, cursor: parseCursor(input.cursor) }, signal).catch((cause: unknown) => {
    if (!isEtcdFailure(cause, 'compacted', 'future-revision')) throw cause;
    throw new AppError('CURSOR_EXPIRED', {
      message: 'the cursor has expired, because etcd has compacted the revision at which the job listing started',
      cause,
    });
  });
};

const listAt = async (
  { etcd: latest, counts }: ListDeps,
  { input, cursor }: { input: ListInput; cursor: Cursor },
  signal: AbortSignal,
): Promise<Page> => {
  const { phase: cursorPhase, after: cursorAfter, revision } = cursor;
  const etcd: JobsEtcd = { ...latest, range: (options, call) => latest.range({ ...options, revision }, call) };
  const order = input.phase === undefined ? LIST_ORDER : [input.phase];
  const allClasses = await readClasses(etcd, signal);
  const classes = allClasses.filter(
    ({ record }) => classMatchesFilters(input, record) && input.isOfClass?.(record) !== false,
  );
  const queueIds = classes.map(({ queueId }) => queueId);
  /**
   * Returns true if the counters show that the requested classes have no jobs in a large phase, so the phase can be
   * skipped. All classes share one key range, and so do retrying and scheduled jobs.
   */
  const canSkipPhase = async (phase: JobPhase): Promise<boolean> => {
    const all = await counts(signal);
    const sharedPhases = phase === 'retrying' || phase === 'scheduled' ? (['retrying', 'scheduled'] as const) : [phase];
    const jobsInRange = all.reduce(
      (sum, queue) => sum + sharedPhases.reduce((subtotal, sharedPhase) => subtotal + queue.counts[sharedPhase], 0),
      0,
    );
    // The counts are current, so they describe the list's revision only if they have not changed since.
    return (
      jobsInRange > MIN_READ_COST &&
      all.every(
        (queue) =>
          (queue.counts[phase] === 0 && queue.changedAtRevision <= revision) || !queueIds.includes(queue.queueId),
      )
    );
  };
  const jobs: Job[] = [];
  let scanned = 0;
  const from = Math.max(0, order.indexOf(cursorPhase as JobPhase));
  for (const [phaseOffset, phase] of order.slice(from).entries()) {
    for (let after: string | null = phase === cursorPhase ? cursorAfter : ''; after !== null;) {
      const limit = input.limit - jobs.length;
      const page = await readPage(etcd, { phase, queueIds, limit, after: after || null }, signal);
      scanned += readCost(input, limit);
      const matching = (await toJobs(etcd, { phase, found: page.jobs }, signal)).filter((job) =>
        matchesFilters(input, job),
      );
      jobs.push(...filterBySearch(matching, input.search, getSearchTexts));
      after = page.next === null || (matching.length === 0 && (await canSkipPhase(phase))) ? null : page.next;
      if (after !== null && (jobs.length > 0 || scanned >= MAX_SCANNED_RECORDS))
        return { jobs, nextCursor: formatCursor({ phase, after, revision }) };
    }
    const nextPhase = order[from + phaseOffset + 1];
    if (jobs.length >= input.limit && nextPhase !== undefined)
      return { jobs, nextCursor: formatCursor({ phase: nextPhase, after: '', revision }) };
  }
  return { jobs, nextCursor: null };
};

const readCost = ({ search }: ListInput, limit: number): number => (search ? Math.max(limit, MIN_READ_COST) : limit);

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

/** Returns the searchable texts of a job. The payload is redacted, so a secret cannot be guessed by searching. */
const getSearchTexts = (job: Job) => [
  job.id,
  job.kind,
  job.queue,
  job.uniqueKey,
  job.createdBy,
  job.error?.message,
  JSON.stringify(job.payload),
];

const matchesFilters = ({ queue, kind, isVisible }: ListInput, job: Job): boolean =>
  (queue === undefined || job.queue === queue) &&
  (kind === undefined || job.kind === kind) &&
  isVisible?.(job) !== false;

/** Returns true if jobs of this class can match the filters. */
const classMatchesFilters = ({ queue, kind }: ListInput, { name, kind: classKind }: QueueRecord): boolean =>
  (queue === undefined || name === queue) && (kind === undefined || classKind === undefined || classKind === kind);

/** Formats a cursor as `<phase>:<after>!<revision>`. */
const formatCursor = ({ phase, after, revision }: Cursor): string => `${phase}:${after}!${revision}`;

const parseCursor = (cursor: string): Cursor => {
  const [, phase, after = '', revision = ''] = /^([a-z]*):([^!]*)!([1-9]\d{0,17})$/.exec(cursor) ?? [];
  if (phase === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'the cursor is not valid',
      hint: 'Pass the nextCursor value from the previous page unchanged.',
    });
  return { phase, after, revision: BigInt(revision) };
};
