/**
 * Runs jobs of custom kinds in your own program. The worker registers, claims jobs, renews its lease and reports each
 * job's outcome.
 *
 * If no replica responds for longer than the lease, the handlers are aborted, but finished results are still reported.
 * If the lease is lost, the worker registers again. When the worker is stopped, it releases its jobs.
 */
import type { ClaimedJob } from '@quorate/core/api/workers';
import { toClientError } from './client-error';
import { type ClientPorts, platformPorts } from './ports';
import type { WorkerApi, WorkerHandler } from './worker-api';
import { ABORT_REASONS, runAttempt } from './worker-attempt';

export type RunWorkerOptions = {
  /** The client that `createQuorateClient` returns. */
  readonly client: { readonly api: WorkerApi };
  /** The display name of the worker, such as a host or application name. */
  readonly name: string;
  readonly kinds: Readonly<Record<string, WorkerHandler>>;
  /** Claim jobs only from these queues. */
  readonly queues?: readonly string[];
  /** The maximum number of concurrent jobs. Default: 1. */
  readonly concurrency?: number;
  /** Seconds without a heartbeat after which the jobs are reassigned. Default: 30. */
  readonly leaseSeconds?: number;
  /**
   * How long handlers may keep running after the worker is stopped. After that, their jobs are released anyway.
   * Default: 5,000.
   */
  readonly graceMs?: number;
  /** Stops the worker. */
  readonly signal: AbortSignal;
  /** Called for every error, whether or not the worker retries. */
  readonly onError?: (error: unknown) => void;
  readonly ports?: Pick<ClientPorts, 'now' | 'sleep'>;
};

/** The long-poll duration of a claim. It is shorter than the response timeouts of proxies and of the client. */
const WAIT_SECONDS = 20;
const MAX_JOBS_PER_CLAIM = 100;
const RETRY_DELAY_MS = 1_000;
const HEARTBEATS_PER_LEASE = 3;

/**
 * Runs the worker until the signal aborts, and resolves after its jobs are released. Errors are retried.
 *
 * @throws The client's error if its code is `INVALID_INPUT`, `FORBIDDEN` or `UNAUTHENTICATED`.
 */
export const runWorker = async (options: RunWorkerOptions): Promise<void> => {
  const { signal, onError = () => undefined, ports = platformPorts } = options;
  while (!signal.aborted) {
    try {
      await runRegistration({ ...options, ports, onError });
    } catch (thrown) {
      onError(thrown);
      // A retry cannot fix these errors.
      if (['INVALID_INPUT', 'FORBIDDEN', 'UNAUTHENTICATED'].includes(toClientError(thrown).code) && !signal.aborted)
        throw thrown;
      await ports.sleep(RETRY_DELAY_MS, signal);
    }
  }
};

type ResolvedOptions = RunWorkerOptions & {
  readonly ports: Pick<ClientPorts, 'now' | 'sleep'>;
  readonly onError: (error: unknown) => void;
};
type Running = { readonly controller: AbortController; readonly done: Promise<void> };
type Registration = { readonly id: string; readonly running: Map<string, Running>; readonly lost: AbortController };

/** Registers the worker, and runs jobs until the worker is stopped or loses its lease. */
const runRegistration = async (options: ResolvedOptions): Promise<void> => {
  const { client, name, leaseSeconds = 30, signal } = options;
  const { id } = await client.api.workers.register.mutate({ name, lease: leaseSeconds }, { signal });
  const registration: Registration = { id, running: new Map(), lost: new AbortController() };
  const finished = new AbortController();
  const heartbeats = sendHeartbeats(options, registration, finished.signal);
  try {
    await claimJobs(options, registration);
  } finally {
    await shutDown(options, registration);
    finished.abort();
    await heartbeats;
  }
};

/**
 * Renews the lease. The lease is known to be valid only for its duration from the moment the last acknowledged
 * heartbeat was sent.
 */
const sendHeartbeats = async (
  { client, leaseSeconds = 30, ports, onError }: ResolvedOptions,
  { id, running, lost }: Registration,
  finished: AbortSignal,
): Promise<void> => {
  const leaseMs = leaseSeconds * 1_000;
  let leaseValidUntil = ports.now() + leaseMs;
  while (!finished.aborted && !lost.signal.aborted) {
    await ports.sleep(leaseMs / HEARTBEATS_PER_LEASE, finished);
    if (finished.aborted) return;
    const sentAt = ports.now();
    try {
      const { cancelled } = await client.api.workers.heartbeat.mutate({ id }, { signal: finished });
      leaseValidUntil = sentAt + leaseMs;
      for (const jobId of cancelled) running.get(jobId)?.controller.abort(ABORT_REASONS.cancelled);
    } catch (thrown) {
      if (finished.aborted) return;
      onError(thrown);
      if (toClientError(thrown).code === 'WORKER_UNKNOWN') markLeaseLost({ running, lost });
      else if (ports.now() >= leaseValidUntil)
        for (const { controller } of running.values()) controller.abort(ABORT_REASONS.unreachable);
    }
  }
};

const markLeaseLost = ({ running, lost }: Pick<Registration, 'running' | 'lost'>): void => {
  for (const { controller } of running.values()) controller.abort(ABORT_REASONS.lost);
  lost.abort(ABORT_REASONS.lost);
};

const claimJobs = async (options: ResolvedOptions, registration: Registration): Promise<void> => {
  const { client, kinds, queues, concurrency = 1, signal, ports, onError } = options;
  const { id, running, lost } = registration;
  const finished = AbortSignal.any([signal, lost.signal]);
  while (!finished.aborted) {
    const freeSlots = concurrency - running.size;
    if (freeSlots <= 0) {
      await Promise.race([...[...running.values()].map(({ done }) => done), untilAborted(finished)]);
      continue;
    }
    const request = {
      id,
      kinds: Object.keys(kinds),
      max: Math.min(MAX_JOBS_PER_CLAIM, freeSlots),
      wait: WAIT_SECONDS,
      holding: [...running.keys()],
    };
    try {
      const { jobs } = await client.api.workers.claim.mutate(
        { ...request, ...(queues === undefined ? {} : { queues: [...queues] }) },
        { signal: finished },
      );
      for (const claimed of jobs) startJob(options, registration, claimed);
    } catch (thrown) {
      if (finished.aborted) return;
      onError(thrown);
      const { code } = toClientError(thrown);
      if (code === 'WORKER_UNKNOWN') return markLeaseLost(registration);
      if (code === 'INVALID_INPUT' || code === 'FORBIDDEN') throw thrown;
      await ports.sleep(RETRY_DELAY_MS, finished);
    }
  }
};

const startJob = (
  { client, kinds, ports, onError }: ResolvedOptions,
  { id, running, lost }: Registration,
  claimed: ClaimedJob,
): void => {
  const handler = kinds[claimed.job.kind];
  // A job that is returned a second time is already running.
  if (handler === undefined || running.has(claimed.job.id)) return;
  const controller = new AbortController();
  const deps = { api: client.api, worker: id, handler, ports, onError, lost: lost.signal };
  const done = runAttempt(deps, claimed, controller).finally(() => running.delete(claimed.job.id));
  running.set(claimed.job.id, { controller, done });
};

/** Aborts the handlers, waits for the grace period, and unregisters the worker, which releases any remaining jobs. */
const shutDown = async (
  { client, graceMs = 5_000, ports, onError }: ResolvedOptions,
  { id, running, lost }: Registration,
): Promise<void> => {
  for (const { controller } of running.values()) controller.abort(ABORT_REASONS.stopping);
  const allDone = Promise.all([...running.values()].map(({ done }) => done));
  await Promise.race([allDone, ports.sleep(graceMs, lost.signal)]);
  if (lost.signal.aborted) return;
  await client.api.workers.unregister.mutate({ id }).catch(onError);
  markLeaseLost({ running, lost });
};

const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) return resolve();
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
