/**
 * Retries the startup steps that need the cluster, so that a replica does not exit because the cluster is temporarily
 * slow, unreachable or full.
 */

import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isTransient } from '@quorate/etcd/errors';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';

type StartupRetryDeps = {
  /** Aborts the startup. */
  readonly signal: AbortSignal;
  /** Aborts the steps that were deferred to the background. */
  readonly background: AbortSignal;
  readonly logger: Logger;
  readonly report: (line: string) => void;
};

const BACKOFF = { baseMs: 100, maxMs: 5_000 } as const;
const DEFERRED_RETRY_INTERVAL_MS = 5_000;

export type StartupRetry = {
  /**
   * Runs an idempotent step until it succeeds. Throws errors that are not transient, and the signal's reason if the
   * signal aborts. `description` is a verb phrase for the startup log, such as "register this replica".
   */
  readonly retry: <T>(description: string, step: () => Promise<T>) => Promise<T>;
  /**
   * Like `retry`, but if the database is full, resolves to null and retries the step in the background. The replica
   * must finish starting first, because only a serving replica can free up space.
   */
  readonly retryOrDefer: <T>(description: string, step: () => Promise<T>) => Promise<T | null>;
  /** Like `retryOrDefer`, but defers the step after any error, which the background loop then logs. */
  readonly retryOrDeferAlways: (description: string, step: () => Promise<void>) => Promise<void>;
};

/** Creates the retry functions for one start of a replica. */
export const createStartupRetry = ({ signal, background, logger, report }: StartupRetryDeps): StartupRetry => {
  const retry: StartupRetry['retry'] = async (description, step) => {
    const backoff = createBackoff(BACKOFF);
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await step();
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error)) throw error;
        if (attempt === 1) report(waitingStep(`the cluster in order to ${description}: ${errorChain(error)[0]}`));
        await systemClock.sleep(backoff.next(), signal);
      }
    }
  };
  const retryInBackground = (description: string, step: () => Promise<unknown>): void => {
    const done = new AbortController();
    const run = async (): Promise<void> => {
      await step();
      done.abort();
    };
    runLoop({
      name: description,
      everyMs: DEFERRED_RETRY_INTERVAL_MS,
      signal: AbortSignal.any([background, done.signal]),
      logger,
      run,
    });
  };
  return {
    retry,
    retryOrDefer: async (description, step) => {
      try {
        return await retry(description, step);
      } catch (error) {
        if (!isAppError(error, 'NO_SPACE')) throw error;
        report(`cannot ${description} because the database is full; retrying when writes are accepted again`);
        retryInBackground(description, step);
        return null;
      }
    },
    retryOrDeferAlways: (description, step) =>
      retry(description, step).catch((error: unknown) => {
        signal.throwIfAborted();
        report(`cannot ${description}: ${errorChain(error)[0]}; retrying in the background`);
        retryInBackground(description, step);
      }),
  };
};
