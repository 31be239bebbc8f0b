// @module-tag extended
import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { putAll } from '../../../platform/store/testing/counting-etcd';
import { change, createTestReplicas, HERE, HOST, NEVER, type TestReplicas, until } from '../testing/two-replicas';

let server: TestEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.88.44' });
  replicas = createTestReplicas(server.client);
});
afterAll(() => server?.stop());
afterEach(() => replicas.clear());

const user = (id: string, userName: string) =>
  [
    keys.user(id),
    {
      v: 1,
      id,
      userName,
      displayName: '',
      role: 'viewer',
      isDisabled: false,
      oidcSubject: null,
      createdAtMs: 1,
      createdBy: 'x',
    },
  ] as const;
const remove = (id: string) => server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.user(id) }] });

/** A replica that knows a thousand users, and has written them to its cache. */
const setUp = async () => {
  await putAll(
    server.client,
    Array.from({ length: 1_000 }, (_, at) => user(`u${at}`, `p${at}`)),
  );
  const one = await replicas.start('n1');
  const file = join(one.dataDir, 'access-cache.json');
  const cached = () => readFile(file, 'utf8').catch(() => '');
  await until(async () => (await cached()).includes('"p999"'));
  return { one, file, cached };
};

describe('among many users', () => {
  it('a change adds a line to the cache, and a start knows what the whole lines say', async () => {
    const { one, file, cached } = await setUp();
    const before = await cached();
    const made = (name: string) => one.room.apiTokens.create({ name, role: 'viewer' }, change(HOST));
    const kept = await made('kept');
    const revoked = await made('revoked');
    await until(async () => (await cached()).includes('"revoked"'));
    await one.room.apiTokens.revoke(revoked.token.id, change(HOST));
    await remove('u7');
    await until(async () => (await cached()).slice(before.length).includes('"u7"'));
    const after = await cached();
    expect(after.startsWith(before)).toBe(true);
    expect(after.length - before.length).toBeLessThan(3_000);

    one.stop();
    await appendFile(file, '\n{"v":1,"clusterI');
    const { room } = await replicas.start('n1', { dataDir: one.dataDir, isFollowing: false });
    await room.loadCache();
    await until(() => room.authenticate.isKnown());
    expect(room.authenticate.byBearer(kept.plaintext, HERE)).toMatchObject({ name: 'kept' });
    expect(room.authenticate.byBearer(revoked.plaintext, HERE)).toBeNull();
    expect((await room.users.list({ limit: 1 })).total).toBe(999);
  });

  it('a replica without a cache has not caught up before it knows them, although reading takes longer than a second', async () => {
    await putAll(server.client, [user('u1', 'p1')]);
    const range: EtcdClient['range'] = (...asked) =>
      systemClock.sleep(1_500, NEVER).then(() => server.client.range(...asked));
    const { room } = await replicas.start('n1', { etcd: { ...server.client, range }, isFollowing: false });
    const stopping = new AbortController();
    onTestFinished(() => stopping.abort());
    room.start(stopping.signal);
    await room.catchUp(NEVER);
    expect(room.authenticate.isKnown()).toBe(true);
  });

  it('the list stays in order, and is searched, as they come, change and go', async () => {
    const { one } = await setUp();
    const names = async (search?: string) =>
      (await one.room.users.list({ limit: 3, search })).users.map(({ userName }) => userName);
    expect([await names(), await names('U99 p99')]).toEqual([
      ['p0', 'p1', 'p10'],
      ['p99', 'p990', 'p991'],
    ]);
    await Promise.all([putAll(server.client, [user('new', 'p00'), user('u990', 'a')]), remove('u0')]);
    await expect
      .poll(async () => [await names(), await names('U99 p99')])
      .toEqual([
        ['a', 'p00', 'p1'],
        ['p99', 'p991', 'p992'],
      ]);
  });
});
