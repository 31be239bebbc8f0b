/**
 * Supervises the local etcd child process: starts it, waits until it is ready, restarts it with backoff, and publishes
 * its state for the health checks. The supervisor never changes cluster membership and never gives up silently. It
 * implements only the policy, and the `@quorate/etcd` package controls the process.
 *
 * The states are starting → running ⇄ restarting → stopped. The state is `failed` if the first start fails or if etcd
 * can never run again, because its member was removed or its data is corrupt.
 */

import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import type { EtcdExit, EtcdProcess } from '@quorate/etcd/api';
import { toStartError } from '@quorate/etcd/start-failure';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';

export type SupervisorState =
  | { readonly phase: 'starting' }
  | { readonly phase: 'running'; readonly pid: number; readonly restarts: number }
  | {
      readonly phase: 'restarting';
      readonly restarts: number;
      readonly reason: string;
      /** The suggested fix, or null if the cause is not known well enough to suggest one. */
      readonly remedy: string | null;
      readonly lastLines: readonly string[];
    }
  | { readonly phase: 'stopped'; readonly reason: EtcdStopReason }
  | { readonly phase: 'failed'; readonly error: AppError };

export type SupervisorDeps = {
  /** Spawns etcd. The supervisor calls it again for every restart. */
  readonly spawn: () => Promise<EtcdProcess>;
  /** Resolves when the process serves requests. Rejects if the process exits or never becomes ready. */
  readonly waitReady: (process: EtcdProcess, signal: AbortSignal) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A handle to the supervised etcd process. */
export type EtcdSupervisor = {
  readonly state: Feed<SupervisorState>;
  /** Returns the most recent child process, for access to its log, or null before the first spawn. */
  readonly process: () => EtcdProcess | null;
  /**
   * Resolves when etcd serves for the first time, or rejects with the reason why it cannot start. Waits for as long as
   * the cluster has no quorum.
   */
  readonly ready: (signal: AbortSignal) => Promise<void>;
  /**
   * Stops the current process and immediately spawns a new one. This does not count as a failure. Use it only when etcd
   * is not serving any clients anyway.
   */
  readonly restart: (reason: EtcdStopReason) => void;
  /** Stops etcd permanently. The process is killed after `graceMs`, which by default allows for a clean shutdown. */
  readonly stop: (reason: EtcdStopReason, options?: { readonly graceMs?: number }) => Promise<void>;
};

/** A process that ran for this long is considered healthy, and the restart backoff is reset. */
const HEALTHY_MS = 60_000;

/** Starts etcd and keeps it running until `stop` is called or a permanent failure occurs. */
export const startEtcdSupervisor = (deps: SupervisorDeps): EtcdSupervisor => {
  const state = createFeed<SupervisorState>({ phase: 'starting' });
  const stopping = new AbortController();
  const backoff = createBackoff({ baseMs: 250, maxMs: 30_000 });
  let child: EtcdProcess | null = null;
  let restarts = 0;
  let isRestartRequested = false;

  /** Runs one etcd process until it exits. Returns whether it served, and why it exited or failed to start. */
  const runChild = async (): Promise<{ served: boolean; error: AppError }> => {
    const startedAt = deps.clock.monotonic();
    let served = false;
    try {
      child = await deps.spawn();
      await deps.waitReady(child, stopping.signal);
      served = true;
      state.set({ phase: 'running', pid: child.pid, restarts });
      deps.logger.info({ etcdPid: child.pid, restarts }, 'etcd is running');
      const exit = await child.exited;
      if (deps.clock.monotonic() - startedAt >= HEALTHY_MS) backoff.reset();
      return { served, error: toExitError(exit) };
    } catch (error) {
      await child?.stop({ graceMs: 1_000 });
      return { served, error: toAppError(error) };
    }
  };

  const keepRunning = async (): Promise<void> => {
    for (let isFirstStart = true; ; isFirstStart = false) {
      const previous = child;
      let { served, error } = await runChild();
      while (isRestartRequested && !stopping.signal.aborted) {
        isRestartRequested = false;
        ({ served, error } = await runChild());
      }
      if (stopping.signal.aborted) return;
      // A failed first start does not fix itself, unless the disk is full or read-only. After the first start, etcd is
      // restarted indefinitely with backoff, unless the error is permanent.
      if ((isFirstStart && !served && !isDiskError(error)) || isPermanentFailure(error)) {
        state.set({ phase: 'failed', error });
        return;
      }
      restarts += 1;
      // If no process could be spawned, `child` is still the previous one, and its log is about an earlier failure.
      const lastLines = child === previous ? [] : (child?.lastLines() ?? []);
      state.set({
        phase: 'restarting',
        restarts,
        reason: errorChain(error).join(': '),
        remedy: hasKnownCause(error) ? error.hint : null,
        lastLines,
      });
      deps.logger.error(
        { restarts, chain: errorChain(error), lastLines: lastLines.slice(-5) },
        'etcd exited unexpectedly; restarting',
      );
      await deps.clock.sleep(backoff.next(), stopping.signal).catch(() => undefined);
    }
  };
  const supervisionLoop = keepRunning();

  return {
    state,
    process: () => child,
    ready: async (signal) => {
      for await (const current of state.watch(signal)) {
        if (current.phase === 'running') return;
        if (current.phase === 'failed') throw current.error;
      }
      throw signal.reason;
    },
    restart: (reason) => {
      deps.logger.info({ reason }, 'restarting etcd');
      isRestartRequested = child !== null;
      // The grace period is short because etcd would wait for dead connections, and killing etcd is safe.
      void child?.stop({ graceMs: reason === 'connections-stalled' ? 0 : 1_000 });
    },
    stop: async (reason, options) => {
      if (!stopping.signal.aborted) deps.logger.info({ reason }, 'stopping etcd');
      stopping.abort(new AppError('STOPPING', { message: 'this replica is stopping' }));
      await child?.stop(options);
      await supervisionLoop;
      state.set({ phase: 'stopped', reason });
    },
  };
};

/** Returns whether a retry cannot help, as with corrupt data or a member that was removed from its cluster. */
const isPermanentFailure = (error: AppError): boolean =>
  error.code === 'DATA_DIR_CORRUPT' || error.data.permanent === true;

/**
 * Returns whether the disk is full or read-only. This condition is temporary, and the replica keeps running so that it
 * can report why it does not serve.
 */
const isDiskError = ({ code, data }: AppError): boolean =>
  code === 'DISK_FULL' || code === 'DISK_READ_ONLY' || data.reason === 'disk-full' || data.reason === 'read-only';

const hasKnownCause = ({ code, data }: AppError): boolean =>
  code !== 'INTERNAL' && data.reason !== undefined && data.reason !== 'unknown';

/** Converts the exit of an etcd that had served into an error, with the cause if the last log lines show it. */
const toExitError = (exit: EtcdExit): AppError => {
  const startError = toStartError(exit);
  const causeDetails = hasKnownCause(startError) ? { cause: new Error(startError.message), hint: startError.hint } : {};
  return new AppError('ETCD_UNAVAILABLE', {
    message: describeExit(exit),
    ...causeDetails,
    data: { reason: startError.data.reason, lastLines: exit.lastLines },
  });
};

const describeExit = (exit: EtcdExit): string =>
  exit.signal === null ? `etcd exited with status ${exit.code}` : `etcd was terminated by ${exit.signal}`;
