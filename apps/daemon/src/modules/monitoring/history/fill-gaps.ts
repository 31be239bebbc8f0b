/** Copies the steps that this replica lacks from the other replicas. See DESIGN.md. */

import { TIERS } from '@quorate/core/history/grid';
import {
  type HistoryDigest,
  type HistoryRows,
  type HistoryRowsInput,
  MAX_COPIED_STEPS,
  RECENT_MINUTES,
} from '@quorate/core/history/wire';
import { MINUTE_MS } from '@quorate/core/units';
import type { Clock } from '@quorate/kit/clock';
import type { StoreThread } from './store-thread';

export type HistoryPeer = {
  readonly readDigest: () => Promise<HistoryDigest>;
  readonly readRows: (input: HistoryRowsInput) => Promise<HistoryRows>;
};
type FillDeps = {
  readonly store: Pick<StoreThread, 'call'>;
  readonly clock: Pick<Clock, 'now'>;
  /** A replica that has just started also copies the latest minutes, because its own host no longer has them. */
  readonly isStarting: boolean;
};

/** All replicas are still collecting the latest minutes from the hosts. */
const COLLECTING_MINUTES = 2;

/** Fills the gaps. A peer that fails is skipped. Throws if this replica's store fails. */
export const fillGaps = async (deps: FillDeps, peers: readonly HistoryPeer[], signal: AbortSignal) => {
  const { store, clock, isStarting } = deps;
  const skippedMinutes = isStarting ? 0 : COLLECTING_MINUTES;
  const firstRecentMinute = clock.now() / MINUTE_MS - COLLECTING_MINUTES - RECENT_MINUTES;
  const digests = await Promise.all(peers.map((peer) => peer.readDigest().catch(() => null)));
  // Minutes are copied first, because each new minute is also added to the longer steps.
  for (const { stepMinutes } of TIERS) {
    // A longer step is replaced as a whole, so it is copied only when no host can still deliver one of its minutes.
    const settledMinute =
      clock.now() / MINUTE_MS - (stepMinutes === 1 ? skippedMinutes : COLLECTING_MINUTES + RECENT_MINUTES);
    for (const [index, peer] of peers.entries()) {
      const steps = digests[index]?.steps.filter(
        ([tier, start]) => tier === stepMinutes && start + tier <= settledMinute,
      );
      if (steps === undefined || steps.length === 0) continue;
      const gaps = await store.call('findGaps', [{ steps }, clock.now()], signal);
      // After a start, the hosts deliver only some rows of the recent minutes. A count cannot show which are missing.
      const recent = isStarting && stepMinutes === 1 ? steps.filter(([, start]) => start >= firstRecentMinute) : [];
      // Users need the latest steps first.
      const starts = [...new Set([...gaps, ...recent].map(([, start]) => start))].sort((a, b) => b - a);
      for (let after = 0; starts.length > 0;) {
        const page = await peer
          .readRows({ stepMinutes, starts: starts.slice(0, MAX_COPIED_STEPS), after })
          .catch(() => null);
        if (page === null || (page.finishedSteps === 0 && page.after <= after)) break;
        await store.call('write', [stepMinutes, page.rows, clock.now()], signal);
        starts.splice(0, page.finishedSteps);
        after = page.after;
      }
    }
  }
};
