import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import {
  createClusterKey,
  loadOrCreateClusterKey,
  loadOrCreatePendingKey,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
  withKey,
} from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createClusterKeyStore } from '../certificates/cluster-key-store';
import { settleClusterKey } from './cluster-key-row';

const NEVER = new AbortController().signal;
const NOON_MS = Date.parse('2026-03-01T12:00:00Z');

let server: TestEtcd;
let dir: string;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.24.113' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.clusterKey }] });
  dir = await mkdtemp(join(tmpdir(), 'quorate-key-row-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const row = () => createClusterKeyStore(server.client).get();
const fileOf = (name: string) => join(dir, name, 'cluster.key');
/** A voter of this name; the others that it could ask hold `others`. */
const settle = async (
  name: string,
  others: readonly StoredClusterKey[] = [],
  store = createClusterKeyStore(server.client),
) => {
  const fetch = async (keyId: string) => others.find(({ key }) => key.keyId === keyId) ?? null;
  return settleClusterKey(
    { store, file: fileOf(name), clock: { now: () => NOON_MS }, memberName: name, fetch },
    await readClusterKey(fileOf(name)),
    NEVER,
  );
};

describe('a voter with a cluster key', () => {
  it('writes the row when it is the first, and agrees with it from then on', async () => {
    const local = await loadOrCreateClusterKey(fileOf('a'));
    expect((await settle('a'))?.text).toBe(local.text);
    expect(await row()).toEqual({ v: 1, keyId: local.key.keyId, createdAtMs: NOON_MS, createdBy: 'a' });
    expect((await settle('a'))?.text).toBe(local.text);
    expect(await row()).toMatchObject({ createdBy: 'a' });
  });

  it('that is not the one in the row is CLUSTER_KEY_DIVERGED, which names file, row and both ids, and changes neither', async () => {
    const first = await loadOrCreateClusterKey(fileOf('a'));
    const other = await loadOrCreateClusterKey(fileOf('b'));
    await settle('a');
    await expect(settle('b', [first])).rejects.toMatchObject({
      code: 'CLUSTER_KEY_DIVERGED',
      message: expect.stringMatching(
        new RegExp(`${fileOf('b')}.*${other.key.keyId}.*recorded in etcd.*${first.key.keyId}`),
      ),
      hint: expect.stringContaining(fileOf('b')),
      data: { file: fileOf('b'), fileKeyId: other.key.keyId, rowKeyId: first.key.keyId },
    });
    expect((await readClusterKey(fileOf('b')))?.text).toBe(other.text);
    expect((await row())?.keyId).toBe(first.key.keyId);
  });

  it('and others beside it uses the one that the row names: the key was replaced while it was away, or the data are older', async () => {
    const old = await loadOrCreateClusterKey(fileOf('a'));
    await settle('a');
    const next = createClusterKey();
    await saveClusterKey(fileOf('b'), withKey(next, old));
    expect(await settle('b')).toMatchObject({ key: { keyId: old.key.keyId } });
    expect(await readClusterKey(fileOf('b'))).toMatchObject({ text: `${old.text}\n${next.text}` });
    await saveClusterKey(fileOf('b'), withKey(old, next));
    expect((await settle('b'))?.key.keyId).toBe(old.key.keyId);
  });

  it('never puts the key itself into etcd', async () => {
    const { text } = await loadOrCreateClusterKey(fileOf('a'));
    await settle('a');
    const stored = new TextDecoder().decode((await server.client.get(keys.clusterKey))?.value);
    expect(stored).not.toContain(text.split('.')[1]);
  });
});

describe('a voter without a cluster key', () => {
  it('fetches the one that the row names, and keeps it', async () => {
    const first = await loadOrCreateClusterKey(fileOf('a'));
    await settle('a');
    expect((await settle('b', [createClusterKey(), first]))?.text).toBe(first.text);
    expect((await readClusterKey(fileOf('b')))?.text).toBe(first.text);
  });

  it('goes without while no other voter gives it, and makes none of its own', async () => {
    await loadOrCreateClusterKey(fileOf('a'));
    await settle('a');
    expect(await settle('b')).toBeNull();
    expect(await readdir(dir)).toEqual(['a']);
  });

  it('makes one in a cluster that has none', async () => {
    const made = await settle('a');
    expect(made).not.toBeNull();
    expect((await readClusterKey(fileOf('a')))?.text).toBe(made?.text);
    expect(await row()).toMatchObject({ keyId: made?.key.keyId, createdBy: 'a' });
    expect(await readdir(join(dir, 'a'))).toEqual(['cluster.key']);
  });

  it('is decided by the row when three make one together: one wins, the others fetch it', async () => {
    const names = ['a', 'b', 'c'];
    const first = await Promise.all(names.map((name) => settle(name)));
    const winners = first.filter((key) => key !== null);
    expect(winners).toHaveLength(1);
    const all = await Promise.all(names.map((name) => settle(name, winners)));
    expect(new Set(all.map((key) => key?.text))).toEqual(new Set([winners[0]?.text]));
    for (const name of names) expect(await readdir(join(dir, name))).toEqual(['cluster.key']);
  });

  it('that died after the row was written, before its file was, goes on with what it offered', async () => {
    const offered = await loadOrCreatePendingKey(fileOf('a'));
    await createClusterKeyStore(server.client).create({
      v: 1,
      keyId: offered.key.keyId,
      createdAtMs: NOON_MS,
      createdBy: 'a',
    });
    expect((await settle('a'))?.text).toBe(offered.text);
  });

  it('that died before the row was written offers the same again, unless another voter was first', async () => {
    const offered = await loadOrCreatePendingKey(fileOf('a'));
    expect((await settle('a'))?.text).toBe(offered.text);
    await loadOrCreatePendingKey(fileOf('b'));
    expect((await settle('b', [offered]))?.text).toBe(offered.text);
    expect(await readdir(join(dir, 'b'))).toEqual(['cluster.key']);
  });
});
