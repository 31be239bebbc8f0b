// Checks whether this replica can serve requests, for the unauthenticated health endpoints that load balancers poll.

import type { Member } from '@quorate/core/cluster/member';
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import type { EtcdStatus } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import type { ServiceContext } from '../../../platform/context';
import type { CertificateStores } from '../../certificates/stores';

export type Readiness = {
  /** Whether the process is alive. It is always true, because a dead process does not respond. */
  readonly live: true;
  /**
   * Whether the replica serves reads and writes. This requires a ready etcd, quorum, a voter or standby role, no
   * block on credentials, and no shutdown in progress.
   */
  readonly ready: boolean;
  /** The reason why the replica is not ready. If it is ready, a note that etcd was slow, or null. */
  readonly reason: string | null;
  readonly isLeader: boolean;
  readonly hasQuorum: boolean;
  /** Whether this replica holds the virtual IP. An absent value means false. */
  readonly isActive?: boolean;
};

/** A check that takes longer than this is reported as slow. */
const SLOW_MS = 1_000;
/** If a linearizable read takes longer than this, the replica is not ready, because a write would time out as well. */
const READY_CHECK_MS = 5_000;
/** While a read is outstanding, etcd is asked this often whether it still has a leader. */
const LEADER_CHECK_MS = 250;
const TOO_SLOW = `etcd on this host is too slow: it did not confirm a read within ${READY_CHECK_MS / 1_000} s`;
const NO_LEADER = 'the cluster has no leader';

type ReadinessContext = Pick<ServiceContext, 'isServing'> & {
  readonly access: { readonly getBlockReason: () => AppError | null };
  readonly etcd: Pick<ServiceContext['etcd'], 'status'>;
  readonly observer: { readonly feed: { readonly get: () => { readonly members: readonly Member[] } } };
  readonly stores: { readonly ca: Pick<CertificateStores['ca'], 'confirm'> };
};
type ReadinessDeps = {
  readonly isStopping: () => boolean;
  readonly isActive: (signal: AbortSignal) => Promise<boolean>;
};

/**
 * Checks the readiness and leadership of this replica. The result is never cached, because a partitioned leader must
 * stop reporting itself as the leader. The queries run concurrently, because each one may be delayed on a busy host.
 */
export const checkReadiness = async (
  context: ReadinessContext,
  deps: ReadinessDeps,
  signal: AbortSignal,
): Promise<Readiness> => {
  const finished = new AbortController();
  try {
    return await runChecks(context, deps, AbortSignal.any([signal, finished.signal]));
  } finally {
    finished.abort();
  }
};

const runChecks = async (
  { access, etcd, isServing, observer, stores }: ReadinessContext,
  { isStopping, isActive }: ReadinessDeps,
  signal: AbortSignal,
): Promise<Readiness> => {
  const startedAtMs = systemClock.monotonic();
  const getStatus = () =>
    etcd
      .status({ signal, timeoutMs: READY_CHECK_MS })
      .catch((error: unknown) => (isAppError(error, 'TIMEOUT') ? TOO_SLOW : 'etcd on this host is not responding'));
  const confirmedRead = stores.ca.confirm(withTimeout(signal, READY_CHECK_MS)).catch(explainFailedRead);
  const active = isActive(signal).catch(() => false);
  const status = await getStatus();
  const notReady = (reason: string, overrides: Partial<Readiness> = {}): Readiness => ({
    live: true,
    ready: false,
    reason,
    isLeader: false,
    hasQuorum: false,
    ...overrides,
  });
  if (typeof status === 'string') return notReady(status);
  const isStandby = observer.feed.get().members.some(({ isSelf, role }) => isSelf && role === 'standby');
  if (status.isLearner && !isStandby)
    return notReady('this host is a learner and is still catching up', { hasQuorum: status.leaderId !== 0n });
  if (status.leaderId === 0n) return notReady(NO_LEADER);
  const term = await Promise.race([confirmedRead, waitForLeaderLoss(getStatus, signal)]);
  if (typeof term === 'string') return notReady(term);
  // A deposed leader that has not noticed yet also gets its read confirmed, by the new leader. The leader ID is
  // therefore trusted only if it comes from the same term as the read.
  const currentStatus = term === status.raftTerm ? status : await getStatus();
  const isLeader =
    typeof currentStatus !== 'string' &&
    currentStatus.leaderId === status.memberId &&
    !isTransferringLeadership(observer.feed.get().members);
  if (!isServing()) return notReady('this host is still starting', { hasQuorum: true });
  if (isStopping()) return notReady('this host is stopping', { hasQuorum: true });
  const blocked = access.getBlockReason();
  if (blocked !== null) return notReady(`${blocked.message}. ${blocked.hint}`, { hasQuorum: true });
  const tookMs = systemClock.monotonic() - startedAtMs;
  const reason = tookMs > SLOW_MS ? `slow: etcd took ${(tookMs / 1_000).toFixed(1)} s to confirm a read` : null;
  return { live: true, ready: true, reason, isLeader, hasQuorum: true, isActive: await active };
};

const explainFailedRead = (error: unknown): string => {
  if (isAppError(error, 'TIMEOUT')) return TOO_SLOW;
  return isAppError(error) ? error.message : 'the cluster failed to confirm a linearizable read';
};

/**
 * Resolves when etcd has lost its leader. etcd does not fail an outstanding read in that case, so lost quorum would
 * otherwise look like a slow read.
 */
const waitForLeaderLoss = async (
  getStatus: () => Promise<EtcdStatus | string>,
  signal: AbortSignal,
): Promise<string> => {
  for (;;) {
    await systemClock.sleep(LEADER_CHECK_MS, signal);
    const status = await getStatus();
    if (typeof status !== 'string' && status.leaderId === 0n) return NO_LEADER;
  }
};

/**
 * Returns whether this replica is a witness that will immediately transfer leadership. Load balancers must not see such
 * a replica as the leader.
 */
const isTransferringLeadership = (members: readonly Member[]): boolean =>
  members.some(({ isSelf, leadership }) => isSelf && leadership === 'never') &&
  members.some(({ role, leadership }) => role === 'voter' && leadership !== 'never');
