// Tests the catalog sync against a real etcd and a temporary backup directory.

import { mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import {
  formatSnapshotName,
  manifestFileName,
  verificationFileName,
} from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { describeStoredSnapshot, inspectSnapshotFile } from '@quorate/etcd/stored-snapshot';
import { createFakeSnapshot, encodeToBuffer, fileKey, keys } from '@quorate/etcd/testing/snapshot-fixtures';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { listClusterSnapshots } from './backups';
import { removeSnapshot } from './snapshot-dir';
import { createBackupsStore } from './store';
import { cleanUpRemovedReplicas, syncCatalog } from './sync-catalog';
import { makeCatalogRecord, makeManifest } from './testing/backup-fixtures';

let server: TestEtcd;
let dir: string;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.83.2' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-catalogue-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const signal = new AbortController().signal;
const NAME = formatSnapshotName(Date.UTC(2026, 5, 6));
let replicas = 0;
/** Uses a new replica name for each test, so that etcd does not have to be cleared. */
const setUp = () => {
  replicas += 1;
  const replica = `n${replicas}`;
  const store = createBackupsStore(server.client);
  const sync2 = () =>
    syncCatalog(
      {
        store,
        dir,
        discard: removeSnapshot,
        inspect: inspectSnapshotFile,
        replica,
        clock: systemClock,
        logger: silentLogger,
      },
      signal,
    );
  const records = async () =>
    (await store.listByReplica(replica, signal)).map(({ name, record }) => [
      name,
      record?.manifest.origin,
      record?.manifest.sizeBytes,
    ]);
  return { replica, store, refresh: sync2, records };
};
/** Writes a snapshot file with an old modification time, so that the sync treats it as complete. */
const put = async (name: string, content: string, manifest?: Partial<Manifest>): Promise<void> => {
  await writeFile(join(dir, name), content);
  await utimes(join(dir, name), 1, 1);
  if (manifest !== undefined)
    await writeFile(
      join(dir, manifestFileName(name)),
      JSON.stringify(makeManifest({ name, sizeBytes: content.length, ...manifest })),
    );
};
const verification = (atMs: number): Verification => ({
  v: 1,
  atMs,
  by: 'n1',
  checks: [],
  found: null,
  restoreMs: null,
});

describe('syncCatalog', () => {
  it('adds new files with their manifests and drops the records of missing files', async () => {
    const { refresh: sync2, records } = setUp();
    const other = formatSnapshotName(Date.UTC(2026, 5, 7));
    await put(NAME, 'twelve bytes', {});
    await put(other, 'x', { origin: 'on-demand' });
    expect(await sync2()).toBe(true);
    expect(await records()).toEqual([
      [NAME, 'scheduled', 12],
      [other, 'on-demand', 1],
    ]);
    await rm(join(dir, other));
    await sync2();
    expect(await records()).toEqual([[NAME, 'scheduled', 12]]);
  });

  it('does not rewrite unchanged records', async () => {
    const { refresh: sync2, store, replica } = setUp();
    await put(NAME, 'x', {});
    await put(formatSnapshotName(0), 'foreign');
    await sync2();
    // Fields that other tasks have written must be preserved.
    await store.change(
      { replica, name: NAME },
      (record) => record && { ...record, keptUntilMs: 7, isFromClone: true },
      {
        signal,
      },
    );
    const before = await store.listByReplica(replica, signal);
    await sync2();
    expect(await store.listByReplica(replica, signal)).toEqual(before);
  });

  it('lists a file without a manifest as imported once it stops changing, and uses a manifest that appears later', async () => {
    const { refresh: sync2, records, store, replica } = setUp();
    await put(NAME, 'foreign content');
    await utimes(join(dir, NAME), new Date(), new Date());
    expect([await sync2(), await records()]).toEqual([false, []]);
    await utimes(join(dir, NAME), 1, 1);
    expect([await sync2(), await records()]).toEqual([true, [[NAME, 'imported', 15]]]);
    const found = await store.find(replica, NAME, signal);
    expect(found?.record?.manifest).toMatchObject({
      cluster: null,
      revision: null,
      sha256: expect.stringMatching(/^[0-9a-f]{64}$/),
      takenAtMs: Date.UTC(2026, 5, 6),
    });
    await put(NAME, 'foreign content', { origin: 'safety' });
    await sync2();
    expect(await records()).toEqual([[NAME, 'safety', 15]]);
  });

  it('detects the encoding of a manually copied file', async () => {
    const { replica, store } = setUp();
    const plain = createFakeSnapshot();
    await writeFile(join(dir, NAME), await encodeToBuffer(plain, { compression: 'gzip', key: fileKey }));
    await utimes(join(dir, NAME), 1, 1);
    const inspect = (file: string, at: AbortSignal) => describeStoredSnapshot(file, keys, at);
    await syncCatalog(
      { store, dir, discard: removeSnapshot, inspect, replica, clock: systemClock, logger: silentLogger },
      signal,
    );
    expect((await store.find(replica, NAME, signal))?.record?.manifest).toMatchObject({
      origin: 'imported',
      encoding: { compression: 'gzip', encryption: 'cluster-key', keyId: fileKey.keyId, plainSizeBytes: plain.length },
    });
  });

  it('ignores a manifest that is unreadable or describes another file', async () => {
    const { refresh: sync2, records } = setUp();
    const other = formatSnapshotName(0);
    await put(NAME, 'x', { name: other });
    await put(other, 'y');
    await writeFile(join(dir, manifestFileName(other)), '{');
    await sync2();
    expect((await records()).map(([, origin]) => origin)).toEqual(['imported', 'imported']);
  });

  it('keeps the newest verification result from the disk or the record, unless the file was replaced', async () => {
    const { refresh: sync2, store, replica } = setUp();
    const at = { replica, name: NAME };
    const atMs = async () => (await store.find(replica, NAME, signal))?.record?.verification?.atMs ?? null;
    await put(NAME, 'x', {});
    await sync2();
    expect(await atMs()).toBeNull();
    await writeFile(join(dir, verificationFileName(NAME)), JSON.stringify(verification(5)));
    await sync2();
    expect(await atMs()).toBe(5);
    await store.change(at, (before) => before && { ...before, verification: verification(9), currentAtMs: 1e15 }, {
      signal,
    });
    await sync2();
    expect([await atMs(), (await store.find(replica, NAME, signal))?.record?.currentAtMs]).toEqual([9, 1e15]);
    await put(NAME, 'x', { sha256: 'cd'.repeat(32) });
    await sync2();
    expect(await atMs()).toBe(5);
  });

  it('derives the source of a copy from the manifest if the record was lost', async () => {
    const { refresh: sync2, store, replica } = setUp();
    const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', memberId: 'a1' };
    await put(NAME, 'x', { cluster: { ...cluster, replica: 'elsewhere' } });
    await put(formatSnapshotName(0), 'x', { cluster: { ...cluster, replica } });
    await sync2();
    expect((await store.listByReplica(replica, signal)).map(({ record }) => record?.copiedFrom)).toEqual([
      null,
      'elsewhere',
    ]);
  });

  it('keeps the records while the directory is unreadable', async () => {
    const { refresh: sync2, records } = setUp();
    await put(NAME, 'x', {});
    await sync2();
    await rm(dir, { recursive: true });
    await expect(sync2()).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(await records()).toHaveLength(1);
  });
});

describe('a deletion that was requested while the replica was down', () => {
  it('deletes the snapshot and its metadata, and nothing else', async () => {
    const { refresh: sync2, records, store, replica } = setUp();
    await put(NAME, 'x', {});
    await writeFile(join(dir, verificationFileName(NAME)), '{}');
    await writeFile(join(dir, 'keep.me'), 'x');
    await sync2();
    await store.requestDeletion({ replica, name: NAME }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await store.requestDeletion({ replica, name: 'keep.me' }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await store.requestDeletion({ replica: 'another', name: NAME }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await sync2();
    expect([await readdir(dir), await records()]).toEqual([['keep.me'], []]);
    expect((await store.deletions(signal)).map((request) => request.replica)).toEqual(['another']);
  });
});

describe('cleanUpRemovedReplicas', () => {
  it('deletes the records of a removed replica once the cluster has a newer verified snapshot', async () => {
    const { store } = setUp();
    const older = formatSnapshotName(1_000);
    const newer = formatSnapshotName(2_000);
    const replicas = () => [{ name: 'here', isReachable: true, isLeader: true }];
    const cleanUp = async () => {
      await cleanUpRemovedReplicas(
        { store, replicas },
        await listClusterSnapshots({ store, replicas, getLineage: () => ({ clusterId: 'c1', generation: 1 }) }, signal),
        signal,
      );
      return (await store.list(signal))
        .filter(({ replica }) => replica === 'here' || replica === 'gone')
        .map(({ replica, name }) => `${replica} ${name}`);
    };
    const addRecord = (at: string, name: string, verified: boolean) => {
      const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', memberId: 'a1', replica: at };
      const record = makeCatalogRecord(
        { name, cluster },
        verified
          ? {
              verification: {
                ...verification(1),
                found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
              },
            }
          : {},
      );
      return store.change({ replica: at, name }, () => record, { signal });
    };
    await addRecord('gone', older, true);
    await addRecord('here', newer, false);
    expect(await cleanUp()).toEqual([`gone ${older}`, `here ${newer}`]);
    await addRecord('here', newer, true);
    expect(await cleanUp()).toEqual([`here ${newer}`]);
  });
});
