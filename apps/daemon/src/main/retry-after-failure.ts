/**
 * Decides what `quorated serve` does after a run of the replica has failed. The process exits only if `exitReasons`
 * requires it. Otherwise the daemon logs the failure and starts a new run, either after an increasing delay or as soon
 * as the cause has changed. While it waits, a replica that is no longer part of the cluster requests a rejoin.
 */

import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { classifyFailure, type ExitReason, exitReasons } from '@quorate/core/exit-reasons/exit-reasons';
import type { RejoinReason } from '@quorate/core/join/rejoin';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import { createAdminSocket } from '../api/admin-socket';
import { readEtcdDataStamp } from './etcd-data-stamp';
import {
  createRejoinClient,
  hasResumableJoin,
  type RejoinOptions,
  scheduleRejoin,
  tryReadIdentity,
} from './rejoin-client';
import type { RunOptions } from './run-options';

/**
 * What to do after a failed run: start the next run (`again`), exit the process with an error (`end`), or shut down
 * because the daemon was stopped while it waited (`stopped`).
 */
export type RetryDecision = 'again' | 'end' | 'stopped';

type FailedRun = RejoinOptions & {
  readonly failure: AppError;
  /** True if the failed run was the first run of this process. */
  readonly isFirstRun: boolean;
  readonly stop: AbortSignal;
  /** Called before the wait begins. */
  readonly onWait?: () => void;
};

const RETRY_BACKOFF = { baseMs: 2_000, maxMs: 30_000 };
const POLL_INTERVAL_MS = 1_000;
const REJOIN_INTERVAL_MS = 5_000;
/**
 * How long a replica with missing data waits before it requests a rejoin. A volume that is mounted late appears within
 * this time, but a replaced disk does not.
 */
const MISSING_DATA_GRACE_MS = 10 * 60_000;

/** The exit reasons that allow a rejoin request, each with the reason that is sent to the cluster. */
const REJOIN_REASONS: { readonly [Name in ExitReason]?: RejoinReason } = {
  removed: 'removed',
  'left-behind': 'fenced',
  'data-corrupt': 'corrupt',
  'data-missing': 'corrupt',
};

/**
 * Creates the function that waits after a failed run and resolves to the next action. Create it once per process,
 * because the delay increases while consecutive runs fail for the same reason.
 */
export const createRetryHandler = (): ((failedRun: FailedRun) => Promise<RetryDecision>) => {
  const backoff = createBackoff(RETRY_BACKOFF);
  let lastFailure: Failure | null = null;
  return async (failedRun) => {
    const { config, paths, logger, failure, stop } = failedRun;
    const hasServed = (await tryReadIdentity(paths.dataDir))?.hasServed ?? false;
    const exitReason = classifyFailure({
      code: failure.code,
      reason: failure.data.reason,
      hasServed,
      isFirstRun: failedRun.isFirstRun,
    });
    if (
      exitReasons[exitReason].ends === 'process' ||
      (exitReason === 'removed' && config.membership.rejoin === 'never')
    )
      return 'end';
    if (lastFailure?.exitReason !== exitReason) {
      const graceMs = exitReason === 'data-missing' ? MISSING_DATA_GRACE_MS : 0;
      lastFailure = { exitReason, nextRequestAtMs: systemClock.monotonic() + graceMs };
      backoff.reset();
    }
    const delayMs = backoff.next();
    const logFields = {
      exitReason,
      code: failure.code,
      chain: errorChain(failure),
      hint: failure.hint,
      data: failure.data,
      recovery: exitReasons[exitReason].recovery,
      retryInMs: delayMs,
    };
    logger.error(logFields, 'failed to run the replica; retrying');
    failedRun.onWait?.();
    const retrySocket = await openRetrySocket(failedRun, failure);
    try {
      return await waitForRetry(failedRun, {
        lastFailure,
        delayMs,
        signal: AbortSignal.any([stop, retrySocket.retryRequested]),
      });
    } finally {
      await retrySocket.close();
    }
  };
};

/** The time of the next rejoin request outlasts a run, because a rejoin that was admitted can fail immediately. */
type Failure = { readonly exitReason: ExitReason; nextRequestAtMs: number };

type WaitOptions = {
  readonly lastFailure: Failure;
  readonly delayMs: number;
  readonly signal: AbortSignal;
};

/** Waits until the next run is due, and sends rejoin requests in the meantime if the exit reason allows them. */
const waitForRetry = async (
  failedRun: FailedRun,
  { lastFailure, delayMs, signal }: WaitOptions,
): Promise<RetryDecision> => {
  const { paths, logger, stop } = failedRun;
  const { exitReason } = lastFailure;
  const readStamp = () => readEtcdDataStamp(paths.etcdDataDir);
  const stampBefore = await readStamp();
  const startedAtMs = systemClock.monotonic();
  const reason = REJOIN_REASONS[exitReason];
  // Corrupt data is retried only after it has changed. Otherwise etcd might accept the data on the next attempt and
  // lose writes that it had acknowledged. Data that was rolled back to an older state is evaluated again, because a
  // cluster that has lost quorum in the meantime may need it.
  const isDue = async (): Promise<boolean> =>
    (await hasResumableJoin(paths.dataDir, reason).catch(() => false)) ||
    (exitReason === 'data-corrupt' && failedRun.failure.data.hasStaleData !== true
      ? (await readStamp()) !== stampBefore
      : exitReason !== 'removed' && systemClock.monotonic() - startedAtMs >= delayMs);
  const rejoinClient =
    reason === undefined ? null : await createRejoinClient(failedRun, failedRun.failure).catch(() => null);
  let hasLoggedPendingApproval = false;
  try {
    while (!signal.aborted) {
      if (rejoinClient !== null && reason !== undefined && systemClock.monotonic() >= lastFailure.nextRequestAtMs) {
        const response = await rejoinClient.requestRejoin(reason, signal);
        lastFailure.nextRequestAtMs = systemClock.monotonic() + REJOIN_INTERVAL_MS;
        if (response?.verdict === 'admitted') {
          await scheduleRejoin(failedRun, response.ticket, reason);
          return 'again';
        }
        if (response?.verdict === 'refused' && exitReason === 'removed') {
          logger.warn({ reason: response.reason }, "the cluster denied this host's rejoin request");
          return 'end';
        }
        if (response?.verdict === 'waiting' && !hasLoggedPendingApproval) {
          hasLoggedPendingApproval = true;
          const approve = `quorate cluster member rejoin --approve ${failedRun.config.etcd.name}`;
          logger.warn({ approve }, 'waiting for an administrator to approve the rejoin request on another replica');
        }
      }
      if (await isDue()) return 'again';
      await systemClock.sleep(Math.min(POLL_INTERVAL_MS, delayMs), signal).catch(() => undefined);
    }
    return stop.aborted ? 'stopped' : 'again';
  } catch (error) {
    if (stop.aborted) return 'stopped';
    logger.warn({ chain: errorChain(error) }, 'failed to send the rejoin request');
    return 'again';
  } finally {
    rejoinClient?.close();
  }
};

/**
 * The admin socket between two runs. Local commands use it to see why the replica is waiting, and to retry immediately.
 */
type RetrySocket = {
  /** Aborts when a local command requests an immediate retry. */
  readonly retryRequested: AbortSignal;
  readonly close: () => Promise<void>;
};

/**
 * Opens the admin socket for the time between two runs. A failure to listen is only logged, because the same problem
 * may be the reason why the replica is waiting.
 */
const openRetrySocket = async (
  { config, paths, logger }: Pick<RunOptions, 'config' | 'paths' | 'logger'>,
  failure: AppError,
): Promise<RetrySocket> => {
  const { code, message, hint } = failure;
  const retryNow = new AbortController();
  const state = () => ({
    pid: process.pid,
    stage: 'waiting' as const,
    memberName: config.etcd.name,
    dataDir: paths.dataDir,
    log: [],
    error: { code, message, hint },
  });
  const obstacle = new AppError('STARTING', {
    message: `this replica failed to start and is retrying automatically: ${message}`,
    hint,
  });
  const local = { state, restart: () => retryNow.abort() };
  const socket = await createAdminSocket({
    services: () => null,
    local,
    unavailableError: obstacle,
    logger: logger.child({ component: 'admin-socket' }),
  });
  await socket
    .listen(paths.adminSocket)
    .catch((error: unknown) => logger.debug({ err: error }, 'failed to open the admin socket while waiting to retry'));
  return { retryRequested: retryNow.signal, close: () => socket.close() };
};
