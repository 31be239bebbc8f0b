// Tests reauthentication before sensitive operations, with an in-process replica and a real etcd server.

import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import { createUsersStore } from '../definitions/user';
import {
  authenticateOn,
  createTestReplicas,
  errorCodeOf,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  type TestReplica,
  type TestReplicas,
} from '../testing/test-replicas';

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.107.31' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let replica: TestReplica;
let ada: Actor;
beforeEach(async () => {
  replica = await replicas.start('n1');
  ada = authenticateOn(replica, (await replicas.setUp(replica)).response.accessToken);
});
afterEach(() => replicas.clear());

const confirm = (actor: Actor, password?: string) =>
  errorCodeOf(() => replica.service.account.confirm({ password }, requestBy(actor)));
const WRONG_PASSWORD = 'wrong, and long enough';

describe('account.confirm', () => {
  it("accepts the user's password and rejects a missing or wrong password", async () => {
    expect(await confirm(ada, PASSWORD)).toBeNull();
    expect(await confirm(ada)).toBe('INVALID_INPUT');
    expect(await confirm(ada, WRONG_PASSWORD)).toBe('SIGN_IN_REFUSED');
  });

  it('throttles wrong passwords like sign-ins, so that a stolen session cannot be used to guess', async () => {
    const codes = [];
    for (let attempt = 0; attempt < 6; attempt += 1) codes.push(await confirm(ada, WRONG_PASSWORD));
    expect(codes).toEqual([...Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'), 'SIGN_IN_LOCKED']);
    expect(await confirm(ada, PASSWORD)).toBe('SIGN_IN_LOCKED');
  });

  it('always accepts the admin socket and never accepts an API token', async () => {
    expect(await confirm(LOCAL_ADMIN)).toBeNull();
    expect(await confirm({ ...LOCAL_ADMIN, kind: 'api-token', id: 'k3v9x2m4qd', name: 'ci' }, PASSWORD)).toBe(
      'FORBIDDEN',
    );
  });

  it('requires a sign-in within the last 10 minutes from a user without a password', async () => {
    const users = createUsersStore(server.client);
    const stored = await users.get(ada.id ?? '', NEVER_ABORTED);
    if (stored === null) throw new Error('the user ada does not exist');
    await users.saveCredentials(
      stored.credentials,
      { credentials: { ...stored.credentials.value, password: null } },
      { signal: NEVER_ABORTED },
    );
    expect(await confirm(ada)).toBeNull();
    replicas.clock.move(11 * 60_000);
    expect(await confirm(ada)).toBe('FORBIDDEN');
    expect(await confirm({ ...ada, sessionId: null })).toBe('FORBIDDEN');
  });
});
