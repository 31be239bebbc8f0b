import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createFeed } from '@quorate/kit/feed';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { createNoHold } from '../testing/no-hold';
import { keys } from './keys';
import { readAll } from './records';
import { startRewrite } from './rewrite-old-data';
import { createLossyEtcd } from './testing/lossy-etcd';
import { keyToPath, pathToKey, walkRecords } from './walk-records';

const OLD = {
  'ca-rotation': { v: 1 },
  'ca-rotation-reports/a': { v: 1 },
  'compute/placement-key/all': { v: 1, secret: 's' },
  'compute/projects/a': { v: 1, spec: { budgets: { vms: 1, uploads: 2 } } },
  'compute/projects/b': { v: 1, spec: { budgets: { uploads: 2 } }, fromNewerVersion: true },
  'compute/projects/c': { v: 1, spec: { budgets: {} } },
};
const CURRENT = {
  'ca-rotation-reports/a': { v: 1 },
  'compute/projects/a': { v: 1, spec: { budgets: { vms: 1 } } },
  'compute/projects/b': { v: 1, spec: { budgets: {} }, fromNewerVersion: true },
  'compute/projects/c': { v: 1, spec: { budgets: {} } },
};
const PROJECT_A = pathToKey('compute/projects/a');

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.85.5' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.root, through: `${keys.root}~` }] });
  await store(OLD);
});

const store = async (records: Record<string, object>, options: { readonly lease?: bigint } = {}): Promise<bigint> => {
  const then = Object.entries(records).map(([path, record]) => ({
    kind: 'put' as const,
    key: pathToKey(path),
    value: Buffer.from(JSON.stringify(record)),
    ...options,
  }));
  return (await server.client.txn({ compares: [], then })).revision;
};
const toJson = (value: Uint8Array): unknown => JSON.parse(Buffer.from(value).toString());
const readStored = async () => {
  const kvs = await readAll(server.client, { prefix: keys.root, pageSize: 100 });
  return Object.fromEntries(kvs.map(({ key, value }) => [keyToPath(key), toJson(value)]));
};
const readRevision = async () => (await server.client.range({ prefix: keys.root, limit: 1 })).revision;
const toStatus = (...versions: (string | null)[]) => ({
  members: versions.map((quorateVersion) => ({ quorateVersion })),
});

/** Starts the rewrite as a replica does when it begins to serve. */
const startReplica = (overrides: Partial<Parameters<typeof startRewrite>[0]> = {}): Promise<void> => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  return startRewrite({
    etcd: server.client,
    logger: silentLogger,
    signal: stop.signal,
    restoreHold: createNoHold(),
    observer: { feed: createFeed(toStatus(QUORATE_VERSION)) },
    ...overrides,
  });
};

it('rewrites old records, deletes retired kinds, and keeps leases', async () => {
  const lease = await server.client.leaseGrant(600);
  await store({ 'compute/projects/a': OLD['compute/projects/a'] }, { lease });
  await startReplica();
  expect(await readStored()).toEqual(CURRENT);
  expect(await server.client.get(PROJECT_A)).toMatchObject({ lease });
});

it('writes each record once if all replicas run it, and nothing if it runs again', async () => {
  const before = await readRevision();
  await Promise.all([startReplica(), startReplica(), startReplica()]);
  await startReplica();
  expect(await readStored()).toEqual(CURRENT);
  expect(await readRevision()).toBe(before + 4n);
});

it('finishes at the next start after it was interrupted', async () => {
  const stop = new AbortController();
  const { etcd } = createLossyEtcd(server.client, ['apply-and-lose'], async () => stop.abort());
  await startReplica({ etcd, signal: stop.signal });
  expect(await readStored()).toEqual({ ...OLD, 'compute/projects/a': CURRENT['compute/projects/a'] });
  await startReplica();
  expect(await readStored()).toEqual(CURRENT);
});

it('retries after a write has failed', async () => {
  const { etcd } = createLossyEtcd(server.client, ['pass', new AppError('INTERNAL', { message: 'failed' })]);
  await startReplica({ etcd });
  expect(await readStored()).toEqual(CURRENT);
});

it('keeps the change of a concurrent writer', async () => {
  const txn = vi.fn<EtcdClient['txn']>(server.client.txn).mockImplementationOnce(async (...args) => {
    await store({ 'compute/projects/a': { v: 1, spec: { budgets: { vms: 9, uploads: 2 } } } });
    return server.client.txn(...args);
  });
  await startReplica({ etcd: { ...server.client, txn } });
  expect(await readStored()).toEqual({ ...CURRENT, 'compute/projects/a': { v: 1, spec: { budgets: { vms: 9 } } } });
});

it('waits while a replica runs an older or an unknown version', async () => {
  const range = vi.fn(server.client.range);
  const feed = createFeed(toStatus());
  const done = startReplica({ etcd: { ...server.client, range }, observer: { feed } });
  for (const version of ['0.6.0', null]) {
    feed.set(toStatus(QUORATE_VERSION, version));
    expect(await readStored()).toEqual(OLD);
  }
  expect(range).not.toHaveBeenCalled();
  feed.set(toStatus(QUORATE_VERSION, QUORATE_VERSION));
  await done;
  expect(await readStored()).toEqual(CURRENT);
});

it('rewrites restored records again, but only after the hold', async () => {
  await startReplica();
  await store(OLD);
  const range = vi.fn(server.client.range);
  const hold = Promise.withResolvers<void>();
  const done = startReplica({ etcd: { ...server.client, range }, restoreHold: { untilEnded: () => hold.promise } });
  expect(await readStored()).toEqual(OLD);
  expect(range).not.toHaveBeenCalled();
  hold.resolve();
  await done;
  expect(await readStored()).toEqual(CURRENT);
});

it('shows converted records to a reader of backups before any rewrite', async () => {
  const walk = { prefix: 'compute/projects/', revision: await readRevision() };
  const pages = await Array.fromAsync(walkRecords(server.client, walk, new AbortController().signal));
  expect(pages.flat().map(({ value }) => toJson(value))).toEqual(Object.values(CURRENT).slice(1));
});
