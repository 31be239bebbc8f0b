import type { Member } from '@quorate/core/cluster/member';
import { isAppError } from '@quorate/core/errors/app-error';
import type { EtcdStatus } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import type { Here } from '../../../platform/context';
import type { ClusterStores } from '../stores';

/** Whether this replica serves: what the unauthenticated health routes answer from. */
export type Health = {
  /** The process answers. Always true here; a dead process answers nothing. */
  readonly live: true;
  /** Serves reads and writes: etcd ready, quorum, voter, not stopping. */
  readonly ready: boolean;
  /** Why not. When ready: that etcd responded slowly, or null. */
  readonly reason: string | null;
  readonly isLeader: boolean;
  readonly hasQuorum: boolean;
  /** It holds the address of the cluster; absent: it does not. */
  readonly isActive?: boolean;
};

/** A check that takes longer than this is reported as slow. */
const SLOW_MS = 1_000;
/** A linearizable read that takes longer than this means that this replica does not serve: a write would time out as well. */
const READY_CHECK_MS = 5_000;
/** While a read is outstanding, etcd is asked this often whether it still has a leader. */
const LEADER_CHECK_MS = 250;
const TOO_SLOW = `etcd on this replica is too slow: it did not confirm a read within ${READY_CHECK_MS / 1_000} s`;
const NO_LEADER = 'the cluster has no leader';

type HealthHere = Pick<Here, 'isServing'> & {
  readonly etcd: Pick<Here['etcd'], 'status'>;
  readonly observer: { readonly feed: { readonly get: () => { readonly members: readonly Member[] } } };
  readonly stores: { readonly ca: Pick<ClusterStores['ca'], 'confirm'> };
};
type Given = { readonly isStopping: () => boolean; readonly isActive: (signal: AbortSignal) => Promise<boolean> };

/** Asks etcd, every time: a leader that was cut off must not go on calling itself one. All is asked at once, since on a busy host each question waits its turn. */
export const checkHealth = async (here: HealthHere, given: Given, signal: AbortSignal): Promise<Health> => {
  const answered = new AbortController();
  try {
    return await ask(here, given, AbortSignal.any([signal, answered.signal]));
  } finally {
    answered.abort();
  }
};

const ask = async (
  { etcd, isServing, observer, stores }: HealthHere,
  { isStopping, isActive }: Given,
  signal: AbortSignal,
): Promise<Health> => {
  const startedAtMs = systemClock.monotonic();
  const askStatus = () =>
    etcd
      .status({ signal, timeoutMs: READY_CHECK_MS })
      .catch((error: unknown) => (isAppError(error, 'TIMEOUT') ? TOO_SLOW : 'etcd on this replica is not responding'));
  const reading = stores.ca.confirm(withTimeout(signal, READY_CHECK_MS)).catch(explainFailedRead);
  const active = isActive(signal).catch(() => false);
  const status = await askStatus();
  const no = (reason: string, part: Partial<Health> = {}): Health => ({
    live: true,
    ready: false,
    reason,
    isLeader: false,
    hasQuorum: false,
    ...part,
  });
  if (typeof status === 'string') return no(status);
  const isStandby = observer.feed.get().members.some(({ isSelf, role }) => isSelf && role === 'standby');
  if (status.isLearner && !isStandby)
    return no('this replica is a learner and is still catching up', { hasQuorum: status.leaderId !== 0n });
  if (status.leaderId === 0n) return no(NO_LEADER);
  const term = await Promise.race([reading, untilLeaderless(askStatus, signal)]);
  if (typeof term === 'string') return no(term);
  // One that was deposed unawares gets its read confirmed too, by its successor: who leads is believed only of the term of that read.
  const now = term === status.raftTerm ? status : await askStatus();
  const isLeader =
    typeof now !== 'string' && now.leaderId === status.memberId && !isHandingOn(observer.feed.get().members);
  if (!isServing()) return no('this replica is still starting', { hasQuorum: true });
  if (isStopping()) return no('this replica is stopping', { hasQuorum: true });
  const tookMs = systemClock.monotonic() - startedAtMs;
  const reason = tookMs > SLOW_MS ? `slow: etcd took ${(tookMs / 1_000).toFixed(1)} s to confirm a read` : null;
  return { live: true, ready: true, reason, isLeader, hasQuorum: true, isActive: await active };
};

const explainFailedRead = (error: unknown): string => {
  if (isAppError(error, 'TIMEOUT')) return TOO_SLOW;
  return isAppError(error) ? error.message : 'the cluster failed to confirm a linearizable read';
};

/** etcd does not fail an outstanding read when it loses its leader, so a lost quorum would otherwise look like a slow read. */
const untilLeaderless = async (askStatus: () => Promise<EtcdStatus | string>, signal: AbortSignal): Promise<string> => {
  for (;;) {
    await systemClock.sleep(LEADER_CHECK_MS, signal);
    const status = await askStatus();
    if (typeof status !== 'string' && status.leaderId === 0n) return NO_LEADER;
  }
};

/** A witness that was elected leads for a moment, and no balancer is to learn of it. */
const isHandingOn = (members: readonly Member[]): boolean =>
  members.some(({ isSelf, leadership }) => isSelf && leadership === 'never') &&
  members.some(({ role, leadership }) => role === 'voter' && leadership !== 'never');
