/** Limits how long work waits for storage that has stopped responding, without limiting work that is only slow. */
import { raceAbort } from './abort';
import type { Clock } from './clock';

type OutageOptions = {
  readonly clock: Pick<Clock, 'sleep'>;
  readonly signal?: AbortSignal | undefined;
  /** Returns the error that describes the current outage, or undefined if there is none. It is called every second. */
  readonly findOutage: () => unknown;
  /** Default: 30. */
  readonly graceSeconds?: number;
};

/**
 * Runs `work`, and aborts it when it has waited for `graceSeconds` of one uninterrupted outage. The caller then does not
 * wait for the cleanup of `work`, which usually needs the storage too.
 *
 * @throws The error that `findOutage` returns, and the errors of `work`.
 */
export const abandonDuringOutage = async <T>(
  { clock, signal, findOutage, graceSeconds = 30 }: OutageOptions,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const abandoned = new AbortController();
  const finished = new AbortController();
  const watch = async (): Promise<void> => {
    let outage: unknown;
    for (let seconds = 0; seconds < graceSeconds; seconds = outage === undefined ? 0 : seconds + 1) {
      await clock.sleep(1_000, finished.signal);
      outage = await findOutage();
    }
    abandoned.abort(outage);
  };
  watch().catch(() => undefined);
  try {
    const workSignal = signal === undefined ? abandoned.signal : AbortSignal.any([signal, abandoned.signal]);
    return await raceAbort(work(workSignal), abandoned.signal);
  } finally {
    finished.abort();
  }
};
