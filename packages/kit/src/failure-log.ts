// Logs failures that must not stop the caller: those of optional work, and those of a background loop, with a rate
// limit. `runLoop` creates one failure log for each loop.

import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from './clock';
import type { LogFields, Logger } from './logger';

/** A repeating failure is logged immediately, and then at most once per this interval. */
const REPEAT_LOG_MS = 60_000;

/**
 * Returns true if the error or one of its causes is etcd rejecting a request because this replica is still a learner.
 * That error is expected during a join.
 */
export const isLearnerRejection = (error: unknown): boolean =>
  isAppError(error, 'LEARNER_READ_ONLY') || (error instanceof Error && isLearnerRejection(error.cause));

/**
 * Returns a handler for `catch` that logs a warning and lets the caller continue. Use it for work whose failure is not
 * expected but must not stop the caller or replace its error, such as a cleanup.
 *
 * @param options - More fields for the log. Nothing is logged if `signal` has aborted, because the failure is then expected.
 */
export const warnAndContinue =
  (
    logger: Pick<Logger, 'warn'>,
    message: string,
    { signal, ...fields }: LogFields & { readonly signal?: AbortSignal } = {},
  ) =>
  (err: unknown): undefined => {
    if (!signal?.aborted) logger.warn({ ...fields, err }, message);
  };

export type FailureLog = {
  /** Records a failed iteration. `consecutive` includes this failure. */
  readonly failed: (error: unknown, consecutive: number) => void;
  /** Records a successful iteration after `consecutive` failures. Logs a recovery only if a failure was logged. */
  readonly succeeded: (consecutive: number) => void;
  /** Logs that one of the loop's wake-up sources failed. */
  readonly wakeFailed: (error: unknown) => void;
};

/**
 * Creates a log that reports a loop's first failure, then one failure per minute, and then the recovery. Errors that
 * occur only because this replica is a learner are not logged.
 */
export const createFailureLog = (logger: Pick<Logger, 'warn' | 'info'>, loopName: string, clock: Clock): FailureLog => {
  /** Null while none of the current failures has been logged. */
  let loggedAt: number | null = null;
  return Object.freeze({
    failed: (error: unknown, consecutive: number) => {
      if (isLearnerRejection(error) || (loggedAt !== null && clock.monotonic() - loggedAt < REPEAT_LOG_MS)) return;
      loggedAt = clock.monotonic();
      logger.warn({ task: loopName, consecutive, err: error }, 'background task failed; retrying');
    },
    succeeded: (consecutive: number) => {
      if (loggedAt !== null) logger.info({ task: loopName, consecutive }, 'background task recovered');
      loggedAt = null;
    },
    wakeFailed: (error: unknown) =>
      logger.warn({ task: loopName, err: error }, 'background task stopped receiving change notifications'),
  });
};
