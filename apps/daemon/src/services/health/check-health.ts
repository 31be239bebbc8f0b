import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../here';
import { withTimeout } from '../../kit/abort';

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

type HealthHere = Pick<Here, 'isServing'> & {
  readonly etcd: Pick<Here['etcd'], 'status'>;
  readonly observer: { readonly feed: { readonly get: () => { readonly members: readonly Member[] } } };
  readonly stores: { readonly ca: Pick<Here['stores']['ca'], 'confirm'> };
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

const ask = async ({ etcd, isServing, observer, stores }: HealthHere, { isStopping, isActive }: Given, signal: AbortSignal): Promise<Health> => {
  const askStatus = () => etcd.status({ signal, timeoutMs: READY_CHECK_MS }).catch(() => null);
  const reading = stores.ca
    .confirm(withTimeout(signal, READY_CHECK_MS))
    .catch((error: unknown) => (error instanceof AppError ? error.message : 'the cluster does not confirm reads'));
  const active = isActive(signal).catch(() => false);
  const status = await askStatus();
  const no = (reason: string, part: Partial<Health> = {}): Health => ({ live: true, ready: false, reason, isLeader: false, hasQuorum: false, ...part });
  if (status === null) return no("this replica's etcd does not answer");
  const isStandby = observer.feed.get().members.some(({ isSelf, role }) => isSelf && role === 'standby');
  if (status.isLearner && !isStandby) return no('this replica is a learner: it still catches up', { hasQuorum: status.leaderId !== 0n });
  if (status.leaderId === 0n) return no('there is no leader');
  const term = await reading;
  if (typeof term === 'string') return no(term);
  // One that was deposed unawares gets its read confirmed too, by its successor: who leads is believed only of the term of that read.
  const now = term === status.raftTerm ? status : await askStatus();
  const isLeader = now?.leaderId === status.memberId && !isHandingOn(observer.feed.get().members);
  if (!isServing()) return no('this replica is still starting', { hasQuorum: true });
  return isStopping()
    ? no('this replica is stopping', { hasQuorum: true })
    : { live: true, ready: true, reason: null, isLeader, hasQuorum: true, isActive: await active };
};

/** A witness that was elected leads for a moment, and no balancer is to learn of it. */
const isHandingOn = (members: readonly Member[]): boolean =>
  members.some(({ isSelf, leadership }) => isSelf && leadership === 'never') &&
  members.some(({ role, leadership }) => role === 'voter' && leadership !== 'never');
