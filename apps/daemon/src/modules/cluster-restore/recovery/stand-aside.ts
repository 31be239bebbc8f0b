/**
 * Handles the order to "stand aside", which a replica sends to the other survivors before it recovers the cluster. This
 * replica then stops its etcd, so that the old voters cannot form a majority while the generation changes.
 *
 * Nothing is saved to disk. When the recovered replica starts serving, this replica detects the newer generation and
 * stops. If it is released or the timeout expires, it starts its etcd again.
 */

import { compareLogs, type SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import type { PeerRecovery, RecoveryOrder } from '@quorate/core/cluster-restore/recovery/wire';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

/** How long etcd stays stopped without a release. Rebuilding a few gigabytes takes minutes. */
const STAND_ASIDE_TIMEOUT_MS = 30 * 60_000;

export type StandAsideDeps = {
  readonly clock: Pick<Clock, 'sleep'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly signal: AbortSignal;
  readonly getLocalReport: () => Promise<SurvivorReport>;
  /** Returns why this replica would refuse to stop its etcd, or null if it would agree. */
  readonly findStopBlocker: () => string | null;
  readonly canReadWithQuorum: (signal: AbortSignal) => Promise<boolean>;
  readonly stopEtcd: () => Promise<void>;
  readonly restartSoon: () => void;
};

export type StandAside = {
  /** Returns the replica for which this host has stopped its etcd, or null if there is none. */
  readonly recoveringReplica: () => string | null;
  /** Returns this replica's report, and why it would refuse to stop. */
  readonly view: () => Promise<PeerRecovery>;
  readonly handleOrder: (
    order: RecoveryOrder,
    from: { readonly memberName: string },
    signal: AbortSignal,
  ) => Promise<PeerRecovery>;
};

/** Creates the handler for the `stop-etcd` and `release` orders. It rejects an order with `RECOVERY_REFUSED`. */
export const createStandAside = (deps: StandAsideDeps): StandAside => {
  let recoveringReplica: string | null = null;

  const findRejectionReason = (name: string): string | null =>
    recoveringReplica === null || recoveringReplica === name
      ? deps.findStopBlocker()
      : `the host has already stopped its etcd for a recovery on ${recoveringReplica}`;

  const stopForRecovery = async (
    { report, acceptLoss }: Extract<RecoveryOrder, { order: 'stop-etcd' }>,
    name: string,
    signal: AbortSignal,
  ): Promise<void> => {
    if (recoveringReplica === name) return;
    const rejectionError = (message: string) => new AppError('RECOVERY_REFUSED', { message });
    const reason =
      findRejectionReason(name) ??
      ((await deps.canReadWithQuorum(signal))
        ? 'the cluster has quorum: a majority of voters just confirmed a read'
        : null);
    if (reason !== null) throw rejectionError(reason);
    const local = await deps.getLocalReport();
    if (local.clusterId !== report.clusterId || local.generation !== report.generation)
      throw rejectionError('the recovery request is from a different cluster or cluster generation');
    if (!acceptLoss && compareLogs(local, report) > 0)
      throw rejectionError(
        `its Raft log is newer (index ${local.lastIndex}) than the log on the recovering host (index ${report.lastIndex})`,
      );
    recoveringReplica = name;
    deps.logger.warn({ recoveringReplica: name }, 'stopping etcd because another replica is recovering the cluster');
    await deps.stopEtcd();
    void deps.clock.sleep(STAND_ASIDE_TIMEOUT_MS, deps.signal).then(deps.restartSoon, () => undefined);
  };

  return {
    recoveringReplica: () => recoveringReplica,
    view: async () => ({
      report: await deps.getLocalReport(),
      rejection: recoveringReplica === null ? deps.findStopBlocker() : null,
    }),
    handleOrder: async (order, { memberName }, signal) => {
      if (order.order === 'stop-etcd') await stopForRecovery(order, memberName, signal);
      else if (recoveringReplica === memberName) deps.restartSoon();
      return { report: await deps.getLocalReport(), rejection: null };
    },
  };
};
