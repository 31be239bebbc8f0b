import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../here';

/** Whether this replica serves: what the unauthenticated health routes answer from. */
export type Health = {
  /** The process answers. Always true here; a dead process answers nothing. */
  readonly live: true;
  /** Serves reads and writes: etcd ready, quorum, voter, not stopping. */
  readonly ready: boolean;
  /** Why not; null when ready. */
  readonly reason: string | null;
  readonly isLeader: boolean;
  readonly hasQuorum: boolean;
  /** It holds the address of the cluster; absent: it does not. */
  readonly isActive?: boolean;
};

/** A linearizable read that takes longer than this means that this replica does not serve. */
const READY_CHECK_MS = 1_000;

/** Asks etcd, every time: a leader that was cut off must not go on calling itself one. */
export const checkHealth = async (
  { etcd, isServing, observer, stores }: Pick<Here, 'etcd' | 'isServing' | 'observer' | 'stores'>,
  { isStopping, isActive }: { readonly isStopping: () => boolean; readonly isActive: (signal: AbortSignal) => Promise<boolean> },
  signal: AbortSignal,
): Promise<Health> => {
  const status = await etcd.status({ signal, timeoutMs: READY_CHECK_MS }).catch(() => null);
  const no = (reason: string, part: Partial<Health> = {}): Health => ({ live: true, ready: false, reason, isLeader: false, hasQuorum: false, ...part });
  if (status === null) return no("this replica's etcd does not answer");
  if (status.isLearner && observer.feed.get().servedBy.role !== 'standby')
    return no('this replica is a learner: it still catches up', { hasQuorum: status.leaderId !== 0n });
  if (status.leaderId === 0n) return no('there is no leader');
  const read = await stores.ca.get({ signal: AbortSignal.any([signal, AbortSignal.timeout(READY_CHECK_MS)]) }).then(
    () => null,
    (error: unknown) => (error instanceof AppError ? error.message : 'the cluster does not confirm reads'),
  );
  if (read !== null) return no(read);
  const isLeader = status.leaderId === status.memberId && !isHandingOn(observer.feed.get().members);
  if (!isServing()) return no('this replica is still starting', { hasQuorum: true });
  return isStopping()
    ? no('this replica is stopping', { hasQuorum: true })
    : { live: true, ready: true, reason: null, isLeader, hasQuorum: true, isActive: await isActive(signal) };
};

/** A witness that was elected leads for a moment, and no balancer is to learn of it. */
const isHandingOn = (members: readonly Member[]): boolean =>
  members.some(({ isSelf, leadership }) => isSelf && leadership === 'never') &&
  members.some(({ role, leadership }) => role === 'voter' && leadership !== 'never');
