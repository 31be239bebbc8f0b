// Tests that a replica whose view is outdated confirms a caller with the records in etcd.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { getGroupId } from '../definitions/group';
import { createAccessStores } from '../stores';
import {
  authenticateOn,
  CLIENT_ORIGIN,
  createTestReplicas,
  errorCodeOf,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  type TestReplica,
  type TestReplicas,
} from '../testing/test-replicas';

let server: ServiceEtcd;
let replicas: TestReplicas;
let current: TestReplica;
let ada: Actor;

beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.39.62' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());
beforeEach(async () => {
  current = await replicas.start('n1');
  ada = authenticateOn(current, (await replicas.setUp(current)).response.accessToken);
});
afterEach(() => replicas.clear());

/**
 * Creates the operator bob with a session, a token and that token's child. `confirmAll` confirms these three on a
 * replica whose watch has stopped, and returns the roles or the error code of each.
 */
const prepare = async () => {
  const { users, session, apiTokens } = current.service;
  const bob = { userName: 'bob', password: PASSWORD };
  const { user } = await users.create({ ...bob, role: 'operator' }, requestBy(ada));
  const stores = createAccessStores(server.client);
  const stored = (await stores.users.get(user.id, NEVER_ABORTED)) ?? expect.fail('bob is missing');
  // The last groups do not fit in one transaction.
  const groups = Array.from({ length: 130 }, (_, index) => `group-${index}`);
  await stores.users.save(stored.user, { user: { ...stored.user.value, groups } }, {});
  const group = {
    v: 1,
    id: getGroupId('group-129'),
    name: 'group-129',
    projectRoles: { default: 'developer' },
  } as const;
  await stores.projectMembers.saveGroup(null, group, {});
  const { accessToken } = (await session.signIn(bob, CLIENT_ORIGIN, NEVER_ABORTED)).response;
  const createToken = (secret: string) =>
    apiTokens.create({ name: 'ci', role: 'operator' }, requestBy(authenticateOn(current, secret)));
  const parent = await createToken(accessToken);
  const child = await createToken(parent.plaintext);
  const outdated = await replicas.start('n2');
  outdated.stop();
  const confirm = async (secret: string) => {
    const confirmed = outdated.service.authenticate.confirm(authenticateOn(outdated, secret));
    return (await errorCodeOf(() => confirmed)) ?? (await confirmed).role;
  };
  return {
    id: user.id,
    parentId: parent.token.id,
    caller: authenticateOn(outdated, accessToken),
    outdated,
    confirmAll: () => Promise.all([accessToken, parent.plaintext, child.plaintext].map(confirm)),
  };
};

it('rejects a revoked token with its descendants, and an ended session', async () => {
  const { parentId, caller, confirmAll } = await prepare();
  expect(await confirmAll()).toEqual(['operator', 'operator', 'operator']);
  await current.service.apiTokens.revoke(parentId, requestBy(ada));
  expect(await confirmAll()).toEqual(['operator', 'UNAUTHENTICATED', 'UNAUTHENTICATED']);
  await current.service.session.end(caller, false, NEVER_ABORTED);
  expect(await confirmAll()).toEqual(['SESSION_EXPIRED', 'UNAUTHENTICATED', 'UNAUTHENTICATED']);
});

it('applies the demotion and the deletion of a user to all credentials of the user', async () => {
  const { id, confirmAll } = await prepare();
  await current.service.users.update({ id, role: 'viewer' }, requestBy(ada));
  expect(await confirmAll()).toEqual(['viewer', 'viewer', 'viewer']);
  await current.service.users.remove({ id }, requestBy(ada));
  expect(await confirmAll()).toEqual(['SESSION_EXPIRED', 'UNAUTHENTICATED', 'UNAUTHENTICATED']);
});

it.each([
  ['revoked', 'UNAUTHENTICATED'],
  ['demoted with its user', 'FORBIDDEN'],
])('recalls a token with compares that fail once it is %s', async (change, code) => {
  const { users, session, apiTokens } = current.service;
  const bob = { userName: 'bob', password: PASSWORD };
  const { user } = await users.create({ ...bob, role: 'operator' }, requestBy(ada));
  const { accessToken } = (await session.signIn(bob, CLIENT_ORIGIN, NEVER_ABORTED)).response;
  const created = await apiTokens.create(
    { name: 'ci', role: 'operator' },
    requestBy(authenticateOn(current, accessToken)),
  );
  const outdated = await replicas.start('n2');
  outdated.stop();
  const { confirm, recall } = outdated.service.authenticate;
  const caller = authenticateOn(outdated, created.plaintext);
  expect(recall(caller)).toBeNull();
  const { access } = await vi.waitUntil(() => confirm(caller).then(() => recall(caller)));
  const holds = async () => (await server.client.txn({ compares: access.compares, then: [] })).succeeded;
  expect([await holds(), await errorCodeOf(access.confirm)]).toEqual([true, null]);
  if (change === 'revoked') await apiTokens.revoke(created.token.id, requestBy(ada));
  else await users.update({ id: user.id, role: 'viewer' }, requestBy(ada));
  expect([await holds(), await errorCodeOf(access.confirm)]).toEqual([false, code]);
});

it('applies the revocation of a project role', async () => {
  const { caller, outdated } = await prepare();
  const { confirm } = outdated.service.authenticate;
  expect((await confirm(caller)).projectRoles).toEqual({ default: 'developer' });
  const change = { project: 'default', kind: 'group', name: 'group-129', role: null } as const;
  await current.service.projectMembers.setRole(change, requestBy(ada));
  expect((await confirm(caller)).projectRoles).toEqual({});
});
