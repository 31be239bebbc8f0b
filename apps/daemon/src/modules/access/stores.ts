import type { EtcdClient } from '@quorate/etcd/api';
import { createApiTokensStore } from './api-tokens/store';
import { createAccessRecords } from './authentication/access-records';
import { createProjectMembersStore } from './project-members/store';
import { createSessionsStore } from './sessions/store';
import { createThrottleStore } from './sessions/throttle-store';
import { createSetupStore } from './users/setup-store';
import { createUsersStore } from './users/store';

export const createAccessStores = (etcd: EtcdClient) => ({
  records: createAccessRecords(etcd),
  users: createUsersStore(etcd),
  sessions: createSessionsStore(etcd),
  apiTokens: createApiTokensStore(etcd),
  projectMembers: createProjectMembersStore(etcd),
  setup: createSetupStore(etcd),
  throttle: createThrottleStore(etcd),
});
export type AccessStores = ReturnType<typeof createAccessStores>;
