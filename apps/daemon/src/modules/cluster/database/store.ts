/**
 * The lock that lets only one member at a time be defragmented or restart its etcd. It is attached to a lease, so a
 * crashed replica does not keep it.
 */

import { keys } from '../../../platform/store/keys';
import { type LockEtcd, tryLock } from '../../../platform/store/lock';

export const createMaintenanceStore = (etcd: LockEtcd) => ({
  /** Resolves to null if the lock is held. `by` identifies the attempt that holds it. */
  acquireLock: (options: { readonly ttlSeconds: number; readonly by: string }, signal: AbortSignal) =>
    tryLock(etcd, { key: keys.defragmenting, ...options }, signal),
});
