/**
 * Runs jobs of your own kinds in your own program: registers a worker, claims jobs, keeps its lease alive and answers how they ended. While nobody answers
 * for longer than the lease, handlers are aborted and what is finished is kept; when the lease was lost the worker registers anew; when it is stopped, it
 * hands back what it has.
 */
import type { ClaimedJob } from '@quorate/core/api/workers';
import { toClientError } from './client-error';
import { type ClientPorts, platformPorts } from './ports';
import type { WorkerApi, WorkerHandler } from './worker-api';
import { ENDED, runClaimed } from './worker-attempt';

export type RunWorkerOptions = {
  /** `createQuorateClient<AppRouter>({ endpoints, credentials }).api` goes in here: `client: { api }`. */
  readonly client: { readonly api: WorkerApi };
  /** What people see: a host or a program. */
  readonly name: string;
  readonly kinds: Readonly<Record<string, WorkerHandler>>;
  /** Only jobs of these queues. */
  readonly queues?: readonly string[];
  /** Jobs at once. Default 1. */
  readonly concurrency?: number;
  /** Seconds without a heartbeat after which the jobs run elsewhere. Default 30. */
  readonly leaseSeconds?: number;
  /** How long handlers may go on after the stop; then their jobs are handed back without them. Default 5,000. */
  readonly graceMs?: number;
  /** Stops the worker. */
  readonly signal: AbortSignal;
  /** Hears of everything that went wrong and is tried again, or given up. */
  readonly onError?: (error: unknown) => void;
  readonly ports?: Pick<ClientPorts, 'now' | 'sleep'>;
};

/** Seconds that a call waits for jobs; less than proxies and the client wait for an answer. */
const WAIT_SECONDS = 20;
const CLAIM_MAX = 100;
const AGAIN_AFTER_MS = 1_000;
const HEARTBEATS = 3;

/** Works until the signal aborts; resolves when everything was handed back. Never rejects for what trying again may help. */
export const runWorker = async (options: RunWorkerOptions): Promise<void> => {
  const { signal, onError = () => undefined, ports = platformPorts } = options;
  while (!signal.aborted) {
    try {
      await live({ ...options, ports, onError });
    } catch (thrown) {
      onError(thrown);
      // Trying again does not make these right.
      if (['INVALID_INPUT', 'FORBIDDEN', 'UNAUTHENTICATED'].includes(toClientError(thrown).code) && !signal.aborted)
        throw thrown;
      await ports.sleep(AGAIN_AFTER_MS, signal);
    }
  }
};

type Live = RunWorkerOptions & {
  readonly ports: Pick<ClientPorts, 'now' | 'sleep'>;
  readonly onError: (error: unknown) => void;
};
type Running = { readonly controller: AbortController; readonly done: Promise<void> };
type State = { readonly id: string; readonly running: Map<string, Running>; readonly lost: AbortController };

/** One registration, from its beginning to its end. */
const live = async (options: Live): Promise<void> => {
  const { client, name, leaseSeconds = 30, signal } = options;
  const { id } = await client.api.workers.register.mutate({ name, lease: leaseSeconds }, { signal });
  const state: State = { id, running: new Map(), lost: new AbortController() };
  const over = new AbortController();
  const beating = beat(options, state, over.signal);
  try {
    await claimUntilOver(options, state);
  } finally {
    await end(options, state);
    over.abort();
    await beating;
  }
};

/** Keeps the lease. Sure of it only for as long as it lasts from the last heartbeat that was sent and answered. */
const beat = async (
  { client, leaseSeconds = 30, ports, onError }: Live,
  { id, running, lost }: State,
  over: AbortSignal,
): Promise<void> => {
  const leaseMs = leaseSeconds * 1_000;
  let sureUntil = ports.now() + leaseMs;
  while (!over.aborted && !lost.signal.aborted) {
    await ports.sleep(leaseMs / HEARTBEATS, over);
    if (over.aborted) return;
    const sentAt = ports.now();
    try {
      const { cancelled } = await client.api.workers.heartbeat.mutate({ id }, { signal: over });
      sureUntil = sentAt + leaseMs;
      for (const jobId of cancelled) running.get(jobId)?.controller.abort(ENDED.cancelled);
    } catch (thrown) {
      if (over.aborted) return;
      onError(thrown);
      if (toClientError(thrown).code === 'WORKER_UNKNOWN') lose({ running, lost });
      else if (ports.now() >= sureUntil) for (const { controller } of running.values()) controller.abort(ENDED.unsure);
    }
  }
};

const lose = ({ running, lost }: Pick<State, 'running' | 'lost'>): void => {
  for (const { controller } of running.values()) controller.abort(ENDED.lost);
  lost.abort(ENDED.lost);
};

const claimUntilOver = async (options: Live, state: State): Promise<void> => {
  const { client, kinds, queues, concurrency = 1, signal, ports, onError } = options;
  const { id, running, lost } = state;
  const over = AbortSignal.any([signal, lost.signal]);
  while (!over.aborted) {
    const free = concurrency - running.size;
    if (free <= 0) {
      await Promise.race([...[...running.values()].map(({ done }) => done), untilAborted(over)]);
      continue;
    }
    const wish = {
      id,
      kinds: Object.keys(kinds),
      max: Math.min(CLAIM_MAX, free),
      wait: WAIT_SECONDS,
      holding: [...running.keys()],
    };
    try {
      const { jobs } = await client.api.workers.claim.mutate(
        { ...wish, ...(queues === undefined ? {} : { queues: [...queues] }) },
        { signal: over },
      );
      for (const claimed of jobs) begin(options, state, claimed);
    } catch (thrown) {
      if (over.aborted) return;
      onError(thrown);
      const { code } = toClientError(thrown);
      if (code === 'WORKER_UNKNOWN') return lose(state);
      if (code === 'INVALID_INPUT' || code === 'FORBIDDEN') throw thrown;
      await ports.sleep(AGAIN_AFTER_MS, over);
    }
  }
};

const begin = ({ client, kinds, ports, onError }: Live, { id, running, lost }: State, claimed: ClaimedJob): void => {
  const handler = kinds[claimed.job.kind];
  // Told twice: it runs already.
  if (handler === undefined || running.has(claimed.job.id)) return;
  const controller = new AbortController();
  const deps = { api: client.api, worker: id, handler, ports, failed: onError, lost: lost.signal };
  const done = runClaimed(deps, claimed, controller).finally(() => running.delete(claimed.job.id));
  running.set(claimed.job.id, { controller, done });
};

/** Tells the handlers, waits for them a little, and ends the registration: what is left is handed back with it. */
const end = async ({ client, graceMs = 5_000, ports, onError }: Live, { id, running, lost }: State): Promise<void> => {
  for (const { controller } of running.values()) controller.abort(ENDED.stopping);
  const all = Promise.all([...running.values()].map(({ done }) => done));
  await Promise.race([all, ports.sleep(graceMs, lost.signal)]);
  if (lost.signal.aborted) return;
  await client.api.workers.unregister.mutate({ id }).catch(onError);
  lose({ running, lost });
};

const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) return resolve();
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
