import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import type { EtcdClient, EtcdExit, EtcdProcess, EtcdStatus } from './api';
import { cancelError } from './errors';
import { findCorruption, findMissingWalEntries, mayLackWalEntries } from './find-corruption';
import { corruptDataError, toStartError, toStartTimeoutError } from './start-failure';

const PROBE_TIMEOUT_MS = 1_000;
/** A single member is ready within two seconds. After this delay, the write-ahead log is checked for lost entries. */
const WAL_CHECK_DELAY_MS = 5_000;

export type WaitReadyOptions = {
  readonly process: Pick<EtcdProcess, 'dataDir' | 'exited' | 'lastLines'>;
  readonly client: Pick<EtcdClient, 'status'>;
  readonly signal: AbortSignal;
  /** A member with quorum is ready within two seconds. A learner that receives a snapshot needs about seven seconds. */
  readonly timeoutMs: number;
};

/**
 * Waits until a newly started etcd responds to a status request, and returns that status. A member of a new cluster
 * responds once there is a leader. Being ready does not imply that the member is a voter or is up to date.
 * @throws AppError `ETCD_START_FAILED`, `DATA_DIR_CORRUPT` or another code from `start-failure.ts` as soon as etcd
 *   exits, `ETCD_START_FAILED` on timeout, or the signal's reason.
 */
export const waitReady = async (options: WaitReadyOptions): Promise<EtcdStatus> => {
  const finished = new AbortController();
  const onAbort = () => finished.abort(options.signal.reason);
  if (options.signal.aborted) throw cancelError(options.signal);
  options.signal.addEventListener('abort', onAbort, { once: true });
  const exited = options.process.exited.then(async (exit) => Promise.reject(await explainExit(options, exit)));
  try {
    return await Promise.race([
      exited,
      pollStatus(options, finished.signal),
      rejectOnMissingWalEntries(options, finished.signal),
    ]);
  } finally {
    options.signal.removeEventListener('abort', onAbort);
    finished.abort();
  }
};

/** Determines why etcd exited from its log, and checks the data directory if the log has no known cause. */
const explainExit = async ({ process }: WaitReadyOptions, exit: EtcdExit): Promise<AppError> => {
  const failure = toStartError(exit);
  const corruption =
    failure.data.reason === 'unknown' && exit.signal === null ? await findCorruption(process.dataDir) : null;
  return corruption === null ? failure : corruptDataError(corruption, exit.lastLines);
};

/**
 * Rejects if etcd is waiting for lost log entries, and otherwise never settles. It checks at most twice, so that a
 * member that is only waiting for a quorum is not checked repeatedly.
 */
const rejectOnMissingWalEntries = async ({ process }: WaitReadyOptions, signal: AbortSignal): Promise<never> => {
  const checkAfterDelay = <T>(check: (etcdDir: string) => Promise<T>): Promise<T | null> =>
    systemClock
      .sleep(WAL_CHECK_DELAY_MS, signal)
      .then(() => check(process.dataDir))
      .catch(() => null);
  const problem = (await checkAfterDelay(mayLackWalEntries)) ? await checkAfterDelay(findMissingWalEntries) : null;
  if (problem !== null) throw corruptDataError(problem, process.lastLines());
  return new Promise(() => undefined);
};

const pollStatus = async (options: WaitReadyOptions, signal: AbortSignal): Promise<EtcdStatus> => {
  const deadline = systemClock.monotonic() + options.timeoutMs;
  const backoff = createBackoff({ baseMs: 25, maxMs: 100 });
  for (;;) {
    try {
      return await options.client.status({ signal, timeoutMs: PROBE_TIMEOUT_MS });
    } catch (error) {
      if (signal.aborted) throw cancelError(signal);
      if (systemClock.monotonic() >= deadline)
        throw toStartTimeoutError(options.timeoutMs, options.process.lastLines());
      if (!isAppError(error, 'ETCD_UNAVAILABLE') && !isAppError(error, 'TIMEOUT')) throw error;
    }
    await systemClock.sleep(backoff.next(), signal);
  }
};
