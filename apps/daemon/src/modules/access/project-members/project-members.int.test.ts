// Tests the project roles of users and API tokens with a real etcd server.

import type { ProjectRole } from '@quorate/core/access/role';
import type { CreateApiTokenInput } from '@quorate/core/api/access';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import {
  authenticateOn,
  createTestReplicas,
  errorCodeOf,
  requestBy,
  type TestReplica,
  type TestReplicas,
} from '../testing/test-replicas';

let server: ServiceEtcd;
let replicas: TestReplicas;
let replica: TestReplica;
let ada: Actor;

beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.39.61' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());
beforeEach(async () => {
  replica = await replicas.start('n1');
  ada = authenticateOn(replica, (await replicas.setUp(replica)).response.accessToken);
});
afterEach(() => replicas.clear());

const DEVELOPER = { role: 'member', projectRoles: { default: 'developer' } } as const;
const createToken = async (creator: Actor, roles: Omit<CreateApiTokenInput, 'name'> = DEVELOPER) => {
  const { token, plaintext } = await replica.service.apiTokens.create({ name: 'ci', ...roles }, requestBy(creator));
  return { id: token.id, actor: () => authenticateOn(replica, plaintext) };
};
const setTokenRole = (name: string, role: ProjectRole | null) =>
  replica.service.projectMembers.setRole({ project: 'default', kind: 'token', name, role }, requestBy(ada));

it('limits a token to the current project roles of its parent', async () => {
  const parent = await createToken(ada);
  const child = await createToken(parent.actor());
  const findMember = async () =>
    (await replica.service.projectMembers.list('default', requestBy(ada).signal)).find(({ name }) => name === child.id);
  expect(child.actor()).toMatchObject(DEVELOPER);
  await setTokenRole(parent.id, 'viewer');
  expect(child.actor().projectRoles).toEqual({ default: 'viewer' });
  expect(await errorCodeOf(() => createToken(parent.actor()))).toBe('FORBIDDEN');
  expect(await errorCodeOf(() => createToken(parent.actor(), { role: 'viewer' }))).toBe('FORBIDDEN');
  expect(await errorCodeOf(() => setTokenRole(child.id, 'developer'))).toBe('CONFLICT');
  expect(await findMember()).toMatchObject({ role: 'viewer' });
  await setTokenRole(parent.id, null);
  expect(await findMember()).toBeUndefined();
  expect(child.actor().projectRoles).toEqual({});
});

it('counts the tokens that a member creates toward the budgets of that member', async () => {
  const team = await createToken(ada);
  const otherTeam = await createToken(ada);
  const child = await createToken(team.actor());
  const owners = [team, child, otherTeam].map(({ actor }) => actor().budgetOwner);
  expect(owners).toEqual([team.id, team.id, otherTeam.id]);
  expect((await createToken(ada, { role: 'operator' })).actor().budgetOwner).toBeUndefined();
  const create = ({ actor }: typeof team) =>
    replica.service.apiTokens.create({ name: 'more', ...DEVELOPER }, requestBy(actor()));
  await Promise.all(Array.from({ length: 98 }, () => create(team)));
  expect(await errorCodeOf(() => create(child))).toBe('QUOTA_EXCEEDED');
  await create(otherTeam);
  await replica.service.apiTokens.revoke(child.id, requestBy(ada));
  await create(team);
});

it("hides an administrator's other tokens from a token for one project", async () => {
  const own = await createToken(ada);
  const other = await createToken(ada, { role: 'admin' });
  const { apiTokens } = replica.service;
  expect(apiTokens.list({ limit: 50 }, own.actor()).tokens.map(({ id }) => id)).toEqual([own.id]);
  expect(await errorCodeOf(() => apiTokens.revoke(other.id, requestBy(own.actor())))).toBe('NOT_FOUND');
});

it('does not let a token take the name of a schedule or a backup policy', async () => {
  for (const name of ['schedule:nightly', 'policy:nightly']) {
    const create = () => replica.service.apiTokens.create({ name, ...DEVELOPER }, requestBy(ada));
    expect(await errorCodeOf(create)).toBe('INVALID_INPUT');
  }
});

it.each<NonNullable<Parameters<typeof createToken>[1]>>([
  DEVELOPER,
  { role: 'viewer', projectRoles: {} },
  { role: 'admin', projectRoles: {}, scopes: ['access'] },
])('charges a token with %j for the CPU time of the tokens that it creates', async (input) => {
  const parent = await createToken(ada, input);
  const child = await createToken(parent.actor(), { ...input, role: 'member' });
  expect([parent.actor().cpuOwner, child.actor().cpuOwner]).toEqual([parent.id, parent.id]);
});
