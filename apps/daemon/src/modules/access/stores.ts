import type { EtcdClient } from '@quorate/etcd/api';
import { createAccessRecords } from './authentication/access-records';
import { createApiTokensStore } from './definitions/api-token';
import { createProjectMembersStore } from './definitions/group';
import { createSessionsStore } from './definitions/session';
import { createSetupStore } from './definitions/setup';
import { createThrottleStore } from './definitions/throttle';
import { createUsersStore } from './definitions/user';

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
