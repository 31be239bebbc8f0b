/** What a start asks of the cluster: none of it ends a replica because the cluster is slow, away or full at that moment. */

import { waitingStep } from '@quorate/core/cluster/startup-steps';
import { errorChain, isAppError } from '@quorate/core/errors/app-error';
import { isTransient } from '@quorate/etcd/errors';
import { createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { runLoop } from '@quorate/kit/loop';

type PatienceDeps = {
  /** Ends the start. */
  readonly signal: AbortSignal;
  /** Ends what was put off. */
  readonly background: AbortSignal;
  readonly logger: Logger;
  readonly report: (line: string) => void;
};

const WAIT = { baseMs: 100, maxMs: 5_000 } as const;
const FULL_EVERY_MS = 5_000;

export type Patience = {
  /** Repeats what may be repeated until it is done. Throws what waiting cannot change, and the reason of the signal. */
  readonly until: <T>(what: string, act: () => Promise<T>) => Promise<T>;
  /** The same, but a full database is not waited for: from a replica that serves its space is reclaimed. Null: it is done later, in the background. */
  readonly untilOrLater: <T>(what: string, act: () => Promise<T>) => Promise<T | null>;
};

export const createPatience = ({ signal, background, logger, report }: PatienceDeps): Patience => {
  const until: Patience['until'] = async (what, act) => {
    const backoff = createBackoff(WAIT);
    for (let tries = 1; ; tries += 1) {
      try {
        return await act();
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error)) throw error;
        if (tries === 1) report(waitingStep(`the cluster in order to ${what}: ${errorChain(error)[0]}`));
        await systemClock.sleep(backoff.next(), signal);
      }
    }
  };
  const later = (what: string, act: () => Promise<unknown>): void => {
    const done = new AbortController();
    const run = async (): Promise<void> => {
      await act();
      done.abort();
    };
    runLoop({ name: what, everyMs: FULL_EVERY_MS, signal: AbortSignal.any([background, done.signal]), logger, run });
  };
  return {
    until,
    untilOrLater: async (what, act) => {
      try {
        return await until(what, act);
      } catch (error) {
        if (!isAppError(error, 'NO_SPACE')) throw error;
        report(`cannot ${what} because the database is full; retrying when writes are accepted again`);
        later(what, act);
        return null;
      }
    },
  };
};
