/**
 * Waits for many jobs with few requests. Each request long-polls `jobs.wait` for up to 1,000 jobs, and the jobs that
 * are still unfinished afterward share the next request with the jobs that were added in the meantime.
 */
import type { WaitForJobsOutput } from '@quorate/core/api/jobs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { type CallDeps, call } from './call';
import { toReplicaError } from './exchange';
import { createMutationRequest } from './idempotency-key';
import type { WaitOptions } from './published';
import { getOverloadDelayMs, isRetryableCode } from './retry';

export type SettledJob = WaitForJobsOutput['jobs'][number];
/**
 * Resolves when the job has finished or is quarantined. Keeps waiting while the cluster is unavailable.
 *
 * @throws AppError `NOT_FOUND`, `JOB_EVICTED`, `FORBIDDEN`, `TIMEOUT`, or `CANCELLED` if the signal aborts.
 */
export type WaitForJob = (id: string, options?: WaitOptions) => Promise<SettledJob>;

const MAX_IDS_PER_REQUEST = 1_000;
/** The number of requests in flight that are not full. The last of them waits briefly, so new jobs can join soon. */
const MAX_PARTIAL_REQUESTS = 4;
const WAIT_SECONDS = { long: 20, short: 0.2 } as const;
const RETRY_DELAY_MS = 1_000;
const MAX_TIMER_MS = 2 ** 31 - 1;
/** `JobIdSchema` in core. One malformed ID would fail the request of many other jobs. */
const JOB_ID = /^[0-9a-z]{8,48}$/;

type Caller = (outcome: SettledJob | AppError) => void;
type Poll = { readonly ids: Set<string>; readonly controller: AbortController };
type Entry = { readonly callers: Set<Caller>; poll: Poll | null };

export const createResultWaiter = (deps: CallDeps): WaitForJob => {
  const entries = new Map<string, Entry>();
  const unsent = new Set<string>();
  let partialRequests = 0;
  let isFlushScheduled = false;

  const settle = (id: string, outcome: SettledJob | AppError): void => {
    for (const caller of entries.get(id)?.callers ?? []) caller(outcome);
  };
  const send = async (ids: readonly string[]): Promise<void> => {
    const poll = { ids: new Set(ids), controller: new AbortController() };
    for (const id of ids) {
      unsent.delete(id);
      (entries.get(id) as Entry).poll = poll;
    }
    const isPartial = ids.length < MAX_IDS_PER_REQUEST;
    if (isPartial) partialRequests += 1;
    const wait = isPartial && partialRequests === MAX_PARTIAL_REQUESTS ? WAIT_SECONDS.short : WAIT_SECONDS.long;
    for (const [id, outcome] of await requestOutcomes(deps, { ids, wait }, poll.controller.signal)) settle(id, outcome);
    for (const id of poll.ids) {
      unsent.add(id);
      (entries.get(id) as Entry).poll = null;
    }
    if (isPartial) partialRequests -= 1;
    scheduleFlush();
  };
  const flush = (): void => {
    isFlushScheduled = false;
    if (unsent.size < MAX_IDS_PER_REQUEST && partialRequests >= MAX_PARTIAL_REQUESTS) return;
    const ids = [...unsent];
    for (let start = 0; start < ids.length; start += MAX_IDS_PER_REQUEST) {
      const batch = ids.slice(start, start + MAX_IDS_PER_REQUEST);
      if (batch.length === MAX_IDS_PER_REQUEST || partialRequests < MAX_PARTIAL_REQUESTS) void send(batch);
    }
  };
  const scheduleFlush = (): void => {
    if (!isFlushScheduled) queueMicrotask(flush);
    isFlushScheduled = true;
  };
  /** Adds a caller, and returns the function that removes the caller. */
  const subscribe = (id: string, caller: Caller): (() => void) => {
    const entry = entries.get(id) ?? { callers: new Set(), poll: null };
    if (entry.callers.size === 0) unsent.add(id);
    entries.set(id, entry);
    entry.callers.add(caller);
    scheduleFlush();
    return () => {
      entry.callers.delete(caller);
      if (entry.callers.size > 0) return;
      entries.delete(id);
      unsent.delete(id);
      entry.poll?.ids.delete(id);
      // A request without callers must not keep the process alive.
      if (entry.poll?.ids.size === 0) entry.poll.controller.abort();
    };
  };

  return (id, { signal, timeoutMs = Number.POSITIVE_INFINITY } = {}) =>
    new Promise((resolve, reject) => {
      if (typeof id !== 'string' || !JOB_ID.test(id)) throw invalidIdError(id);
      if (signal?.aborted) throw abortedError(id, signal);
      const finish: Caller = (outcome) => {
        unsubscribe();
        clearTimeout(timer);
        signal?.removeEventListener('abort', onAbort);
        if (outcome instanceof AppError) reject(outcome);
        else resolve(outcome);
      };
      const onAbort = (): void => finish(abortedError(id, signal));
      const onTimeout = (): void => finish(timeoutError(id, timeoutMs));
      const unsubscribe = subscribe(id, finish);
      const timer = timeoutMs <= MAX_TIMER_MS ? setTimeout(onTimeout, timeoutMs) : undefined;
      signal?.addEventListener('abort', onAbort, { once: true });
    });
};

/** Sends one request and returns outcomes by job ID. After a temporary failure, pauses and returns none. */
const requestOutcomes = async (
  deps: CallDeps,
  input: { readonly ids: readonly string[]; readonly wait: number },
  signal: AbortSignal,
): Promise<readonly (readonly [string, SettledJob | AppError])[]> => {
  try {
    const request = createMutationRequest(deps.ports, { path: 'jobs.wait', input });
    const { jobs, rejected } = (await call(deps, request, { signal, mayRenew: true })) as WaitForJobsOutput;
    return [
      ...jobs.map((job) => [job.id, job] as const),
      ...rejected.map(({ id, error }) => [id, toReplicaError(error)] as const),
    ];
  } catch (thrown) {
    if (signal.aborted) return [];
    const error = toAppError(thrown);
    const delayMs = isRetryableCode(error.code) ? RETRY_DELAY_MS : getOverloadDelayMs(error);
    if (delayMs === null)
      return input.ids.map((id) => [id, error.code === 'NOT_FOUND' ? missingProcedureError(error) : error]);
    await deps.ports.sleep(delayMs, signal);
    return [];
  }
};

const STILL_RUNNING_HINT = 'The job was not canceled. Wait again, or cancel the job.';

const invalidIdError = (id: unknown): AppError =>
  new AppError('INVALID_INPUT', {
    message: `${String(id)} is not a job ID`,
    hint: 'Use the ID that enqueue returned.',
  });

const abortedError = (id: string, signal: AbortSignal | undefined): AppError =>
  new AppError('CANCELLED', {
    message: `the wait for job ${id} was aborted`,
    hint: STILL_RUNNING_HINT,
    cause: signal?.reason,
    data: { id },
  });

const timeoutError = (id: string, timeoutMs: number): AppError =>
  new AppError('TIMEOUT', {
    message: `job ${id} did not finish within ${timeoutMs} ms`,
    hint: STILL_RUNNING_HINT,
    data: { id },
  });

/** `NOT_FOUND` for a whole request refers to the procedure. Callers must not conclude that their job was deleted. */
const missingProcedureError = (cause: AppError): AppError =>
  new AppError('UNSUPPORTED', {
    message: 'the endpoint does not support waiting for job results',
    hint: 'Check that the URL belongs to a Quorate replica, and that no proxy blocks the request.',
    cause,
  });
