/**
 * The window of writes that callers of this replica may have waiting. Owns how many wait and how wide the window is. Never: queues anybody; who comes
 * over the window is told at once. Administrators and the admin socket do not pass here: their lane stays open.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { createAdaptiveWindow, outcomeOf, WINDOW_OLD_MS } from '@quorate/core/pressure/adaptive-window';
import type { Clock } from '@quorate/kit/clock';

export type WriteWindow = {
  /**
   * Begins some writes; whoever began them calls `leave`, once, with what they failed of. Throws TOO_MANY_UPDATES when the window is full. A caller
   * with many writes is let in while there is any place, and fills the window for those behind it.
   */
  readonly enter: (writes: number) => { readonly leave: (error: AppError | null) => void };
  /** Writes that wait now. */
  readonly waiting: () => number;
  readonly size: () => number;
};

type WindowDeps = {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly random: () => number;
  /** Hears of every piece of work that ended, and of every refusal. */
  readonly notes: { readonly worked: (tookMs: number) => void; readonly refused: () => void };
};

/** What a cluster that does not keep up fails with. Anything else is an answer, or says nothing about the cluster. */
const BACKOFF_CODES: readonly ErrorCode[] = ['TIMEOUT', 'NO_QUORUM', 'NO_LEADER', 'ETCD_UNAVAILABLE', 'NO_SPACE'];

const RETRY_AFTER_SECONDS = 1;
/** While the window is narrow the cluster is in trouble: those who were refused come back less often. */
const RETRY_AFTER_NARROW_SECONDS = 5;
const NARROW = 50;

export const createWriteWindow = (
  { clock, random, notes }: WindowDeps,
  { max }: { readonly max: number },
): WriteWindow => {
  const window = createAdaptiveWindow({ max, random });
  const underWay = new Map<symbol, { readonly writes: number; readonly startedAtMs: number; isOld: boolean }>();
  let waiting = 0;

  const record = (outcome: 'success' | 'backoff', writes: number): void => {
    const nowMs = clock.monotonic();
    for (let count = 0; count < writes; count += 1) window.record(outcome, nowMs);
  };

  /** What waits for too long counts as backoff while it still waits. The oldest come first. */
  const noteOld = (): void => {
    const nowMs = clock.monotonic();
    for (const work of underWay.values()) {
      if (nowMs - work.startedAtMs <= WINDOW_OLD_MS) return;
      if (!work.isOld) record('backoff', work.writes);
      work.isOld = true;
    }
  };

  return {
    enter: (writes) => {
      noteOld();
      if (waiting >= window.size()) {
        notes.refused();
        throw tooMany(waiting, window.size());
      }
      const mark = Symbol('work');
      const work = { writes, startedAtMs: clock.monotonic(), isOld: false };
      underWay.set(mark, work);
      waiting += writes;
      return {
        leave: (error) => {
          if (!underWay.delete(mark)) return;
          waiting -= writes;
          const tookMs = clock.monotonic() - work.startedAtMs;
          notes.worked(tookMs);
          if (work.isOld || (error !== null && !BACKOFF_CODES.includes(error.code))) return;
          record(outcomeOf({ isDone: error === null, tookMs }), writes);
        },
      };
    },
    waiting: () => waiting,
    size: window.size,
  };
};

const tooMany = (waiting: number, size: number): AppError =>
  new AppError('TOO_MANY_UPDATES', {
    message: `too many pending writes on this replica: ${waiting} waiting, and the current limit is ${size}`,
    hint: 'Retry after the time given in the Retry-After header, or use another replica. The limit increases as writes succeed.',
    data: {
      retryAfterSeconds: size < NARROW ? RETRY_AFTER_NARROW_SECONDS : RETRY_AFTER_SECONDS,
      waiting,
      window: size,
    },
  });
