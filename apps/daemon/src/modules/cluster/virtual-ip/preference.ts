/** Decides when a replica leaves the virtual IP to preferred replicas. See "Preferred replicas" in DESIGN.md. */
import type { Clock } from '@quorate/kit/clock';

/** The time that the preferred replicas have to acquire a free virtual IP. */
const ACQUIRE_DELAY_MS = 1_500;
/** The time between handover attempts. It doubles, because each failed attempt interrupts clients. */
const RETRY_MS = { first: 60_000, max: 3_600_000 };

/** @param listPreferredPeers - Returns the eligible replicas that are preferred over this replica. */
export const createPreference = (clock: Pick<Clock, 'monotonic'>, listPreferredPeers: () => readonly string[]) => {
  let freeSinceMs: number | null = null;
  /** The last time that the preferred replicas did not acquire the virtual IP. */
  let failure: { readonly peers: readonly string[]; readonly atMs: number } | null = null;
  let retryMs = RETRY_MS.first;
  return {
    /** Records whether the virtual IP is free, and returns true if this replica may acquire it now. */
    mayAcquire: (isFree: boolean): boolean => {
      const nowMs = clock.monotonic();
      const peers = listPreferredPeers();
      freeSinceMs = isFree ? (freeSinceMs ?? nowMs) : null;
      if (freeSinceMs === null || peers.length === 0) return isFree;
      if (nowMs - freeSinceMs < ACQUIRE_DELAY_MS) return false;
      if (failure === null || nowMs - failure.atMs > 2 * RETRY_MS.max) retryMs = RETRY_MS.first;
      else if (nowMs - failure.atMs >= retryMs) retryMs = Math.min(2 * retryMs, RETRY_MS.max);
      failure = { peers, atMs: nowMs };
      return true;
    },
    /** Returns true if this replica, which holds the virtual IP, should release it for a preferred replica. */
    shouldRelease: (): boolean => {
      freeSinceMs = null;
      const failed = failure !== null && clock.monotonic() - failure.atMs < retryMs ? failure.peers : [];
      return listPreferredPeers().some((peer) => !failed.includes(peer));
    },
  };
};
