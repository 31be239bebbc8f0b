/**
 * Serves `POST /v1/jobs/wait`, a long poll for many jobs. All requests on a replica share one tracker, which watches
 * for jobs that finish and remembers which jobs have not. A client can therefore send the same IDs again and again
 * without causing etcd reads.
 */
import { setMaxListeners } from 'node:events';
import type { WaitForJobsInput, WaitForJobsOutput } from '@quorate/core/api/jobs';
import { getJobError } from '@quorate/core/descriptions/job-error';
import { AppError } from '@quorate/core/errors/app-error';
import { getJobProject, type JobOwnership, jobNotFoundError } from '@quorate/core/jobs/job-access';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { findEvicted, jobEvictedError } from '../store/history-store';
import { watchSettledJobs } from '../store/job-watch-store';
import { type FoundJob, findJobs } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { toItemError, toItemRejection } from './item-results';

type WaitDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };
export type WaitCaller = {
  /** Throws if the caller may not read this job. */
  readonly requireRead: (job: JobOwnership) => void;
  /** Aborts when the caller disconnects. */
  readonly signal: AbortSignal;
  /** Aborts when the replica shuts down. */
  readonly closing: AbortSignal;
};
/**
 * Returns as soon as one of the jobs has finished, is quarantined or is rejected, or with empty lists after the wait.
 *
 * @throws AppError `RATE_LIMITED` if too many requests are waiting, `STOPPING`, or an etcd error.
 */
export type WaitForJobs = (input: WaitForJobsInput, caller: WaitCaller) => Promise<WaitForJobsOutput>;

/** A tracker is replaced after this time. This stops unused watches, and bounds the effect of a stalled watch. */
const TRACKER_LIFETIME_MS = 30_000;
const WATCH_RETRY_DELAY_MS = 100;
const MAX_TRACKED_JOBS = 200_000;
const MAX_WAITING_REQUESTS = 1_000;
/** The number of jobs, with their payloads, that one request has in memory at a time. */
const READ_BATCH_SIZE = 60;
/** A response takes no further batch of jobs once its results have this size. */
const MAX_RESPONSE_CHARS = 1024 * 1024;

type Tracker = {
  /** The jobs that callers wait for, by ID. `ownership` is set once a read shows that the job is unfinished. */
  readonly unsettled: Map<string, { ownership: JobOwnership | null }>;
  /** Called with the tracked jobs that have finished, or with null when the tracker ends. */
  readonly listeners: Set<(ids: readonly string[] | null) => void>;
  /** Resolves once the watches cover all later changes. */
  readonly ready: Promise<void>;
  readonly ended: AbortSignal;
  /** Stops tracking jobs that have finished or do not exist, and wakes the requests that wait for them. */
  readonly forget: (ids: readonly string[]) => void;
};

/** Creates the wait function of one replica. Watches run only while the function is in use. */
export const createWaitForJobs = (deps: WaitDeps): WaitForJobs => {
  const { etcd, clock } = deps;
  let current: Tracker | null = null;
  let waitingRequests = 0;

  const sleep = async (ms: number, signal: AbortSignal): Promise<void> => {
    if (waitingRequests >= MAX_WAITING_REQUESTS)
      throw new AppError('RATE_LIMITED', {
        message: `${MAX_WAITING_REQUESTS} requests are already waiting for jobs on this host`,
        hint: 'Retry in a second, and wait for many jobs in each request.',
        data: { retryAfterSeconds: 1 },
      });
    waitingRequests += 1;
    await clock.sleep(ms, signal).catch(() => undefined);
    waitingRequests -= 1;
  };

  return async ({ ids, wait }, caller) => {
    const deadlineMs = clock.monotonic() + wait * 1_000;
    const desired = new Set(ids);
    for (;;) {
      if (caller.closing.aborted) throw new AppError('STOPPING', { message: 'this host is shutting down' });
      caller.signal.throwIfAborted();
      if (current === null || current.ended.aborted) current = startTracker(deps, caller.closing);
      const tracker = current;
      const woken = new AbortController();
      const listener = (settled: readonly string[] | null): void => {
        if (settled === null || settled.some((id) => desired.has(id))) woken.abort();
      };
      tracker.listeners.add(listener);
      try {
        await tracker.ready;
        const output = await collectOutcomes({ etcd, tracker }, desired, caller);
        const remainingMs = deadlineMs - clock.monotonic();
        if (output.jobs.length > 0 || output.rejected.length > 0 || remainingMs <= 0) return output;
        await sleep(remainingMs, AbortSignal.any([woken.signal, caller.signal]));
      } finally {
        tracker.listeners.delete(listener);
      }
    }
  };
};

const startTracker = ({ etcd, clock }: WaitDeps, closing: AbortSignal): Tracker => {
  const unsettled: Tracker['unsettled'] = new Map();
  const listeners: Tracker['listeners'] = new Set();
  const ended = new AbortController();
  setMaxListeners(0, ended.signal);
  const end = (): void => {
    if (ended.signal.aborted) return;
    ended.abort();
    unsettled.clear();
    for (const listener of listeners) listener(null);
  };
  const forget = (ids: readonly string[]): void => {
    const settled = ids.filter((id) => unsettled.delete(id));
    if (settled.length > 0) for (const listener of listeners) listener(settled);
  };
  const endSoon = () => clock.sleep(WATCH_RETRY_DELAY_MS, ended.signal).then(end, end);
  const follow = async (source: AsyncIterable<readonly string[]>): Promise<void> => {
    for await (const ids of source) forget(ids);
  };
  // If a watch fails, the waiting requests start a new tracker, whose first read reports a lasting failure.
  const ready = watchSettledJobs(etcd, ended.signal).then((sources) => {
    for (const source of sources) void follow(source).then(endSoon, endSoon);
  });
  void ready.then(() => clock.sleep(TRACKER_LIFETIME_MS, AbortSignal.any([closing, ended.signal]))).then(end, end);
  return { unsettled, listeners, ready, ended: ended.signal, forget };
};

/** Reads the jobs that the tracker does not know to be unfinished, and returns the outcomes that exist now. */
const collectOutcomes = async (
  { etcd, tracker: { unsettled, forget } }: { readonly etcd: JobsEtcd; readonly tracker: Tracker },
  ids: ReadonlySet<string>,
  { requireRead, signal }: WaitCaller,
): Promise<WaitForJobsOutput> => {
  const output: WaitForJobsOutput = { jobs: [], rejected: [] };
  const mayRead = (job: JobOwnership): boolean => {
    try {
      requireRead(job);
      return true;
    } catch (error) {
      output.rejected.push({ id: job.id, error: toItemError(toItemRejection(error)) });
      return false;
    }
  };
  const unknown: string[] = [];
  for (const id of ids) {
    const ownership = unsettled.get(id)?.ownership ?? null;
    if (ownership === null) unknown.push(id);
    else mayRead(ownership);
  }
  if (unsettled.size + unknown.length > MAX_TRACKED_JOBS)
    throw new AppError('RATE_LIMITED', {
      message: `clients are already waiting for ${unsettled.size} jobs on this host`,
      hint: 'Retry later, or wait for fewer jobs at a time.',
      data: { retryAfterSeconds: 1 },
    });
  let chars = 0;
  for (let start = 0; start < unknown.length && chars < MAX_RESPONSE_CHARS; start += READ_BATCH_SIZE) {
    const batch = unknown.slice(start, start + READ_BATCH_SIZE);
    // A job is tracked before it is read. If the job finishes during the read, the watch removes the entry, so the
    // outdated read changes only an object that is no longer in the map.
    const entries: Tracker['unsettled'] = new Map(batch.map((id) => [id, unsettled.get(id) ?? { ownership: null }]));
    for (const [id, entry] of entries) unsettled.set(id, entry);
    const { jobs, rejected } = await lookUpJobs(etcd, batch, signal);
    output.rejected.push(...rejected);
    for (const job of jobs) {
      const entry = entries.get(job.id);
      if (entry !== undefined && !isJobSettled(job.phase)) entry.ownership = toOwnership(job);
      if (!mayRead(toOwnership(job)) || !isJobSettled(job.phase)) continue;
      const outcome = toOutcome(job);
      output.jobs.push(outcome);
      chars += JSON.stringify(outcome).length;
    }
    forget(batch.filter((id) => entries.get(id)?.ownership === null));
  }
  return output;
};

/** Returns the jobs that exist, and a rejection for every other ID. */
const lookUpJobs = async (etcd: JobsEtcd, ids: readonly string[], signal: AbortSignal) => {
  const validIds = ids.filter((id) => parseJobId(id) !== null);
  const jobs = await findJobs(etcd, validIds, signal);
  const missing = ids.filter((id) => !jobs.some((job) => job.id === id));
  const evicted = await findEvicted(etcd, missing, signal);
  const toError = (id: string) => toItemError(evicted.has(id) ? jobEvictedError(id) : jobNotFoundError(id));
  return { jobs, rejected: missing.map((id) => ({ id, error: toError(id) })) };
};

const toOwnership = ({ id, record }: FoundJob): JobOwnership => ({
  id,
  kind: record.kind,
  project: getJobProject(record),
});

const toOutcome = (job: FoundJob): WaitForJobsOutput['jobs'][number] => ({
  id: job.id,
  kind: job.record.kind,
  phase: job.phase,
  result: job.finishedRecord?.result ?? null,
  error: getJobError(job),
});
