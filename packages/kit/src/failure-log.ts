import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from './clock';
import type { Logger } from './logger';

/** A repeating failure is logged at once, then at most this often. */
const REPEAT_LOG_MS = 60_000;

/** Whether the error, or its cause, is only etcd refusing a request because this replica is still a learner. That is expected during a join. */
export const isLearnerRefusal = (error: unknown): boolean =>
  isAppError(error, 'LEARNER_READ_ONLY') || (error instanceof Error && isLearnerRefusal(error.cause));

export type FailureLog = {
  /** `consecutive` counts this failure. */
  readonly failed: (error: unknown, consecutive: number) => void;
  /** `consecutive` is how many failures came before; 0 is not worth a line. */
  readonly succeeded: (consecutive: number) => void;
  readonly wakeFailed: (error: unknown) => void;
};

/** What a loop says about its failures: the first, then one a minute, then its recovery. A learner's refusals are not logged. */
export const createFailureLog = (logger: Pick<Logger, 'warn' | 'info'>, loop: string, clock: Clock): FailureLog => {
  /** Null while none of the current failures has been logged. */
  let loggedAt: number | null = null;
  return Object.freeze({
    failed: (error: unknown, consecutive: number) => {
      if (isLearnerRefusal(error) || (loggedAt !== null && clock.monotonic() - loggedAt < REPEAT_LOG_MS)) return;
      loggedAt = clock.monotonic();
      logger.warn({ task: loop, consecutive, err: error }, 'background task failed; retrying');
    },
    succeeded: (consecutive: number) => {
      if (loggedAt !== null) logger.info({ task: loop, consecutive }, 'background task recovered');
      loggedAt = null;
    },
    wakeFailed: (error: unknown) =>
      logger.warn({ task: loop, err: error }, 'background task stopped receiving change notifications'),
  });
};
