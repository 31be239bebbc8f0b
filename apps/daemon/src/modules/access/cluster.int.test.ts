import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLossyEtcd } from '../../platform/store/testing/lossy-etcd';
import {
  callerAt,
  change,
  codeOf,
  createTestReplicas,
  HERE,
  HOST,
  NEVER,
  PASSWORD,
  type TestReplica,
  type TestReplicas,
  until,
} from './testing/two-replicas';

let cluster: TestCluster;
let replicas: TestReplicas;
let rooms: readonly [TestReplica, TestReplica, TestReplica];
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.31.41', '127.0.31.42', '127.0.31.43']);
  const [first, second, third] = cluster.members;
  if (!first || !second || !third) throw new Error('three members were asked for');
  replicas = createTestReplicas(first.client);
  rooms = [
    await replicas.start('m0'),
    await replicas.start('m1', { etcd: second.client }),
    await replicas.start('m2', { etcd: third.client }),
  ];
}, 60_000);
afterAll(() => cluster?.stop());

describe('three replicas', () => {
  it('accept each other’s sessions at once, and hear of an end within a quarter of a second', async () => {
    const [one, two, three] = rooms;
    await replicas.setUp(one);
    const waits: number[] = [];
    for (let round = 0; round < 10; round += 1) {
      const { answer, cookie } = await two.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);
      // No waiting: the token says that a replica may be behind.
      for (const replica of rooms) expect(callerAt(replica, answer.accessToken).name).toBe('ada');
      await until(() => three.room.authenticate.byCookie(cookie, HERE));
      const from = performance.now();
      await one.room.session.end(callerAt(one, answer.accessToken), false, NEVER);
      await until(async () => (await codeOf(() => callerAt(three, answer.accessToken))) === 'SESSION_EXPIRED');
      waits.push(performance.now() - from);
    }
    expect(waits.toSorted((a, b) => a - b)[5]).toBeLessThan(250);
  });

  it('sign in once when the answer of the write is lost', async () => {
    const [one] = rooms;
    const before = one.room.sessions.list({ limit: 99, all: true }, HOST).sessions.length;
    // Charge, session, clearing: the second is the one that is lost.
    const lossy = createLossyEtcd(cluster.members[0]?.client ?? expect.fail('no member'), [
      'pass',
      'pass',
      'pass',
      'apply-and-lose',
      'apply-and-lose',
      'apply-and-lose',
    ]);
    const lossyRoom = await replicas.start('m9', { etcd: lossy.etcd });
    const { answer } = await lossyRoom.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);
    expect(lossy.calls()).toBeGreaterThan(5);
    await until(() => one.room.sessions.list({ limit: 99, all: true }, HOST).sessions.length === before + 1);
    expect(callerAt(one, answer.accessToken).name).toBe('ada');
    lossyRoom.stop();
  });

  it('without a quorum know their callers, tell them apart, continue sessions, and change nothing', async () => {
    const [one, two] = rooms;
    const { answer, cookie } = await one.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER);
    const { plaintext } = await one.room.apiTokens.create({ name: 'ci', role: 'viewer' }, change(HOST));
    await until(() => two.room.authenticate.byBearer(plaintext, HERE) && two.room.authenticate.byCookie(cookie, HERE));
    await cluster.members[0]?.kill();
    await cluster.members[2]?.kill();
    expect(callerAt(two, answer.accessToken)).toMatchObject({ name: 'ada', role: 'admin' });
    expect(callerAt(two, plaintext)).toMatchObject({ name: 'ci' });
    expect((await two.room.session.refresh(callerAt(two, answer.accessToken), NEVER)).cookie).toBe(cookie);
    const ada = callerAt(two, answer.accessToken);
    const changes = [
      () => two.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER),
      () => two.room.session.end(ada, false, NEVER),
      () => two.room.apiTokens.create({ name: 'x', role: 'viewer' }, change(ada)),
      () => two.room.users.create({ userName: 'bob', role: 'viewer' }, change(ada)),
    ];
    for (const code of await Promise.all(changes.map(codeOf))) expect(code).toMatch(/^(NO_QUORUM|NO_LEADER|TIMEOUT)$/);
    await cluster.members[0]?.start();
    await until(async () => (await codeOf(() => two.room.session.end(ada, false, NEVER))) === null);
    expect(await codeOf(() => callerAt(two, answer.accessToken))).toBe('SESSION_EXPIRED');
    await replicas.clear();
  }, 60_000);
});
