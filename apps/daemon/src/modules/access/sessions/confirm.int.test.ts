import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { Actor } from '../../../platform/rpc/actor';
import {
  callerAt,
  change,
  codeOf,
  createTestReplicas,
  HOST,
  NEVER,
  PASSWORD,
  type TestReplica,
  type TestReplicas,
} from '../testing/two-replicas';
import { createUsersStore } from '../users/store';

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.107.31' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());

let one: TestReplica;
let ada: Actor;
beforeEach(async () => {
  one = await replicas.start('n1');
  ada = callerAt(one, (await replicas.setUp(one)).answer.accessToken);
});
afterEach(() => replicas.clear());

const confirm = (actor: Actor, password?: string) =>
  codeOf(() => one.room.account.confirm({ password }, change(actor)));
const WRONG = 'wrong, and long enough';

describe('proving that the very person asks', () => {
  it('takes the password of a signed-in user; nothing and a wrong one are refused', async () => {
    expect(await confirm(ada, PASSWORD)).toBeNull();
    expect(await confirm(ada)).toBe('INVALID_INPUT');
    expect(await confirm(ada, WRONG)).toBe('SIGN_IN_REFUSED');
  });

  it('charges wrong ones like sign-ins, so that a stolen session cannot guess', async () => {
    const codes = [];
    for (let at = 0; at < 6; at += 1) codes.push(await confirm(ada, WRONG));
    expect(codes).toEqual([...Array.from({ length: 5 }, () => 'SIGN_IN_REFUSED'), 'SIGN_IN_LOCKED']);
    expect(await confirm(ada, PASSWORD)).toBe('SIGN_IN_LOCKED');
  });

  it('asks nothing of root on the admin socket, and never believes an API token', async () => {
    expect(await confirm(HOST)).toBeNull();
    expect(await confirm({ ...HOST, kind: 'api-token', id: 'k3v9x2m4qd', name: 'ci' }, PASSWORD)).toBe('FORBIDDEN');
  });

  it('takes a sign-in of the last ten minutes where there is no password', async () => {
    const users = createUsersStore(server.client);
    const stored = await users.get(ada.id ?? '', NEVER);
    if (stored === null) throw new Error('ada is not there');
    await users.saveCredentials(
      stored.credentials,
      { credentials: { ...stored.credentials.value, password: null } },
      { signal: NEVER },
    );
    expect(await confirm(ada)).toBeNull();
    replicas.clock.move(11 * 60_000);
    expect(await confirm(ada)).toBe('FORBIDDEN');
    expect(await confirm({ ...ada, sessionId: null })).toBe('FORBIDDEN');
  });
});
