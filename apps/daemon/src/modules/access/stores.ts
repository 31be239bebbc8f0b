import type { EtcdClient } from '@quorate/etcd/api';
import { createApiTokensStore } from './definitions/api-token';
import { createAccessRecords } from './authentication/access-records';
import { createProjectMembersStore } from './definitions/group';
import { createSessionsStore } from './definitions/session';
import { createThrottleStore } from './definitions/throttle';
import { createSetupStore } from './definitions/setup';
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
