/** Lets an operation on a repository continue through an outage of its destination. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { createBackoff } from '@quorate/kit/backoff';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { Backend } from './backend';
import type { Repository } from './repository';

/** Receives the error of each failed request, and null when no request is waiting anymore. */
export type OutageListener = (error: AppError | null) => void;

/** This must be shorter than the age at which a lock is stale (`lock.ts`). */
const MAX_OUTAGE_MINUTES = 15;
const BACKOFF = { baseMs: 250, maxMs: 10_000 };
const OUTAGE_CODES: readonly string[] = ['OBJECT_STORE_UNREACHABLE', 'NODE_UNREACHABLE'];

/**
 * Runs `use` with a repository that repeats each read, listing and write for up to 15 minutes while the destination is
 * unreachable. A write can be repeated, because a file's name is the hash of its content. Removals are not repeated, so
 * that the release of a lock does not delay a cancellation.
 *
 * The repository is already open, so a wrong endpoint has failed without these retries.
 *
 * @throws AppError The last error of a longer outage, with `data.isFinal`, and the errors of `use`.
 */
export const withOutageRetries = async <T>(
  repository: Repository,
  onOutage: OutageListener | undefined,
  use: (repository: Repository) => Promise<T>,
): Promise<T> => {
  const { backend, clock } = repository;
  let isFinished = false;
  let waitingCount = 0;
  const isOutage = (error: unknown): error is AppError =>
    !isFinished && isAppError(error) && OUTAGE_CODES.includes(error.code);
  const repeat = async <R>(firstError: AppError, signal: AbortSignal, request: () => Promise<R>): Promise<R> => {
    const backoff = createBackoff(BACKOFF);
    const deadlineMs = clock.monotonic() + MAX_OUTAGE_MINUTES * 60_000;
    let error = firstError;
    while (clock.monotonic() < deadlineMs) {
      signal.throwIfAborted();
      onOutage?.(error);
      const delayMs = Math.max(backoff.next(), getRetryAfterMs(error));
      await clock.sleep(Math.min(delayMs, deadlineMs - clock.monotonic()), signal);
      if (isFinished) throw error;
      try {
        return await request();
      } catch (thrown) {
        if (!isOutage(thrown)) throw thrown;
        error = thrown;
      }
    }
    throw new AppError(error.code, {
      message: `the backup repository was unreachable for ${MAX_OUTAGE_MINUTES} minutes: ${error.message}`,
      hint: error.hint,
      data: { isFinal: true },
    });
  };
  const send = <R>(signal: AbortSignal, request: () => Promise<R>): Promise<R> =>
    request().catch(async (error: unknown) => {
      if (!isOutage(error)) throw error;
      waitingCount += 1;
      const result = await repeat(error, signal, request).finally(() => {
        waitingCount -= 1;
      });
      if (waitingCount === 0 && !isFinished) onOutage?.(null);
      return result;
    });
  const retrying: Backend = {
    ...backend,
    save: (file, content, signal) => send(signal, () => backend.save(file, content, signal)),
    load: (file, signal, range) => send(signal, () => backend.load(file, signal, range)),
    list: (type, signal) => send(signal, () => backend.list(type, signal)),
  };
  try {
    return await use({ ...repository, backend: retrying });
  } finally {
    isFinished = true;
  }
};
