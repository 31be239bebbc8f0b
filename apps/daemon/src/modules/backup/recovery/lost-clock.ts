import type { Clock } from '@quorate/kit/clock';

/** For how long this replica itself has seen no quorum. By the monotonic clock, from the start of this run on: a restart begins anew. */
export type LostClock = {
  readonly note: (isLost: boolean) => void;
  /** Null: there is a quorum, as far as this replica can see. */
  readonly forMs: () => number | null;
};

export const createLostClock = (clock: Pick<Clock, 'monotonic'>): LostClock => {
  let since: number | null = null;
  return {
    note: (isLost) => {
      since = isLost ? (since ?? clock.monotonic()) : null;
    },
    forMs: () => (since === null ? null : Math.max(0, Math.round(clock.monotonic() - since))),
  };
};
