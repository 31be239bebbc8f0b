// Transfers etcd leadership to another voter before this replica stops.

import type { EtcdClient } from '@quorate/etcd/api';
import type { Logger } from '@quorate/kit/logger';

/** A voter that could become the leader. A lower `leadershipRank` is preferred (see `leadershipRank` in core). */
export type Successor = {
  readonly id: string;
  readonly name: string;
  readonly appliedIndex: bigint;
  readonly leadershipRank?: number;
};

/** etcd needs only a few milliseconds for a transfer. A longer wait means that the successor is not responding. */
const TRANSFER_TIMEOUT_MS = 2_000;

/**
 * If this member is the leader, transfers leadership to the most preferred voter, or among equals to the one with the
 * highest applied index. This avoids an election, which would block writes for about a second. Never throws.
 */
export const transferLeadershipBeforeStop = async (
  deps: { readonly etcd: Pick<EtcdClient, 'status' | 'moveLeader'>; readonly logger: Logger },
  successors: readonly Successor[],
): Promise<void> => {
  const status = await deps.etcd.status({ timeoutMs: 500 }).catch(() => null);
  if (status === null || status.leaderId !== status.memberId) return;
  const [best] = [...successors].sort(
    (a, b) => (a.leadershipRank ?? 0) - (b.leadershipRank ?? 0) || (a.appliedIndex > b.appliedIndex ? -1 : 1),
  );
  if (!best) return;
  await deps.etcd.moveLeader(BigInt(`0x${best.id}`), { timeoutMs: TRANSFER_TIMEOUT_MS }).then(
    () => deps.logger.info({ to: best.name }, 'leadership transferred'),
    (error: unknown) => deps.logger.warn({ to: best.name, err: error }, 'failed to transfer leadership'),
  );
};
