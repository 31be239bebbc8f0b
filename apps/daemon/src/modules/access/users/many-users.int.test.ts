// @module-tag extended
import { appendFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { putAll } from '../../../platform/store/testing/counting-etcd';
import {
  CLIENT_ORIGIN,
  createTestReplicas,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  requestBy,
  type TestReplicas,
  waitUntil,
} from '../testing/test-replicas';

let server: ServiceEtcd;
let replicas: TestReplicas;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.88.44' });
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

/** Starts a replica with 1,000 users on the real etcd server, and waits until its cache file contains them. */
const setUp = async () => {
  await putAll(
    server.client,
    Array.from({ length: 1_000 }, (_, index) => user(`u${index}`, `p${index}`)),
  );
  const replica = await replicas.start('n1');
  const file = join(replica.dataDir, 'access-cache.json');
  const readCacheFile = () => readFile(file, 'utf8').catch(() => '');
  await waitUntil(async () => (await readCacheFile()).includes('"p999"'));
  return { replica, file, readCacheFile };
};

describe('the access service with many users', () => {
  it('appends changes to the cache file, and ignores an incomplete last line at startup', async () => {
    const { replica, file, readCacheFile } = await setUp();
    const before = await readCacheFile();
    const createToken = (name: string) =>
      replica.service.apiTokens.create({ name, role: 'viewer' }, requestBy(LOCAL_ADMIN));
    const validToken = await createToken('kept');
    const revoked = await createToken('revoked');
    await waitUntil(async () => (await readCacheFile()).includes('"revoked"'));
    await replica.service.apiTokens.revoke(revoked.token.id, requestBy(LOCAL_ADMIN));
    await remove('u7');
    await waitUntil(async () => (await readCacheFile()).slice(before.length).includes('"u7"'));
    const after = await readCacheFile();
    expect(after.startsWith(before)).toBe(true);
    expect(after.length - before.length).toBeLessThan(3_000);

    replica.stop();
    await appendFile(file, '\n{"v":1,"clusterI');
    const { service } = await replicas.start('n1', { dataDir: replica.dataDir, autoStart: false });
    await service.loadCache();
    await waitUntil(() => service.authenticate.isKnown());
    expect(service.authenticate.byBearer(validToken.plaintext, CLIENT_ORIGIN)).toMatchObject({ name: 'kept' });
    expect(service.authenticate.byBearer(revoked.plaintext, CLIENT_ORIGIN)).toBeNull();
    expect((await service.users.list({ limit: 1 })).total).toBe(999);
  });

  it('waits in catchUp for a slow initial read if there is no cache file', async () => {
    await putAll(server.client, [user('u1', 'p1')]);
    const range: EtcdClient['range'] = (...args) =>
      systemClock.sleep(1_500, NEVER_ABORTED).then(() => server.client.range(...args));
    const { service } = await replicas.start('n1', { etcd: { ...server.client, range }, autoStart: false });
    const stopping = new AbortController();
    onTestFinished(() => stopping.abort());
    service.start(stopping.signal);
    await service.catchUp(NEVER_ABORTED);
    expect(service.authenticate.isKnown()).toBe(true);
  });

  it('keeps the user list sorted and searchable when users are added, changed and deleted', async () => {
    const { replica } = await setUp();
    const names = async (search?: string) =>
      (await replica.service.users.list({ limit: 3, search })).users.map(({ userName }) => userName);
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
