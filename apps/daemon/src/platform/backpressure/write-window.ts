/**
 * Limits the number of pending API writes on this replica. The limit (the window) grows while writes succeed, and
 * shrinks when the cluster is slow or failing. Requests over the limit are rejected immediately instead of being
 * queued. The mutation middleware exempts administrators and the admin socket.
 */

import { classifyOutcome, createAdaptiveWindow, SLOW_WRITE_MS } from '@quorate/core/backpressure/adaptive-window';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { Clock } from '@quorate/kit/clock';

export type WriteWindow = {
  /**
   * Admits a request that counts as `writes` writes. The caller must call `leave` with the request's error, or null on
   * success. A large request is admitted if any slot is free, and can fill the window for later requests.
   * @throws AppError `TOO_MANY_UPDATES` if the window is full.
   */
  readonly enter: (writes: number) => { readonly leave: (error: AppError | null) => void };
  /** Returns the number of pending writes. */
  readonly waiting: () => number;
  readonly size: () => number;
};

type WindowDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly random: () => number;
  /** Metrics hooks. `onFinished` is called for each finished request, and `onRejected` for each rejected request. */
  readonly notes: { readonly onFinished: (tookMs: number) => void; readonly onRejected: () => void };
};

/** Errors that indicate an overloaded or unavailable cluster. Other errors do not affect the window. */
const BACKOFF_CODES: readonly ErrorCode[] = ['TIMEOUT', 'NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE', 'NO_SPACE'];

const RETRY_AFTER_SECONDS = 1;
/**
 * A window smaller than `NARROW_WINDOW_SIZE` means that the cluster is struggling, so clients should retry less often.
 */
const RETRY_AFTER_NARROW_SECONDS = 5;
const NARROW_WINDOW_SIZE = 50;

/** Creates a write window whose size never exceeds `max`. */
export const createWriteWindow = (
  { clock, random, notes }: WindowDeps,
  { max }: { readonly max: number },
): WriteWindow => {
  const window = createAdaptiveWindow({ max, random });
  const inFlight = new Map<symbol, { readonly writes: number; readonly startedAtMs: number; isOverdue: boolean }>();
  let waiting = 0;

  const record = (outcome: 'success' | 'backoff', writes: number): void => {
    const nowMs = clock.monotonic();
    for (let count = 0; count < writes; count += 1) window.record(outcome, nowMs);
  };

  /** Counts each overdue request as a backoff once, while it is still pending. The map is ordered oldest first. */
  const backOffForOverdue = (): void => {
    const nowMs = clock.monotonic();
    for (const request of inFlight.values()) {
      if (nowMs - request.startedAtMs <= SLOW_WRITE_MS) return;
      if (!request.isOverdue) record('backoff', request.writes);
      request.isOverdue = true;
    }
  };

  return {
    enter: (writes) => {
      backOffForOverdue();
      if (waiting >= window.size()) {
        notes.onRejected();
        throw tooManyWritesError(waiting, window.size());
      }
      const requestId = Symbol('work');
      const request = { writes, startedAtMs: clock.monotonic(), isOverdue: false };
      inFlight.set(requestId, request);
      waiting += writes;
      return {
        leave: (error) => {
          if (!inFlight.delete(requestId)) return;
          waiting -= writes;
          const tookMs = clock.monotonic() - request.startedAtMs;
          notes.onFinished(tookMs);
          if (request.isOverdue || (error !== null && !BACKOFF_CODES.includes(error.code))) return;
          record(classifyOutcome({ isDone: error === null, tookMs }), writes);
        },
      };
    },
    waiting: () => waiting,
    size: window.size,
  };
};

const tooManyWritesError = (waiting: number, size: number): AppError =>
  new AppError('TOO_MANY_UPDATES', {
    message: `too many pending writes on this replica: ${waiting} waiting, and the current limit is ${size}`,
    hint: 'Retry after the time given in the Retry-After header, or use another replica. The limit increases as writes succeed.',
    data: {
      retryAfterSeconds: size < NARROW_WINDOW_SIZE ? RETRY_AFTER_NARROW_SECONDS : RETRY_AFTER_SECONDS,
      waiting,
      window: size,
    },
  });
