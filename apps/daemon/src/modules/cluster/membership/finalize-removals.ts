// Finalizes member removals that were recorded but not finished, because the removing replica crashed or removed
// itself. Every voter runs this at the start of each membership round.

import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Stored } from '../../../platform/store/records';
import type { RemovalRecord, RemovalsStore } from './removals-store';

export type FinalizeDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList'>;
  readonly removals: Pick<RemovalsStore, 'list' | 'finish' | 'drop'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  /** Completes an event with this replica's identity and the current time. */
  readonly composeEvent: (event: Parameters<RecordEvent>[0]) => QuorateEvent;
};

/**
 * A removal needs at most a leadership transfer and 8 short attempts. If the member still exists after this time, the
 * removal never happened.
 */
const ABANDONED_AFTER_MS = 60_000;

/** Finalizes the removals that happened and discards those that did not. Each removal produces exactly one event. */
export const finalizeRemovals = async (deps: FinalizeDeps, signal: AbortSignal): Promise<void> => {
  const records = await deps.removals.list({ signal });
  if (records.length === 0) return;
  // This read is linearizable and follows the records, so a missing member is really gone. etcd never reuses an ID.
  const members = await deps.etcd.memberList({ signal });
  for (const stored of records) {
    const { memberId, startedAtMs } = stored.value;
    if (!members.some((member) => member.id.toString(16) === memberId)) await finalizeRemoval(deps, stored, signal);
    else if (deps.clock.now() - startedAtMs > ABANDONED_AFTER_MS) await deps.removals.drop(stored, { signal });
  }
};

/**
 * Records the event of a removal and revokes the member's certificates. Returns the number of revoked certificates, or
 * null if another voter finalized the removal first.
 */
export const finalizeRemoval = async (
  deps: Pick<FinalizeDeps, 'composeEvent' | 'logger'> & { readonly removals: Pick<RemovalsStore, 'finish'> },
  stored: Stored<RemovalRecord>,
  signal: AbortSignal,
): Promise<number | null> => {
  const { event } = stored.value;
  const revokedCount = await deps.removals.finish(stored, deps.composeEvent(event), { signal });
  if (revokedCount !== null) deps.logger.info({ ...event, revokedCertificates: revokedCount }, 'event');
  return revokedCount;
};
