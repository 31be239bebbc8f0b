import type { EtcdClient } from '@quorate/etcd/api';
import { createAuditStore } from '../platform/audit/store';
import { createBackupsStore } from '../modules/backup/snapshots/store';
import { createCaStore } from '../modules/cluster/certificates/ca-store';
import { createClusterKeyStore } from '../modules/cluster/certificates/cluster-key-store';
import { createDutiesStore } from '../modules/cluster/duties/store';
import { createEndedCertificatesStore } from '../modules/cluster/certificates/ended-certificates-store';
import { createEventsStore } from '../platform/events/store';
import { createJoinTokensStore } from '../modules/cluster/join/tokens-store';
import { createJoinsStore } from '../modules/cluster/join/store';
import { createMaintenanceStore } from '../modules/cluster/database/store';
import { createOutwardStore } from '../modules/cluster/suspension/store';
import { createRecoveryKitStore } from '../modules/cluster/certificates/recovery-kit-store';
import { createRejoinsStore } from '../modules/cluster/membership/rejoins-store';
import { createRemovalsStore } from '../modules/cluster/membership/removals-store';
import { createReplicasStore } from '../modules/cluster/membership/replicas-store';
import { createRestoreStore } from '../modules/backup/restore/store';
import { createSchedulesStore } from '../modules/jobs/schedules/store';

/** The stores that more than one room uses, built once for each run. What one room uses alone it builds itself. */
export const createStores = (etcd: EtcdClient) => {
  const tokens = createJoinTokensStore(etcd);
  const events = createEventsStore(etcd);
  return {
    audit: createAuditStore(etcd),
    backups: createBackupsStore(etcd),
    ca: createCaStore(etcd),
    clusterKey: createClusterKeyStore(etcd),
    duties: createDutiesStore(etcd),
    ended: createEndedCertificatesStore(etcd),
    events,
    joins: createJoinsStore(etcd, tokens),
    maintenance: createMaintenanceStore(etcd),
    outward: createOutwardStore(etcd),
    recoveryKits: createRecoveryKitStore(etcd),
    rejoins: createRejoinsStore(etcd),
    removals: createRemovalsStore(etcd, events),
    replicas: createReplicasStore(etcd),
    restores: createRestoreStore(etcd),
    schedules: createSchedulesStore(etcd),
    tokens,
  };
};
export type Stores = ReturnType<typeof createStores>;
