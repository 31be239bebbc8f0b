import type { EtcdClient } from '../etcd/api';
import { createAuditStore } from './audit-store';
import { createBackupsStore } from './backups-store';
import { createCaStore } from './ca-store';
import { createClusterKeyStore } from './cluster-key-store';
import { createDutiesStore } from './duties-store';
import { createEndedCertificatesStore } from './ended-certificates-store';
import { createEventsStore } from './events-store';
import { createJoinTokensStore } from './join-tokens-store';
import { createJoinsStore } from './joins-store';
import { createMaintenanceStore } from './maintenance-store';
import { createOutwardStore } from './outward-store';
import { createRecoveryKitStore } from './recovery-kit-store';
import { createRejoinsStore } from './rejoins-store';
import { createRemovalsStore } from './removals-store';
import { createReplicasStore } from './replicas-store';
import { createRestoreStore } from './restore-store';
import { createSchedulesStore } from './schedules-store';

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
