// Tests the startup comparison of a voter's cluster key with the cluster key record, against a real etcd.

import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import {
  createClusterKey,
  loadOrCreateClusterKey,
  loadOrCreatePendingKey,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
  withAddedKey,
} from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createClusterKeyStore } from '../../certificates/cluster-key-store';
import { reconcileClusterKey } from './reconcile-cluster-key';

const NEVER = new AbortController().signal;
const NOON_MS = Date.parse('2026-03-01T12:00:00Z');

let server: ServiceEtcd;
let dir: string;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.116' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.clusterKey }] });
  dir = await mkdtemp(join(tmpdir(), 'quorate-key-row-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const readRecord = () => createClusterKeyStore(server.client).get();
const keyFilePath = (name: string) => join(dir, name, 'cluster.key');
/** Reconciles the key of the voter `name`. `peerKeys` are the keys that it can fetch from other voters. */
const reconcile = async (
  name: string,
  peerKeys: readonly StoredClusterKey[] = [],
  store = createClusterKeyStore(server.client),
) => {
  const fetch = async (keyId: string) => peerKeys.find(({ key }) => key.keyId === keyId) ?? null;
  return reconcileClusterKey(
    { store, file: keyFilePath(name), clock: { now: () => NOON_MS }, memberName: name, fetch },
    await readClusterKey(keyFilePath(name)),
    NEVER,
  );
};

describe('a voter with a cluster key', () => {
  it('creates the record if it is the first voter, and accepts the record afterward', async () => {
    const local = await loadOrCreateClusterKey(keyFilePath('a'));
    expect((await reconcile('a'))?.text).toBe(local.text);
    expect(await readRecord()).toEqual({ v: 1, keyId: local.key.keyId, createdAtMs: NOON_MS, createdBy: 'a' });
    expect((await reconcile('a'))?.text).toBe(local.text);
    expect(await readRecord()).toMatchObject({ createdBy: 'a' });
  });

  it('fails with CLUSTER_KEY_DIVERGED if the record names another key, reports the file and both IDs, and changes nothing', async () => {
    const first = await loadOrCreateClusterKey(keyFilePath('a'));
    const other = await loadOrCreateClusterKey(keyFilePath('b'));
    await reconcile('a');
    await expect(reconcile('b', [first])).rejects.toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(
        new RegExp(`${keyFilePath('b')}.*${other.key.keyId}.*recorded in etcd.*${first.key.keyId}`),
      ),
      hint: expect.stringContaining(keyFilePath('b')),
      data: { file: keyFilePath('b'), fileKeyId: other.key.keyId, rowKeyId: first.key.keyId },
    });
    expect((await readClusterKey(keyFilePath('b')))?.text).toBe(other.text);
    expect((await readRecord())?.keyId).toBe(first.key.keyId);
  });

  it('switches to the key in the record if its key file contains several keys', async () => {
    const old = await loadOrCreateClusterKey(keyFilePath('a'));
    await reconcile('a');
    const next = createClusterKey();
    await saveClusterKey(keyFilePath('b'), withAddedKey(next, old));
    expect(await reconcile('b')).toMatchObject({ key: { keyId: old.key.keyId } });
    expect(await readClusterKey(keyFilePath('b'))).toMatchObject({ text: `${old.text}\n${next.text}` });
    await saveClusterKey(keyFilePath('b'), withAddedKey(old, next));
    expect((await reconcile('b'))?.key.keyId).toBe(old.key.keyId);
  });

  it('never stores the key itself in etcd', async () => {
    const { text } = await loadOrCreateClusterKey(keyFilePath('a'));
    await reconcile('a');
    const stored = new TextDecoder().decode((await server.client.get(keys.clusterKey))?.value);
    expect(stored).not.toContain(text.split('.')[1]);
  });
});

describe('a voter without a cluster key', () => {
  it('fetches the key that the record names and saves it', async () => {
    const first = await loadOrCreateClusterKey(keyFilePath('a'));
    await reconcile('a');
    expect((await reconcile('b', [createClusterKey(), first]))?.text).toBe(first.text);
    expect((await readClusterKey(keyFilePath('b')))?.text).toBe(first.text);
  });

  it('returns null and creates no key if no other voter provides the key', async () => {
    await loadOrCreateClusterKey(keyFilePath('a'));
    await reconcile('a');
    expect(await reconcile('b')).toBeNull();
    expect(await readdir(dir)).toEqual(['a']);
  });

  it('creates a key if the cluster has none', async () => {
    const created = await reconcile('a');
    expect(created).not.toBeNull();
    expect((await readClusterKey(keyFilePath('a')))?.text).toBe(created?.text);
    expect(await readRecord()).toMatchObject({ keyId: created?.key.keyId, createdBy: 'a' });
    expect(await readdir(join(dir, 'a'))).toEqual(['cluster.key']);
  });

  it('lets one voter win when three create a key concurrently, and the others fetch the winning key', async () => {
    const names = ['a', 'b', 'c'];
    const first = await Promise.all(names.map((name) => reconcile(name)));
    const winners = first.filter((key) => key !== null);
    expect(winners).toHaveLength(1);
    const all = await Promise.all(names.map((name) => reconcile(name, winners)));
    expect(new Set(all.map((key) => key?.text))).toEqual(new Set([winners[0]?.text]));
    for (const name of names) expect(await readdir(join(dir, name))).toEqual(['cluster.key']);
  });

  it('adopts its pending key after a crash between writing the record and writing the key file', async () => {
    const pending = await loadOrCreatePendingKey(keyFilePath('a'));
    await createClusterKeyStore(server.client).create({
      v: 1,
      keyId: pending.key.keyId,
      createdAtMs: NOON_MS,
      createdBy: 'a',
    });
    expect((await reconcile('a'))?.text).toBe(pending.text);
  });

  it('proposes its pending key again after a crash before writing the record, unless another voter was first', async () => {
    const pending = await loadOrCreatePendingKey(keyFilePath('a'));
    expect((await reconcile('a'))?.text).toBe(pending.text);
    await loadOrCreatePendingKey(keyFilePath('b'));
    expect((await reconcile('b', [pending]))?.text).toBe(pending.text);
    expect(await readdir(join(dir, 'b'))).toEqual(['cluster.key']);
  });
});
