// Tests the access service on a real etcd cluster with three members, one for each replica.

import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLossyEtcd } from '../../platform/store/testing/lossy-etcd';
import {
  authenticateOn,
  CLIENT_ORIGIN,
  createTestReplicas,
  errorCodeOf,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  type TestReplica,
  type TestReplicas,
  waitUntil,
} from './testing/test-replicas';

let cluster: TestCluster;
let replicas: TestReplicas;
let testReplicas: readonly [TestReplica, TestReplica, TestReplica];
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.31.41', '127.0.31.42', '127.0.31.43']);
  const [first, second, third] = cluster.members;
  if (!first || !second || !third) throw new Error('expected three etcd members');
  replicas = createTestReplicas(first.client);
  testReplicas = [
    await replicas.start('m0'),
    await replicas.start('m1', { etcd: second.client }),
    await replicas.start('m2', { etcd: third.client }),
  ];
}, 60_000);
afterAll(() => cluster?.stop());

describe('the access service on three replicas', () => {
  it('accepts a new session everywhere immediately, and propagates a sign-out', async () => {
    const [replica1, replica2, replica3] = testReplicas;
    await replicas.setUp(replica1);
    for (let round = 0; round < 10; round += 1) {
      const { response, cookie } = await replica2.service.session.signIn(
        { userName: 'ada', password: PASSWORD },
        CLIENT_ORIGIN,
        NEVER_ABORTED,
      );
      // No waiting is needed, because the token's revision tells a replica that its view is behind.
      for (const replica of testReplicas) expect(authenticateOn(replica, response.accessToken).name).toBe('ada');
      await waitUntil(() => replica3.service.authenticate.byCookie(cookie, CLIENT_ORIGIN));
      await replica1.service.session.end(authenticateOn(replica1, response.accessToken), false, NEVER_ABORTED);
      await waitUntil(
        async () => (await errorCodeOf(() => authenticateOn(replica3, response.accessToken))) === 'SESSION_EXPIRED',
      );
    }
  });

  it('creates exactly one session when the response to the write is lost', async () => {
    const [replica1] = testReplicas;
    const before = replica1.service.sessions.list({ limit: 99, all: true }, LOCAL_ADMIN).sessions.length;
    // A sign-in counts the attempt, creates the session and resets the counter. The response to the second step is
    // lost.
    const lossy = createLossyEtcd(cluster.members[0]?.client ?? expect.fail('no member'), [
      'pass',
      'pass',
      'pass',
      'apply-and-lose',
      'apply-and-lose',
      'apply-and-lose',
    ]);
    const lossyReplica = await replicas.start('m9', { etcd: lossy.etcd });
    const { response } = await lossyReplica.service.session.signIn(
      { userName: 'ada', password: PASSWORD },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    expect(lossy.calls()).toBeGreaterThan(5);
    await waitUntil(
      () => replica1.service.sessions.list({ limit: 99, all: true }, LOCAL_ADMIN).sessions.length === before + 1,
    );
    expect(authenticateOn(replica1, response.accessToken).name).toBe('ada');
    lossyReplica.stop();
  });

  it('authenticates callers and refreshes sessions without a quorum, but rejects changes', async () => {
    const [replica1, replica2] = testReplicas;
    const { response, cookie } = await replica1.service.session.signIn(
      { userName: 'ada', password: PASSWORD },
      CLIENT_ORIGIN,
      NEVER_ABORTED,
    );
    const { plaintext } = await replica1.service.apiTokens.create(
      { name: 'ci', role: 'viewer' },
      requestBy(LOCAL_ADMIN),
    );
    await waitUntil(
      () =>
        replica2.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN) &&
        replica2.service.authenticate.byCookie(cookie, CLIENT_ORIGIN),
    );
    await cluster.members[0]?.kill();
    await cluster.members[2]?.kill();
    expect(authenticateOn(replica2, response.accessToken)).toMatchObject({ name: 'ada', role: 'admin' });
    expect(authenticateOn(replica2, plaintext)).toMatchObject({ name: 'ci' });
    expect(
      (await replica2.service.session.refresh(authenticateOn(replica2, response.accessToken), NEVER_ABORTED)).cookie,
    ).toBe(cookie);
    const ada = authenticateOn(replica2, response.accessToken);
    const changes = [
      () => replica2.service.session.signIn({ userName: 'ada', password: PASSWORD }, CLIENT_ORIGIN, NEVER_ABORTED),
      () => replica2.service.session.end(ada, false, NEVER_ABORTED),
      () => replica2.service.apiTokens.create({ name: 'x', role: 'viewer' }, requestBy(ada)),
      () => replica2.service.users.create({ userName: 'bob', role: 'viewer' }, requestBy(ada)),
    ];
    for (const code of await Promise.all(changes.map(errorCodeOf)))
      expect(code).toMatch(/^(NO_QUORUM|NO_LEADER|TIMEOUT)$/);
    await cluster.members[0]?.start();
    await waitUntil(
      async () => (await errorCodeOf(() => replica2.service.session.end(ada, false, NEVER_ABORTED))) === null,
    );
    expect(await errorCodeOf(() => authenticateOn(replica2, response.accessToken))).toBe('SESSION_EXPIRED');
    await replicas.clear();
  }, 60_000);
});
