/** Follows the result of any query procedure, so that a client does not have to poll it. */
import { createHash } from 'node:crypto';
import type { LiveResult } from '@quorate/core/api/socket';
import type { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { fromTrpcError } from '../../platform/rpc/trpc-error';

export type LiveQuery = {
  /** Calls the procedure with all of its checks. */
  readonly run: () => Promise<unknown>;
  readonly onFailure: (error: AppError) => void;
  /** Calls the listener once, after the next write to etcd. Returns a function that cancels this. */
  readonly onNextWrite: (listener: () => void) => () => void;
  readonly refreshMs: number;
  readonly clock: Pick<Clock, 'monotonic' | 'sleep'>;
  readonly signal: AbortSignal;
};

/** While etcd is written all the time, a query runs at most this much more often than `refreshMs` requires. */
const MAX_SPEEDUP = 5;
/** A slow query, such as one that waits for a host, rests this many times as long as it has run. */
const REST_FACTOR = 10;
/** The client must react to these errors, by renewing its token, waiting or switching to another replica. */
const FINAL_CODES: readonly string[] = ['UNAUTHENTICATED', 'SESSION_EXPIRED', 'RATE_LIMITED', 'STOPPING'];

/**
 * Runs the query after each write to etcd, and at least every `refreshMs`. Yields the first result and each one that
 * differs from the previous one.
 *
 * @throws The signal's reason, or an AppError that concerns the caller instead of the query.
 */
export async function* followQuery(query: LiveQuery): AsyncGenerator<LiveResult, never> {
  const { refreshMs, clock, signal } = query;
  let digest = '';
  for (;;) {
    const written = new AbortController();
    const cancel = query.onNextWrite(() => written.abort('written'));
    try {
      const startedAtMs = clock.monotonic();
      const result = await readResult(query);
      const restMs = Math.max(refreshMs / MAX_SPEEDUP, REST_FACTOR * (clock.monotonic() - startedAtMs));
      const previous = digest;
      digest = createHash('sha256').update(JSON.stringify(result)).digest('base64');
      if (digest !== previous) yield result;
      await clock.sleep(Math.min(restMs, refreshMs), signal);
      if (restMs < refreshMs) await sleepUntilTick(query, written.signal);
    } finally {
      cancel();
    }
  }
}

/** The queries of all pages share their ticks, so that an idle replica wakes once for them. */
const sleepUntilTick = async ({ clock, refreshMs, signal }: LiveQuery, written: AbortSignal): Promise<void> => {
  const delayMs = refreshMs - (clock.monotonic() % refreshMs);
  await clock.sleep(delayMs, AbortSignal.any([signal, written])).catch(() => signal.throwIfAborted());
};

const readResult = async ({ run, onFailure, signal }: LiveQuery): Promise<LiveResult> => {
  try {
    return { data: await run() };
  } catch (thrown) {
    signal.throwIfAborted();
    const error = fromTrpcError(thrown);
    if (FINAL_CODES.includes(error.code)) throw error;
    onFailure(error);
    return { errorCode: error.code };
  }
};
