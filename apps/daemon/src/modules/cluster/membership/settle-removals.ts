import type { QuorateEvent, RecordEvent } from '@quorate/core/events/event';
import type { EtcdClient } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { Stored } from '../../../platform/store/records';
import type { RemovalRow, RemovalsStore } from './removals-store';

export type SettleDeps = {
  readonly etcd: Pick<EtcdClient, 'memberList'>;
  readonly removals: Pick<RemovalsStore, 'list' | 'finish' | 'drop'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  /** An event of this replica, now. */
  readonly composeEvent: (event: Parameters<RecordEvent>[0]) => QuorateEvent;
};

/** A removal takes 8 tries of a second at most, and its leader's hand-over before; a row that is older belongs to one that never took place. */
const ABANDONED_AFTER_MS = 60_000;

/** Tells the removals that took place and forgets those that did not. Every voter does; each removal is told once. */
export const settleRemovals = async (deps: SettleDeps, signal: AbortSignal): Promise<void> => {
  const rows = await deps.removals.list({ signal });
  if (rows.length === 0) return;
  // Linearizable, and after the rows: who is missing here is gone for good, since etcd never gives an id twice.
  const members = await deps.etcd.memberList({ signal });
  for (const stored of rows) {
    const { memberId, begunAtMs } = stored.value;
    if (!members.some((member) => member.id.toString(16) === memberId)) await tellRemoval(deps, stored, signal);
    else if (deps.clock.now() - begunAtMs > ABANDONED_AFTER_MS) await deps.removals.drop(stored, { signal });
  }
};

/** Tells one removal, unless another voter did. Resolves to how many certificates ended with the member; null: another voter ended them. */
export const tellRemoval = async (
  deps: Pick<SettleDeps, 'composeEvent' | 'logger'> & { readonly removals: Pick<RemovalsStore, 'finish'> },
  stored: Stored<RemovalRow>,
  signal: AbortSignal,
): Promise<number | null> => {
  const { event } = stored.value;
  const ended = await deps.removals.finish(stored, deps.composeEvent(event), { signal });
  if (ended !== null) deps.logger.info({ ...event, revokedCertificates: ended }, 'event');
  return ended;
};
