import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { CEPH_POOL } from '@quorate/core/storage/ceph';
import { cephSecretContext } from '@quorate/core/storage/rbd';
import type { ServiceContext } from '../../../platform/context';
import type { KitStorageReader } from '../../certificates/recovery-kit';
import { poolResource } from '../../resources/definitions/pool';
import { createStorageStore } from './store';

/**
 * Reads the connection of the replicated storage's pool for recovery kits. It uses only etcd, so a kit can be created
 * while Ceph is down.
 */
export const createKitStorageReader = (
  context: Pick<ServiceContext, 'clusterKey' | 'etcd' | 'resources'>,
): KitStorageReader => {
  const findPool = async (signal: AbortSignal) => {
    // An unreadable record must not prevent a kit with the cluster's own keys.
    const record = await createStorageStore(context.etcd)
      .get('', { signal })
      .catch((error: unknown) => (isAppError(error, 'RECORD_UNREADABLE') ? null : Promise.reject(error)));
    if (record === null) return undefined;
    const pools = (await context.resources.of(poolResource).read(signal)).all();
    return pools.find(({ value }) => value.ceph?.fsid === record.value.fsid && value.place.path === CEPH_POOL)?.value;
  };
  return {
    readIdentity: async (signal) => (await findPool(signal))?.ceph,
    readConnection: async (signal) => {
      const pool = await findPool(signal);
      if (pool?.ceph === undefined || pool.encryptedSecret === undefined) return undefined;
      const clusterKey = context.clusterKey();
      if (clusterKey === null)
        throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key' });
      const key = clusterKey.cipher.decrypt(pool.encryptedSecret, cephSecretContext(pool.name)).toString();
      return { ...pool.ceph, storagePool: pool.name, cephPool: CEPH_POOL, key };
    },
  };
};
