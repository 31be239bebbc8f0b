/** Keeps the worker's lease alive, and knows by its own clock when it can no longer be sure of it. */
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import type { JobsEtcd, Registration } from '../store/worker-store';

/** How often within the life of the lease it is renewed. */
const RENEWALS = 3;
/** Nobody can be asked any more. */
const GONE = { ttlSeconds: 0 };

type KeeperDeps = {
  readonly etcd: Pick<JobsEtcd, 'leaseKeepAliveOnce'>;
  readonly clock: Clock;
  readonly worker: Registration;
  readonly ttlMs: number;
  /** False: the lease may have ended, and others may take the jobs over from now on. True: it has not, and holds. */
  readonly changed: (isSure: boolean) => void;
};

/**
 * Resolves when the lease has ended, or the signal aborts. It is sure until its time has run from the last renewal that was *sent* and answered, on a
 * clock that never jumps: etcd counts from when it received that, so we are never later than etcd. A cluster that was away has let no lease end meanwhile:
 * so it is asked for as long as nobody says that this one has.
 */
export const keepLease = async (
  { etcd, clock, worker, ttlMs, changed }: KeeperDeps,
  signal: AbortSignal,
): Promise<void> => {
  let endsAt = clock.monotonic() + ttlMs;
  let isSure = true;
  while (!signal.aborted) {
    const sentAt = clock.monotonic();
    if (isSure && sentAt >= endsAt) {
      isSure = false;
      changed(false);
    }
    const timeoutMs = Math.max(50, Math.min(ttlMs / RENEWALS, isSure ? endsAt - sentAt : ttlMs));
    const answer = await etcd
      .leaseKeepAliveOnce(worker.lease, { signal, timeoutMs })
      .catch((error: unknown) => (isEtcdFailure(error, 'closed') ? GONE : null));
    if (answer?.ttlSeconds === 0) return;
    if (answer !== null) {
      endsAt = sentAt + ttlMs;
      if (!isSure) changed(true);
      isSure = true;
    }
    await clock
      .sleep(answer === null ? Math.min(200, ttlMs / RENEWALS) : ttlMs / RENEWALS, signal)
      .catch(() => undefined);
  }
};
