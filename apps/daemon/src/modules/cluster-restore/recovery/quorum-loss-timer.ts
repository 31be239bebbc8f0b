import type { Clock } from '@quorate/kit/clock';

/**
 * Measures how long this replica has been without quorum, which determines when a quorum recovery is allowed. The timer
 * uses the monotonic clock and resets when the replica restarts.
 */
export type QuorumLossTimer = {
  readonly note: (isLost: boolean) => void;
  /** Returns the milliseconds since the quorum was lost, or null if this replica sees a quorum. */
  readonly elapsedMs: () => number | null;
};

/** Creates a timer that runs from the first `note(true)` until the next `note(false)`. */
export const createQuorumLossTimer = (clock: Pick<Clock, 'monotonic'>): QuorumLossTimer => {
  let lostSinceMs: number | null = null;
  return {
    note: (isLost) => {
      lostSinceMs = isLost ? (lostSinceMs ?? clock.monotonic()) : null;
    },
    elapsedMs: () => (lostSinceMs === null ? null : Math.max(0, Math.round(clock.monotonic() - lostSinceMs))),
  };
};
