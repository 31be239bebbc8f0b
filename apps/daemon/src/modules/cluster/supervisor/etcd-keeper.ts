/**
 * Keeps one etcd child running. Owns: starting, readiness, restarting with back-off, the state that conditions are made from. Never:
 * decides membership, or stops trying in silence. `etcd/process.ts` is the hands; this is the policy.
 *
 * States: starting → running ⇄ restarting → stopped; `failed` when etcd says that it can never run again (it was removed from the
 * cluster, or its data is damaged).
 */
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { EtcdExit, EtcdProcess } from '@quorate/etcd/api';
import { startFailure } from '@quorate/etcd/start-failure';
import { createBackoff } from '@quorate/kit/backoff';
import type { Clock } from '@quorate/kit/clock';
import { createFeed, type Feed } from '@quorate/kit/feed';
import type { Logger } from '@quorate/kit/logger';

export type KeeperState =
  | { readonly phase: 'starting' }
  | { readonly phase: 'running'; readonly pid: number; readonly restarts: number }
  | {
      readonly phase: 'restarting';
      readonly restarts: number;
      readonly reason: string;
      /** Null: the reason is not known well enough to say what helps. */
      readonly remedy: string | null;
      readonly lastLines: readonly string[];
    }
  | { readonly phase: 'stopped' }
  | { readonly phase: 'failed'; readonly error: AppError };

export type KeeperDeps = {
  /** Spawns etcd; called again for every restart. */
  readonly spawn: () => Promise<EtcdProcess>;
  /** Resolves when this child serves; rejects when it exits or never does. */
  readonly waitReady: (process: EtcdProcess, signal: AbortSignal) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type EtcdKeeper = {
  readonly state: Feed<KeeperState>;
  /** Newest child, for its log; null before the first spawn. */
  readonly process: () => EtcdProcess | null;
  /** Resolves when etcd serves for the first time; rejects with why it cannot start. May take as long as there is no quorum. */
  readonly ready: (signal: AbortSignal) => Promise<void>;
  /** Ends the present child and spawns another at once, for a reason that is on the list: no failure. For an etcd that serves nobody anyway. */
  readonly renew: (why: EtcdEnding) => void;
  /** Stops etcd for good, for a reason that is on the list; killed after `graceMs`, by default when etcd can have ended in good order. */
  readonly stop: (why: EtcdEnding, options?: { readonly graceMs?: number }) => Promise<void>;
};

/** A child that ran this long was healthy: its next restart is quick again. */
const HEALTHY_MS = 60_000;

export const startEtcdKeeper = (deps: KeeperDeps): EtcdKeeper => {
  const state = createFeed<KeeperState>({ phase: 'starting' });
  const stopping = new AbortController();
  const backoff = createBackoff({ baseMs: 250, maxMs: 30_000 });
  let child: EtcdProcess | null = null;
  let restarts = 0;
  let isRenewed = false;

  /** Runs one child to its end: why it ended, or why it never served. */
  const runChild = async (): Promise<{ served: boolean; error: AppError }> => {
    const bornAt = deps.clock.monotonic();
    let served = false;
    try {
      child = await deps.spawn();
      await deps.waitReady(child, stopping.signal);
      served = true;
      state.set({ phase: 'running', pid: child.pid, restarts });
      deps.logger.info({ etcdPid: child.pid, restarts }, 'etcd is running');
      const exit = await child.exited;
      if (deps.clock.monotonic() - bornAt >= HEALTHY_MS) backoff.reset();
      return { served, error: endOf(exit) };
    } catch (error) {
      await child?.stop({ graceMs: 1_000 });
      return { served, error: toAppError(error) };
    }
  };

  const keepRunning = async (): Promise<void> => {
    for (let first = true; ; first = false) {
      const previous = child;
      let { served, error } = await runChild();
      while (isRenewed && !stopping.signal.aborted) {
        isRenewed = false;
        ({ served, error } = await runChild());
      }
      if (stopping.signal.aborted) return;
      // What never worked will not work by itself, unless room is all that is missing; what worked once is tried for ever, with growing pauses.
      if ((first && !served && !isAboutDisk(error)) || isHopeless(error)) {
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
        remedy: isKnown(error) ? error.hint : null,
        lastLines,
      });
      deps.logger.error(
        { restarts, chain: errorChain(error), lastLines: lastLines.slice(-5) },
        'etcd exited unexpectedly; restarting',
      );
      await deps.clock.sleep(backoff.next(), stopping.signal).catch(() => undefined);
    }
  };
  const kept = keepRunning();

  return {
    state,
    process: () => child,
    ready: async (signal) => {
      for await (const now of state.watch(signal)) {
        if (now.phase === 'running') return;
        if (now.phase === 'failed') throw now.error;
      }
      throw signal.reason;
    },
    renew: (why) => {
      deps.logger.info({ reason: why }, 'restarting etcd');
      isRenewed = child !== null;
      // It waits for connections that lead nowhere, and is safe against being killed.
      void child?.stop({ graceMs: 1_000 });
    },
    stop: async (why, options) => {
      if (!stopping.signal.aborted) deps.logger.info({ reason: why }, 'stopping etcd');
      stopping.abort(new AppError('STOPPING', { message: 'this replica is stopping' }));
      await child?.stop(options);
      await kept;
      state.set({ phase: 'stopped' });
    },
  };
};

/** Errors after which another try cannot help: damaged data, or a member that was removed from its cluster. */
const isHopeless = (error: AppError): boolean => error.code === 'DATA_DIR_CORRUPT' || error.data.permanent === true;

/** The disk is full, or takes no writes: that passes, and meanwhile this replica can tell why it does not serve. */
const isAboutDisk = ({ code, data }: AppError): boolean =>
  code === 'DISK_FULL' || code === 'DISK_READ_ONLY' || data.reason === 'disk-full' || data.reason === 'read-only';

const isKnown = ({ code, data }: AppError): boolean =>
  code !== 'INTERNAL' && data.reason !== undefined && data.reason !== 'unknown';

/** Why an etcd ended that had served, where its last words tell it. */
const endOf = (exit: EtcdExit): AppError => {
  const why = startFailure(exit);
  const known = isKnown(why) ? { cause: new Error(why.message), hint: why.hint } : {};
  return new AppError('ETCD_UNAVAILABLE', {
    message: describeExit(exit),
    ...known,
    data: { reason: why.data.reason, lastLines: exit.lastLines },
  });
};

const describeExit = (exit: EtcdExit): string =>
  exit.signal === null ? `etcd exited with status ${exit.code}` : `etcd was terminated by ${exit.signal}`;
