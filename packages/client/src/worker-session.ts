/**
 * One registration of a worker, from `register` until the worker stops or loses its lease. Three loops send sync
 * requests:
 *
 * - The claim loop grants the worker's capacity as credit, which stands between its requests. The replica claims new
 *   jobs with that credit when it stores them. The requests also carry the pending reports.
 * - The report loop sends the reports that arise while the claim loop is waiting for jobs or for capacity.
 * - The lease loop renews the lease if no other request has done so recently.
 */
import { toClientError } from './client-error';
import { toReplicaError } from './exchange';
import { onAbort } from './on-abort';
import type { ClientPorts } from './ports';
import { getOverloadDelayMs } from './retry';
import type { SyncInput, WorkerApi, WorkerHandler } from './worker-api';
import { ABORT_REASONS } from './worker-attempt';
import { createHeldJobs, type HeldJobs, type TakenReports } from './worker-reports';
import { createRunner, type Runner } from './worker-runner';

/** The options of `runWorker`, with their defaults applied. */
export type SessionOptions = {
  readonly api: WorkerApi;
  readonly name: string;
  readonly kinds: Readonly<Record<string, WorkerHandler>>;
  readonly queues: readonly string[] | undefined;
  readonly concurrency: number;
  readonly prefetch: number;
  readonly leaseSeconds: number;
  readonly graceMs: number;
  /** Aborts when the worker must stop claiming jobs. */
  readonly draining: AbortSignal;
  /** Aborts when the handlers must stop too. */
  readonly stopping: AbortSignal;
  readonly onError: (error: unknown) => void;
  readonly ports: Pick<ClientPorts, 'now' | 'sleep'>;
};

/** The long-poll duration of a claim. It is shorter than the response timeouts of proxies and of the client. */
const WAIT_SECONDS = 20;
/** The limits of a sync request (`SYNC_LIMITS` in core). They also bound the outcomes that wait to be acknowledged. */
const MAX_JOBS_PER_CLAIM = 500;
export const MAX_HELD_JOBS = 10_000;
const RETRY_DELAY_MS = 1_000;
/** How long a report waits for a claim request to take it. */
const REPORT_DELAY_MS = 10;
/**
 * A response with this many jobs, and fewer than requested, shows that jobs arrive steadily and that the worker keeps
 * up. A request costs as much as dozens of jobs, so the worker waits for `pauseMs` before its next claim. A
 * larger response may have been cut short by the limits of a transaction. Single jobs can come from a caller that waits
 * for each result, so the worker pauses after only every `probeEvery`th of them, to find out whether more arrive.
 */
const STEADY_LOAD = { minJobs: 2, maxJobs: 80, pauseMs: 25, probeEvery: 8 } as const;
const LEASE_CHECK_INTERVAL_MS = 250;
const RENEWALS_PER_LEASE = 3;
/** If the cluster does not answer in this time, the registration expires with its lease. */
const UNREGISTER_TIMEOUT_MS = 5_000;
/** A retry cannot fix these errors. */
export const FATAL_CODES: ReadonlySet<string> = new Set(['INVALID_INPUT', 'FORBIDDEN', 'UNAUTHENTICATED']);
/** One report can cause these errors for a whole request. */
const INVALID_REQUEST_CODES: ReadonlySet<string> = new Set(['INVALID_INPUT', 'INPUT_TOO_DEEP']);

type Session = SessionOptions & {
  readonly id: string;
  readonly held: HeldJobs;
  readonly runner: Runner;
  /** Aborts when the registration no longer exists. */
  readonly ended: AbortController;
  /** Aborts with `stopping` or `ended`. */
  readonly interrupted: AbortSignal;
  readonly wakeups: { readonly claim: Wakeup; readonly report: Wakeup; readonly drain: Wakeup };
  /** The earliest time at which the lease may last have been renewed. It is valid for its duration from then. */
  readonly lease: { renewedAtMs: number };
  /** True while the claim loop pauses before its next request, which takes the pending reports. */
  isPacing: boolean;
  /** The turn of the latest response to a claim. */
  turn: string | undefined;
};

/**
 * Registers the worker, and runs jobs until the worker is stopped or loses its lease.
 *
 * @throws The error of the registration, or the error of a claim if its code is in `FATAL_CODES`.
 */
export const runSession = async (options: SessionOptions): Promise<void> => {
  const { api, name, leaseSeconds, ports } = options;
  const lease = { renewedAtMs: ports.now() };
  const { id } = await api.workers.register.mutate({ name, lease: leaseSeconds }, { signal: options.draining });
  const failed = new AbortController();
  const ended = new AbortController();
  const draining = AbortSignal.any([options.draining, failed.signal]);
  const stopping = AbortSignal.any([options.stopping, failed.signal]);
  const interrupted = AbortSignal.any([stopping, ended.signal]);
  const wakeups = { claim: createWakeup(), report: createWakeup(), drain: createWakeup() };
  const held = createHeldJobs(ports.now, wakeups.report.notify);
  const mayStart = (): boolean => !draining.aborted && hasLease(session);
  const runner = createRunner({ ...options, held, now: ports.now, mayStart, onFree: () => notifyFreed(session) });
  const session: Session = {
    ...options,
    id,
    held,
    runner,
    draining,
    stopping,
    ended,
    interrupted,
    wakeups,
    lease,
    isPacing: false,
    turn: undefined,
  };
  const loops = Promise.all([sendReports(session), keepLease(session)]);
  const unsubscribe = onAbort(stopping, () => runner.abortRunning(ABORT_REASONS.stopping));
  try {
    await claimJobs(session);
  } catch (error) {
    failed.abort();
    throw error;
  } finally {
    await shutDown(session);
    runner.abandonStopped(0);
    unsubscribe();
    await loops;
  }
};

/** Wakes the loops that wait for a handler to finish or for a job to leave the worker. */
const notifyFreed = ({ wakeups }: Session): void => {
  wakeups.claim.notify();
  wakeups.drain.notify();
};

const hasLease = ({ ports, lease, leaseSeconds, ended }: Session): boolean =>
  !ended.signal.aborted && ports.now() < lease.renewedAtMs + leaseSeconds * 1_000;

const endSession = (session: Session): void => {
  session.ended.abort(ABORT_REASONS.lost);
  for (const entry of session.held.byId.values()) session.runner.drop(entry);
  notifyFreed(session);
};

type SyncRequest = { readonly taken: TakenReports; readonly claim?: SyncInput['claim']; readonly signal: AbortSignal };

/**
 * Sends one sync request, applies its response, and returns the number of jobs in it. After a failure, the reports are
 * pending again.
 */
const sync = async (session: Session, { taken, claim, signal }: SyncRequest): Promise<number> => {
  const { id, turn, held, runner, lease } = session;
  const sentAtMs = session.ports.now();
  const response = await session.api.workers.sync
    .mutate({ id, turn, reports: [...taken.values()], ...(claim && { claim }) }, { signal })
    .catch((thrown: unknown) => {
      const error = toClientError(thrown);
      if (INVALID_REQUEST_CODES.has(error.code)) held.isolate(taken, error);
      else held.restore(taken);
      if (error.code === 'WORKER_UNKNOWN') {
        session.onError(thrown);
        endSession(session);
      }
      throw thrown;
    });
  if (claim !== undefined) session.turn = response.turn;
  // A replica that has renewed the lease a moment ago does not renew it again, and reports a shorter lease.
  const renewedAtMs = sentAtMs - (session.leaseSeconds - response.leaseSeconds) * 1_000;
  lease.renewedAtMs = Math.max(lease.renewedAtMs, renewedAtMs);
  held.acknowledge(taken);
  for (const { jobId, error } of response.rejected) {
    const entry = held.byId.get(jobId);
    if (entry !== undefined && taken.has(entry)) runner.drop(entry);
    session.onError(toReplicaError(error));
  }
  if (!session.ended.signal.aborted) runner.accept(response.jobs, response.cancelled);
  notifyFreed(session);
  return response.jobs.length;
};

/** Reports a failed request, and waits for as long as the cluster asked, or for a default delay. */
export const pauseAfter = async (
  { onError, ports }: SessionOptions,
  thrown: unknown,
  signal: AbortSignal,
): Promise<void> => {
  if (signal.aborted) return;
  onError(thrown);
  await ports.sleep(getOverloadDelayMs(toClientError(thrown)) ?? RETRY_DELAY_MS, signal);
};

/** Creates a function that takes the number of jobs in each response, and returns whether the worker should pause. */
const createSteadyLoadDetector = (): ((count: number) => boolean) => {
  let singleJobs = 0;
  return (count) => {
    if (count !== 1) return count >= STEADY_LOAD.minJobs && count <= STEADY_LOAD.maxJobs;
    singleJobs += 1;
    return singleJobs % STEADY_LOAD.probeEvery === 0;
  };
};

const claimJobs = async (session: Session): Promise<void> => {
  const { held, runner, ports, interrupted } = session;
  const finished = AbortSignal.any([session.draining, session.ended.signal]);
  const isSteadyLoad = createSteadyLoadDetector();
  let isResponseLost = false;
  while (!finished.aborted) {
    const max = Math.min(MAX_JOBS_PER_CLAIM, MAX_HELD_JOBS - held.byId.size, runner.capacity());
    let pauseMs = 0;
    if (max <= 0) {
      await session.wakeups.claim.wait(finished);
    } else {
      const taken = held.take('with-claim');
      const claim = { ...describeClaim(session, taken), max, wait: WAIT_SECONDS };
      isResponseLost = false;
      try {
        // A request with reports returns promptly, so a graceful shutdown lets it finish.
        const count = await sync(session, { taken, claim, signal: taken.size === 0 ? finished : interrupted });
        if (isSteadyLoad(count) && count < max) pauseMs = STEADY_LOAD.pauseMs;
      } catch (thrown) {
        isResponseLost = true;
        const { code } = toClientError(thrown);
        const mayPassWithoutReports = taken.size > 0 && INVALID_REQUEST_CODES.has(code);
        if (FATAL_CODES.has(code) && !mayPassWithoutReports) throw thrown;
        await pauseAfter(session, thrown, finished);
      }
    }
    // Handlers that finish immediately get their outcomes into the next request.
    session.isPacing = pauseMs > 0;
    await ports.sleep(pauseMs, finished);
    session.isPacing = false;
  }
  if (isResponseLost && !interrupted.aborted && !runner.isIdle()) await releaseUndelivered(session);
};

const describeClaim = ({ kinds, queues, held }: Session, taken: TakenReports) => {
  const holding: string[] = [];
  for (const [id, entry] of held.byId) if (taken.get(entry)?.outcome === undefined) holding.push(id);
  return { kinds: Object.keys(kinds), ...(queues && { queues: [...queues] }), holding };
};

/**
 * Fetches the jobs of a claim whose response was lost, so that a draining worker releases them. Otherwise they would
 * stay claimed until the worker's last handler has finished.
 */
const releaseUndelivered = async (session: Session): Promise<void> => {
  const { interrupted: signal } = session;
  const taken: TakenReports = new Map();
  const claim = { ...describeClaim(session, taken), max: 1, wait: 0 };
  await sync(session, { taken, claim, signal }).catch((thrown) => signal.aborted || session.onError(thrown));
};

const sendReports = async (session: Session): Promise<void> => {
  const { held, ports } = session;
  const { signal } = session.ended;
  while (!signal.aborted) {
    if (!held.hasUnreported()) await session.wakeups.report.wait(signal);
    await ports.sleep(REPORT_DELAY_MS, signal);
    if (session.isPacing) continue;
    const taken = held.take('reports-only');
    if (taken.size > 0) await sync(session, { taken, signal }).catch((thrown) => pauseAfter(session, thrown, signal));
  }
};

/** Checks the lease on a timer that no request can delay, because the handlers must stop when the lease runs out. */
const keepLease = async (session: Session): Promise<void> => {
  const { ports, lease, runner } = session;
  const { signal } = session.ended;
  let isRenewing = false;
  const renew = async (): Promise<void> => {
    isRenewing = true;
    await sync(session, { taken: new Map(), signal }).catch((thrown) => pauseAfter(session, thrown, signal));
    isRenewing = false;
  };
  while (!signal.aborted) {
    if (!hasLease(session)) runner.abortRunning(ABORT_REASONS.unreachable);
    runner.releaseWaiting();
    runner.abandonStopped();
    // The system clock may have been set back.
    lease.renewedAtMs = Math.min(lease.renewedAtMs, ports.now());
    const isDue = ports.now() - lease.renewedAtMs >= (session.leaseSeconds * 1_000) / RENEWALS_PER_LEASE;
    if (isDue && !isRenewing) void renew();
    await ports.sleep(LEASE_CHECK_INTERVAL_MS, signal);
  }
};

/**
 * Waits until all handlers have finished and their outcomes are acknowledged, but for at most the grace period after
 * the worker was stopped or lost its lease. Then unregisters the worker, which releases any remaining jobs.
 */
const shutDown = async (session: Session): Promise<void> => {
  const { api, id, held, runner, ended } = session;
  const untilIdle = async (signal: AbortSignal): Promise<void> => {
    while (!(held.byId.size === 0 && runner.isIdle()) && !signal.aborted) await session.wakeups.drain.wait(signal);
  };
  runner.releaseWaiting();
  await untilIdle(session.interrupted);
  await withTimeout(session, session.graceMs, untilIdle);
  if (ended.signal.aborted) return;
  endSession(session);
  const unregister = (signal: AbortSignal) => api.workers.unregister.mutate({ id }, { signal });
  await withTimeout(session, UNREGISTER_TIMEOUT_MS, unregister).catch(session.onError);
};

const withTimeout = <T>({ ports }: Session, ms: number, work: (signal: AbortSignal) => Promise<T>): Promise<T> => {
  const timeout = new AbortController();
  void ports.sleep(ms, timeout.signal).then(() => timeout.abort());
  return work(timeout.signal).finally(() => timeout.abort());
};

type Wakeup = {
  readonly notify: () => void;
  /** Resolves at the next `notify`, or when the signal aborts. Only one caller may wait at a time. */
  readonly wait: (signal: AbortSignal) => Promise<void>;
};

const createWakeup = (): Wakeup => {
  let wake: (() => void) | null = null;
  return {
    notify: () => wake?.(),
    wait: (signal) =>
      new Promise((resolve) => {
        if (signal.aborted) return resolve();
        const finish = (): void => {
          wake = null;
          signal.removeEventListener('abort', finish);
          resolve();
        };
        wake = finish;
        signal.addEventListener('abort', finish, { once: true });
      }),
  };
};
