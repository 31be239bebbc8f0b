// Tests the backup schedule and pruning with fake replicas that back up a real etcd into a temporary directory.

import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import {
  formatSnapshotName,
  manifestFileName,
  parseSnapshotTime,
} from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { HOUR_MS } from '@quorate/core/units';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { makeManifest } from './testing/backup-fixtures';
import { createFakeBackupReplica } from './testing/fake-backup-replica';

let etcd: TestEtcd;
let dir: string;
const { signal } = new AbortController();
const put = (key: string) =>
  etcd.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: new TextEncoder().encode(`${performance.now()}`) }],
  });
const snapshots = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => parseSnapshotTime(name) !== null).sort();
const passedVerification: Verification = {
  v: 1,
  atMs: 0,
  by: 'n1',
  checks: [],
  found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 1,
};

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.4' });
});
afterAll(() => etcd.stop());
beforeEach(async () => {
  const tempDir = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  dir = tempDir;
  await put(keys.ca);
  return async () => {
    await rm(tempDir, { recursive: true, force: true });
    const { kvs } = await etcd.client.range({ prefix: keys.backups });
    for (const { key } of kvs) await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
  };
});

describe('scheduled backups', () => {
  it('run immediately and then after each interval, and are cataloged and queued for verification', async () => {
    const replica = createFakeBackupReplica(etcd, dir);
    await replica.runPass(signal);
    const [first = ''] = await snapshots();
    expect(await replica.store.find('n1', first, signal)).toMatchObject({
      record: { manifest: { name: first, origin: 'scheduled' }, verification: null },
    });
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 0,
      lastFailure: null,
      lastSuccessAtMs: parseSnapshotTime(first),
    });

    await put(keys.ca);
    replica.advanceClock(6 * HOUR_MS - 1);
    await replica.runPass(signal);
    expect(await snapshots()).toEqual([first]);
    expect((await replica.store.state('n1', signal))?.nextAtMs).toBe((parseSnapshotTime(first) ?? 0) + 6 * HOUR_MS);

    replica.advanceClock(1);
    await replica.runPass(signal);
    const [, second = ''] = await snapshots();
    expect(replica.verified).toEqual([first, second]);
    expect(replica.events).toEqual([first, second].map((subject) => ({ type: 'backup.created', subject })));
  });

  it('keep their schedule across a restart', async () => {
    await createFakeBackupReplica(etcd, dir).runPass(signal);
    const [first = ''] = await snapshots();
    await put(keys.ca);
    const restarted = createFakeBackupReplica(etcd, dir, { startMs: (parseSnapshotTime(first) ?? 0) + HOUR_MS });
    await restarted.runPass(signal);
    expect(await snapshots()).toEqual([first]);
    restarted.advanceClock(5 * HOUR_MS);
    await restarted.runPass(signal);
    expect(await snapshots()).toHaveLength(2);
  });

  it('mark the latest snapshot as current if only bookkeeping keys changed', async () => {
    const replica = createFakeBackupReplica(etcd, dir);
    await replica.runPass(signal);
    const [first = ''] = await snapshots();
    for (const key of [
      `${keys.root}events/1`,
      keys.backupState('n2'),
      keys.jobs.channel('n1-e0'),
      keys.jobs.worker('n1-abc'),
    ])
      await put(key);
    replica.advanceClock(6 * HOUR_MS);
    await replica.runPass(signal);
    expect(await snapshots()).toEqual([first]);
    expect((await replica.store.find('n1', first, signal))?.record?.currentAtMs).toBe(
      (parseSnapshotTime(first) ?? 0) + 6 * HOUR_MS,
    );

    await put(keys.user('somebody'));
    replica.advanceClock(6 * HOUR_MS);
    await replica.runPass(signal);
    expect(await snapshots()).toHaveLength(2);
  });

  it('never mark a snapshot as current if it failed verification or its file is missing', async () => {
    const replica = createFakeBackupReplica(etcd, dir);
    await replica.runPass(signal);
    const [first = ''] = await snapshots();
    const failedVerification: Verification = {
      ...passedVerification,
      checks: [{ check: 'footer', outcome: 'failed', detail: 'a byte has changed' }],
    };
    await replica.store.change(
      { replica: 'n1', name: first },
      (record) => record && { ...record, verification: failedVerification },
      { signal },
    );
    replica.advanceClock(6 * HOUR_MS);
    await replica.runPass(signal);
    const [, second = ''] = await snapshots();
    expect(second).not.toBe('');
    await rm(join(dir, second));
    replica.advanceClock(6 * HOUR_MS);
    await replica.runPass(signal);
    expect((await snapshots()).at(-1)).not.toBe(first);
  });

  it('are left to the best-ranked replica until that replica is late', async () => {
    const second = createFakeBackupReplica(etcd, dir, { name: 'n2' });
    second.others.push({ name: 'n1', isReachable: true, isLeader: false });
    const first = createFakeBackupReplica(etcd, dir);
    await first.state.publish(signal);
    await second.runPass(signal);
    expect(await snapshots()).toEqual([]);
    expect((await second.store.state('n2', signal))?.nextAtMs).toBeNull();
    second.advanceClock(600_000);
    await second.runPass(signal);
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('replicas that start together with an empty catalog', () => {
  it('create one backup for the whole cluster', async () => {
    const replicas = [];
    for (const name of ['n1', 'n2', 'n3']) {
      await mkdir(join(dir, name));
      replicas.push(createFakeBackupReplica(etcd, join(dir, name), { name }));
    }
    await Promise.all(replicas.map((replica) => replica.runPass(signal)));
    await Promise.all(replicas.map((replica) => replica.runPass(signal)));
    const filesByReplica = await Promise.all(
      ['n1', 'n2', 'n3'].map(async (name) =>
        (await readdir(join(dir, name))).filter((fileName) => fileName.endsWith('.db')),
      ),
    );
    expect(filesByReplica.flat()).toHaveLength(1);
  });
});

describe('after a restore', () => {
  const restoredAt = Date.UTC(2026, 5, 6, 3, 15);
  const keepOne = { retention: { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } };

  it('creates one backup after a delay, and keeps earlier snapshots for a week', async () => {
    const before = createFakeBackupReplica(etcd, dir, { startMs: restoredAt - 24 * HOUR_MS, generation: 1 });
    for (let index = 0; index < 3; index += 1) {
      await before.snapshotCreator.take({ origin: 'on-demand', signal });
      before.advanceClock(HOUR_MS);
    }
    const old = await snapshots();
    const after = createFakeBackupReplica(etcd, dir, {
      startMs: restoredAt,
      generationSinceMs: restoredAt,
      policy: keepOne,
    });
    await after.runPass(signal);
    expect(await snapshots()).toEqual(old);
    after.advanceClock(300_000);
    await after.runPass(signal);
    await after.runPass(signal);
    expect(await snapshots()).toHaveLength(old.length + 1);
    after.advanceClock(7 * 24 * HOUR_MS);
    await after.snapshotCreator.prune(signal);
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('a failed backup', () => {
  it('causes one event, is recorded in the state and is retried after a minute', async () => {
    const replica = createFakeBackupReplica(etcd, dir);
    await rename(dir, `${dir}-away`);
    await expect(replica.runPass(signal)).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 1,
      lastFailure: { code: 'BACKUP_DIR_UNUSABLE' },
      freeBytes: null,
    });
    await replica.runPass(signal);
    replica.advanceClock(60_000);
    await expect(replica.runPass(signal)).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(replica.events).toEqual([{ type: 'backup.failed', subject: 'n1' }]);

    await rename(`${dir}-away`, dir);
    replica.advanceClock(120_000);
    await replica.runPass(signal);
    expect(await replica.store.state('n1', signal)).toMatchObject({ failuresInRow: 0, lastFailure: null });
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('pruning', () => {
  /** Creates an old snapshot and its catalog record. */
  const old = async (hoursAgo: number, overrides: Partial<Manifest> = {}): Promise<string> => {
    const name = formatSnapshotName(Date.UTC(2026, 5, 6, 3) - hoursAgo * HOUR_MS);
    const manifest = makeManifest({ name, ...overrides });
    await writeFile(join(dir, name), 'x');
    await writeFile(join(dir, manifestFileName(name)), JSON.stringify(manifest));
    const record = { v: 1, manifest, verification: null, copiedFrom: null, currentAtMs: 0 } as const;
    await createFakeBackupReplica(etcd, dir).store.change({ replica: 'n1', name }, () => record, { signal });
    return name;
  };
  const keepTwo = { retention: { newest: 2, hourly: 0, daily: 0, weekly: 0, monthly: 0 } };

  it('keeps the newest snapshots with their manifests, and never deletes unrelated files', async () => {
    const names = [await old(3), await old(2), await old(1)];
    const foreign = [
      'notes.txt',
      'other-20260606T031500Z.db',
      `${names[0]}.bak`,
      'quorate-20260606T031500Z.db.gz',
      'quorate-x.db',
    ];
    for (const name of foreign) await writeFile(join(dir, name), '');
    await mkdir(join(dir, 'sub'));
    const replica = createFakeBackupReplica(etcd, dir, { policy: keepTwo });
    const { name } = await replica.snapshotCreator.take({ origin: 'on-demand', signal });
    const retainedNames = [names[2] ?? '', name];
    expect((await readdir(dir)).sort()).toEqual(
      [...foreign, 'sub', ...retainedNames, ...retainedNames.map(manifestFileName)].sort(),
    );
  });

  it('lets neither corrupt nor unverified snapshots displace verified ones', async () => {
    const replica = createFakeBackupReplica(etcd, dir, { policy: keepTwo });
    const verify = (name: string, outcome: 'passed' | 'failed') => {
      const checks = [{ check: 'restore', outcome, detail: '' } as const];
      const found = { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 };
      const verification: Verification = { v: 1, atMs: 1, by: 'n1', checks, found, restoreMs: 1 };
      return replica.store.change(
        { replica: 'n1', name },
        (record) => (record ? { ...record, verification } : undefined),
        { signal },
      );
    };
    const [first = '', second = '', corrupt = '', pending = '', last = ''] = await Promise.all(
      [5, 4, 3, 2, 1].map((hours) => old(hours)),
    );
    for (const name of [first, second]) await verify(name, 'passed');
    for (const name of [corrupt, last]) await verify(name, 'failed');
    await replica.snapshotCreator.prune(signal);
    expect(await snapshots()).toEqual([first, second, pending, last]);
    await verify(pending, 'passed');
    await replica.snapshotCreator.prune(signal);
    expect(await snapshots()).toEqual([second, pending, last]);
  });

  it('neither counts nor deletes imported snapshots, those of other clusters and those without a record', async () => {
    const cluster = { clusterId: 'other', generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a1' };
    const kept = [formatSnapshotName(0), await old(3), await old(2, { cluster }), await old(1, { origin: 'imported' })];
    await writeFile(join(dir, formatSnapshotName(0)), 'x');
    await old(4);
    const replica = createFakeBackupReplica(etcd, dir, { policy: keepTwo });
    const { name } = await replica.snapshotCreator.take({ origin: 'on-demand', signal });
    expect(await snapshots()).toEqual([...kept, name]);
  });

  it('keeps the newest verified snapshot regardless of its age', async () => {
    const replica = createFakeBackupReplica(etcd, dir, { policy: keepTwo });
    const { name: first } = await replica.snapshotCreator.take({ origin: 'on-demand', signal });
    await replica.store.change(
      { replica: 'n1', name: first },
      (record) => record && { ...record, verification: passedVerification },
      { signal },
    );
    for (let i = 0; i < 3; i += 1) {
      replica.advanceClock(HOUR_MS);
      await replica.snapshotCreator.take({ origin: 'on-demand', signal });
    }
    expect((await snapshots())[0]).toBe(first);
    expect(await snapshots()).toHaveLength(3);
    expect((await replica.store.listByReplica('n1', signal)).map(({ name }) => name)).toEqual(await snapshots());
  });

  it('reports a failure without failing the backup', async () => {
    const replica = createFakeBackupReplica(etcd, dir, { policy: keepTwo });
    const undeletable = await old(9);
    await rm(join(dir, undeletable));
    // A directory with that name cannot be deleted as a file.
    await mkdir(join(dir, undeletable));
    for (let i = 0; i < 2; i += 1) {
      await replica.snapshotCreator.take({ origin: 'on-demand', signal });
      replica.advanceClock(HOUR_MS);
    }
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 0,
      lastFailure: { message: expect.any(String) },
    });
    expect(await snapshots()).toHaveLength(3);
  });
});
