import { AppError } from '@quorate/core/errors/app-error';

/** The result of an attempt that must start again with a new read, usually because a comparison has failed. */
export const RETRY = Symbol('retry');

type RetryOptions = {
  readonly signal: AbortSignal | undefined;
  /** The default is 1,000. Of N concurrent writers of one key, the last can need N attempts. */
  readonly maxAttempts?: number;
  /** Creates the error for the case that the last attempt has a conflict too. */
  readonly createError?: () => Error;
};

const DEFAULT_MAX_ATTEMPTS = 1_000;

/**
 * Runs a compare-and-swap update until it has no conflict. The model is `RetryOnConflict` of Kubernetes' client-go. To
 * change a single record, use `modifyRecord`.
 *
 * There is no delay between attempts, because a conflict means that another writer has made progress.
 *
 * @param update - Reads the current state, decides, and commits a transaction that compares what it has read. It returns
 *   `RETRY` after a conflict, so it must be safe to call again. `attempt` starts at 1.
 * @returns The first result of `update` that is not `RETRY`.
 * @throws The errors of `update`, the signal's reason, or AppError `CONFLICT` after `maxAttempts` conflicts.
 */
export const retryOnConflict = async <T>(
  { signal, maxAttempts = DEFAULT_MAX_ATTEMPTS, createError = createConflictError }: RetryOptions,
  update: (attempt: number) => Promise<T | typeof RETRY>,
): Promise<T> => {
  for (let attempt = 1; attempt <= maxAttempts; attempt += 1) {
    const result = await update(attempt);
    if (result !== RETRY) return result;
    signal?.throwIfAborted();
  }
  throw createError();
};

const createConflictError = (): AppError =>
  new AppError('CONFLICT', { message: 'the change was not saved, because other requests keep changing the same data' });
