import type { EtcdClient } from '@quorate/etcd/api';
import { createSchedulesStore } from './schedules/store';

/** Creates the stores that several features share. A feature creates a store that only it uses. */
export const createJobsStores = (etcd: EtcdClient) => ({ schedules: createSchedulesStore(etcd) });
export type JobsStores = ReturnType<typeof createJobsStores>;
export type WithJobsStores = { readonly stores: JobsStores };
