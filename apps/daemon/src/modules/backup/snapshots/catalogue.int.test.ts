import { mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotNameAt, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import type { Verification } from '@quorate/core/backup/verification';
import { describeStored, inspectSnapshotFile } from '@quorate/etcd/stored-snapshot';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { encoded, fileKey, keys, wholeSnapshot } from '@quorate/etcd/testing/stored';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { snapshotsNow } from './backups';
import { forgetGone, refreshCatalogue } from './catalogue';
import { createBackupsStore } from './store';
import { makeCatalogueRecord, makeManifest } from './testing/backup-fixtures';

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
const NAME = snapshotNameAt(Date.UTC(2026, 5, 6));
let replicas = 0;
/** A replica of its own for each test: nothing needs to be cleared. */
const setUp = () => {
  replicas += 1;
  const replica = `n${replicas}`;
  const store = createBackupsStore(server.client);
  const refresh = () =>
    refreshCatalogue(
      { store, dir, inspect: inspectSnapshotFile, replica, clock: systemClock, logger: silentLogger },
      signal,
    );
  const records = async () =>
    (await store.listOf(replica, signal)).map(({ name, record }) => [
      name,
      record?.manifest.origin,
      record?.manifest.sizeBytes,
    ]);
  return { replica, store, refresh, records };
};
/** Not of today: nobody writes it any more. */
const put = async (name: string, content: string, manifest?: Partial<Manifest>): Promise<void> => {
  await writeFile(join(dir, name), content);
  await utimes(join(dir, name), 1, 1);
  if (manifest !== undefined)
    await writeFile(
      join(dir, manifestNameOf(name)),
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

describe('the records of a replica', () => {
  it('agree with its files: new ones appear with their manifest, those that are gone go', async () => {
    const { refresh, records } = setUp();
    const other = snapshotNameAt(Date.UTC(2026, 5, 7));
    await put(NAME, 'twelve bytes', {});
    await put(other, 'x', { origin: 'on-demand' });
    expect(await refresh()).toBe(true);
    expect(await records()).toEqual([
      [NAME, 'scheduled', 12],
      [other, 'on-demand', 1],
    ]);
    await rm(join(dir, other));
    await refresh();
    expect(await records()).toEqual([[NAME, 'scheduled', 12]]);
  });

  it('are not written again when nothing has changed', async () => {
    const { refresh, store, replica } = setUp();
    await put(NAME, 'x', {});
    await put(snapshotNameAt(0), 'foreign');
    await refresh();
    // What others noted in them stays.
    await store.change({ replica, name: NAME }, (record) => record && { ...record, keptUntilMs: 7, isOfCopy: true }, {
      signal,
    });
    const before = await store.listOf(replica, signal);
    await refresh();
    expect(await store.listOf(replica, signal)).toEqual(before);
  });

  it('call a file without a manifest imported, once nobody writes it any more; a manifest that comes later is believed', async () => {
    const { refresh, records, store, replica } = setUp();
    await put(NAME, 'foreign content');
    await utimes(join(dir, NAME), new Date(), new Date());
    expect([await refresh(), await records()]).toEqual([false, []]);
    await utimes(join(dir, NAME), 1, 1);
    expect([await refresh(), await records()]).toEqual([true, [[NAME, 'imported', 15]]]);
    const found = await store.find(replica, NAME, signal);
    expect(found?.record?.manifest).toMatchObject({
      cluster: null,
      revision: null,
      sha256: expect.stringMatching(/^[0-9a-f]{64}$/),
      takenAtMs: Date.UTC(2026, 5, 6),
    });
    await put(NAME, 'foreign content', { origin: 'safety' });
    await refresh();
    expect(await records()).toEqual([[NAME, 'safety', 15]]);
  });

  it('tell how a file is stored that came by hand', async () => {
    const { replica, store } = setUp();
    const plain = wholeSnapshot();
    await writeFile(join(dir, NAME), await encoded(plain, { compression: 'gzip', key: fileKey }));
    await utimes(join(dir, NAME), 1, 1);
    const inspect = (file: string, at: AbortSignal) => describeStored(file, keys, at);
    await refreshCatalogue({ store, dir, inspect, replica, clock: systemClock, logger: silentLogger }, signal);
    expect((await store.find(replica, NAME, signal))?.record?.manifest).toMatchObject({
      origin: 'imported',
      encoding: { compression: 'gzip', encryption: 'cluster-key', keyId: fileKey.keyId, plainSizeBytes: plain.length },
    });
  });

  it('take a manifest that cannot be read, or that speaks of another file, for none', async () => {
    const { refresh, records } = setUp();
    const other = snapshotNameAt(0);
    await put(NAME, 'x', { name: other });
    await put(other, 'y');
    await writeFile(join(dir, manifestNameOf(other)), '{');
    await refresh();
    expect((await records()).map(([, origin]) => origin)).toEqual(['imported', 'imported']);
  });

  it('hold the newest verification, of the disk or of the record, as long as it is of this very file', async () => {
    const { refresh, store, replica } = setUp();
    const at = { replica, name: NAME };
    const atMs = async () => (await store.find(replica, NAME, signal))?.record?.verification?.atMs ?? null;
    await put(NAME, 'x', {});
    await refresh();
    expect(await atMs()).toBeNull();
    await writeFile(join(dir, verificationNameOf(NAME)), JSON.stringify(verification(5)));
    await refresh();
    expect(await atMs()).toBe(5);
    await store.change(at, (before) => before && { ...before, verification: verification(9), currentAtMs: 1e15 }, {
      signal,
    });
    await refresh();
    expect([await atMs(), (await store.find(replica, NAME, signal))?.record?.currentAtMs]).toEqual([9, 1e15]);
    await put(NAME, 'x', { sha256: 'cd'.repeat(32) });
    await refresh();
    expect(await atMs()).toBe(5);
  });

  it('know from the manifest whose copy it is when the record was lost', async () => {
    const { refresh, store, replica } = setUp();
    const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', memberId: 'a1' };
    await put(NAME, 'x', { cluster: { ...cluster, replica: 'elsewhere' } });
    await put(snapshotNameAt(0), 'x', { cluster: { ...cluster, replica } });
    await refresh();
    expect((await store.listOf(replica, signal)).map(({ record }) => record?.copiedFrom)).toEqual([null, 'elsewhere']);
  });

  it('stay as they are while the directory cannot be read: a disk that is away may come back', async () => {
    const { refresh, records } = setUp();
    await put(NAME, 'x', {});
    await refresh();
    await rm(dir, { recursive: true });
    await expect(refresh()).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(await records()).toHaveLength(1);
  });
});

describe('a deletion that was wished while the replica was away', () => {
  it('is carried out with all that lies beside the file, and nothing else is touched', async () => {
    const { refresh, records, store, replica } = setUp();
    await put(NAME, 'x', {});
    await writeFile(join(dir, verificationNameOf(NAME)), '{}');
    await writeFile(join(dir, 'keep.me'), 'x');
    await refresh();
    await store.wishDeletion({ replica, name: NAME }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await store.wishDeletion({ replica, name: 'keep.me' }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await store.wishDeletion({ replica: 'another', name: NAME }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await refresh();
    expect([await readdir(dir), await records()]).toEqual([['keep.me'], []]);
    expect((await store.deletions(signal)).map((wish) => wish.replica)).toEqual(['another']);
  });
});

describe('a host that is a member no more', () => {
  it('is forgotten: how backups went there at once, its files once a member has something newer that is verified', async () => {
    const { store } = setUp();
    const older = snapshotNameAt(1_000);
    const newer = snapshotNameAt(2_000);
    const replicas = () => [{ name: 'here', isReachable: true, isLeader: true }];
    const forget = async () => {
      await forgetGone(
        { store, replicas },
        await snapshotsNow({ store, replicas, view: () => ({ clusterId: 'c1', generation: 1 }) }, signal),
        signal,
      );
      return (await store.list(signal))
        .filter(({ replica }) => replica === 'here' || replica === 'gone')
        .map(({ replica, name }) => `${replica} ${name}`);
    };
    const enter = (at: string, name: string, verified: boolean) => {
      const cluster = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', memberId: 'a1', replica: at };
      const record = makeCatalogueRecord(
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
    await enter('gone', older, true);
    await enter('here', newer, false);
    expect(await forget()).toEqual([`gone ${older}`, `here ${newer}`]);
    await enter('here', newer, true);
    expect(await forget()).toEqual([`here ${newer}`]);
  });
});
