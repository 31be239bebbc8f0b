import type { EtcdClient } from '@quorate/etcd/api';
import { createCertificateStores } from '../modules/certificates/stores';
import { createClusterStores } from '../modules/cluster/stores';
import { createBackupStores } from '../modules/cluster-backups/stores';
import { createRestoreStores } from '../modules/cluster-restore/stores';
import { createJobsStores } from '../modules/jobs/stores';
import { createPlatformStores } from '../platform/stores';

/** Creates the shared stores of all modules, once for each run. */
export const createStores = (etcd: EtcdClient) => {
  const platform = createPlatformStores(etcd);
  return {
    ...platform,
    ...createJobsStores(etcd),
    ...createCertificateStores(etcd),
    ...createClusterStores(etcd, platform),
    ...createBackupStores(etcd),
    ...createRestoreStores(etcd),
  };
};
