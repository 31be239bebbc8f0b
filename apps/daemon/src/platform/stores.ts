import type { EtcdClient } from '@quorate/etcd/api';
import { mapAuditClasses } from './audit/classes';
import { createAuditStore } from './audit/store';
import { createEventsStore } from './events/store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createPlatformStores = (etcd: EtcdClient) => ({
  audit: mapAuditClasses((auditClass) => createAuditStore(etcd, auditClass)),
  events: createEventsStore(etcd),
});
export type PlatformStores = ReturnType<typeof createPlatformStores>;
