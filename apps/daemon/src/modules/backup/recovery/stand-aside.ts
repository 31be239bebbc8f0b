/**
 * The side of a survivor that another one goes on without: it stops its etcd, so that no majority of the old voters can come together while the other
 * changes generation. Nothing is written down: as soon as the other serves, this replica meets the newer generation and stops; released, or forgotten
 * for too long, it starts its etcd again.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { compareLogs, type SurvivorReport } from '@quorate/core/recovery/survivor-report';
import type { PeerRecovery, RecoveryOrder } from '@quorate/core/recovery/wire';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';

/** A rebuild of some gigabytes takes minutes. */
const FORGOTTEN_MS = 30 * 60_000;

export type StandAsideDeps = {
  readonly clock: Pick<Clock, 'sleep'>;
  readonly logger: Pick<Logger, 'warn'>;
  readonly signal: AbortSignal;
  readonly reportOwn: () => Promise<SurvivorReport>;
  /** Why this replica would not stop now; null: it would. */
  readonly refusal: () => string | null;
  readonly confirmsReads: (signal: AbortSignal) => Promise<boolean>;
  readonly stopEtcd: () => Promise<void>;
  readonly restartSoon: () => void;
};

export type StandAside = {
  /** For whom; null: for nobody. */
  readonly standsFor: () => string | null;
  readonly view: () => Promise<PeerRecovery>;
  readonly obey: (
    order: RecoveryOrder,
    from: { readonly memberName: string },
    signal: AbortSignal,
  ) => Promise<PeerRecovery>;
};

export const createStandAside = (deps: StandAsideDeps): StandAside => {
  let standsFor: string | null = null;

  const refusalFor = (name: string): string | null =>
    standsFor === null || standsFor === name
      ? deps.refusal()
      : `the replica has already stopped its etcd for a recovery on ${standsFor}`;

  const step = async (
    { report, acceptLoss }: Extract<RecoveryOrder, { order: 'stand-aside' }>,
    name: string,
    signal: AbortSignal,
  ): Promise<void> => {
    if (standsFor === name) return;
    const refused = (message: string) => new AppError('RECOVERY_REFUSED', { message });
    const refusal =
      refusalFor(name) ??
      ((await deps.confirmsReads(signal))
        ? 'the cluster has quorum: a majority of voters just confirmed a read'
        : null);
    if (refusal !== null) throw refused(refusal);
    const own = await deps.reportOwn();
    if (own.clusterId !== report.clusterId || own.generation !== report.generation)
      throw refused('the recovery request is from a different cluster or cluster generation');
    if (!acceptLoss && compareLogs(own, report) > 0)
      throw refused(
        `its Raft log is newer (index ${own.lastIndex}) than the log on the recovering replica (index ${report.lastIndex})`,
      );
    standsFor = name;
    deps.logger.warn({ recoveringReplica: name }, 'stopping etcd because another replica is recovering the cluster');
    await deps.stopEtcd();
    void deps.clock.sleep(FORGOTTEN_MS, deps.signal).then(deps.restartSoon, () => undefined);
  };

  return {
    standsFor: () => standsFor,
    view: async () => ({ report: await deps.reportOwn(), refusal: standsFor === null ? deps.refusal() : null }),
    obey: async (order, { memberName }, signal) => {
      if (order.order === 'stand-aside') await step(order, memberName, signal);
      else if (standsFor === memberName) deps.restartSoon();
      return { report: await deps.reportOwn(), refusal: null };
    },
  };
};
