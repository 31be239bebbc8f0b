/** Renews a built-in worker's lease, and uses the local clock to detect when the lease may have expired. */
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import type { JobsEtcd, Registration } from '../store/worker-store';

/** The number of renewals per lease period. */
const RENEWALS = 3;
/** The response to assume when the etcd client is closed. */
const EXPIRED = { ttlSeconds: 0 };

type LeaseRenewalDeps = {
  readonly etcd: Pick<JobsEtcd, 'leaseKeepAliveOnce'>;
  readonly clock: Clock;
  readonly worker: Registration;
  readonly ttlMs: number;
  /**
   * Called with false when the lease may have expired, so other workers may take over the jobs. Called with true when
   * the lease is confirmed again.
   */
  readonly changed: (isValid: boolean) => void;
};

/**
 * Renews the lease until etcd reports that it has expired or the signal aborts.
 *
 * The lease is considered valid for one TTL after the last successful renewal was sent, on the monotonic clock. etcd
 * counts from the time of receipt, so the local deadline is never later than etcd's. Leases do not expire while the
 * cluster is down, so renewal continues after the local deadline.
 */
export const keepLeaseAlive = async (
  { etcd, clock, worker, ttlMs, changed }: LeaseRenewalDeps,
  signal: AbortSignal,
): Promise<void> => {
  let expiresAt = clock.monotonic() + ttlMs;
  let isValid = true;
  while (!signal.aborted) {
    const sentAt = clock.monotonic();
    if (isValid && sentAt >= expiresAt) {
      isValid = false;
      changed(false);
    }
    const timeoutMs = Math.max(50, Math.min(ttlMs / RENEWALS, isValid ? expiresAt - sentAt : ttlMs));
    const response = await etcd
      .leaseKeepAliveOnce(worker.lease, { signal, timeoutMs })
      .catch((error: unknown) => (isEtcdFailure(error, 'closed') ? EXPIRED : null));
    if (response?.ttlSeconds === 0) return;
    if (response !== null) {
      expiresAt = sentAt + ttlMs;
      if (!isValid) changed(true);
      isValid = true;
    }
    await clock
      .sleep(response === null ? Math.min(200, ttlMs / RENEWALS) : ttlMs / RENEWALS, signal)
      .catch(() => undefined);
  }
};
