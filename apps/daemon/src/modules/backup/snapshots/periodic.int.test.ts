import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { manifestNameOf, snapshotNameAt, snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import type { Verification } from '@quorate/core/backup/verification';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createTakingReplica, HOUR_MS } from './testing/taking-replica';

let etcd: TestEtcd;
let dir: string;
const { signal } = new AbortController();
const put = (key: string) =>
  etcd.client.txn({
    compares: [],
    then: [{ kind: 'put', key, value: new TextEncoder().encode(`${performance.now()}`) }],
  });
const snapshots = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => snapshotTimeOf(name) !== null).sort();
const good: Verification = {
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
  const made = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
  dir = made;
  await put(keys.ca);
  return async () => {
    await rm(made, { recursive: true, force: true });
    const { kvs } = await etcd.client.range({ prefix: keys.backups });
    for (const { key } of kvs) await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
  };
});

describe('periodic backups', () => {
  it('take the first at once and the next after the interval, enter each in the catalogue and have it verified', async () => {
    const replica = createTakingReplica(etcd, dir);
    await replica.turn(signal);
    const [first = ''] = await snapshots();
    expect(await replica.store.find('n1', first, signal)).toMatchObject({
      record: { manifest: { name: first, origin: 'scheduled' }, verification: null },
    });
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 0,
      lastFailure: null,
      lastSuccessAtMs: snapshotTimeOf(first),
    });

    await put(keys.ca);
    replica.pass(6 * HOUR_MS - 1);
    await replica.turn(signal);
    expect(await snapshots()).toEqual([first]);
    expect((await replica.store.state('n1', signal))?.nextAtMs).toBe((snapshotTimeOf(first) ?? 0) + 6 * HOUR_MS);

    replica.pass(1);
    await replica.turn(signal);
    const [, second = ''] = await snapshots();
    expect(replica.verified).toEqual([first, second]);
    expect(replica.events).toEqual([first, second].map((subject) => ({ type: 'backup.created', subject })));
  });

  it('go on where they were after a restart', async () => {
    await createTakingReplica(etcd, dir).turn(signal);
    const [first = ''] = await snapshots();
    await put(keys.ca);
    const again = createTakingReplica(etcd, dir, { startMs: (snapshotTimeOf(first) ?? 0) + HOUR_MS });
    await again.turn(signal);
    expect(await snapshots()).toEqual([first]);
    again.pass(5 * HOUR_MS);
    await again.turn(signal);
    expect(await snapshots()).toHaveLength(2);
  });

  it('stamp the newest instead of taking one when nothing but bookkeeping has changed', async () => {
    const replica = createTakingReplica(etcd, dir);
    await replica.turn(signal);
    const [first = ''] = await snapshots();
    for (const key of [
      `${keys.root}events/1`,
      keys.backupState('n2'),
      keys.jobs.lane('n1-e0'),
      keys.jobs.worker('n1-abc'),
    ])
      await put(key);
    replica.pass(6 * HOUR_MS);
    await replica.turn(signal);
    expect(await snapshots()).toEqual([first]);
    expect((await replica.store.find('n1', first, signal))?.record?.currentAtMs).toBe(
      (snapshotTimeOf(first) ?? 0) + 6 * HOUR_MS,
    );

    await put(keys.user('somebody'));
    replica.pass(6 * HOUR_MS);
    await replica.turn(signal);
    expect(await snapshots()).toHaveLength(2);
  });

  it('never stamp one that did not stand the test, or whose file is gone', async () => {
    const replica = createTakingReplica(etcd, dir);
    await replica.turn(signal);
    const [first = ''] = await snapshots();
    const broken: Verification = {
      ...good,
      checks: [{ check: 'footer', outcome: 'failed', detail: 'a byte has changed' }],
    };
    await replica.store.change(
      { replica: 'n1', name: first },
      (record) => record && { ...record, verification: broken },
      { signal },
    );
    replica.pass(6 * HOUR_MS);
    await replica.turn(signal);
    const [, second = ''] = await snapshots();
    expect(second).not.toBe('');
    await rm(join(dir, second));
    replica.pass(6 * HOUR_MS);
    await replica.turn(signal);
    expect((await snapshots()).at(-1)).not.toBe(first);
  });

  it('leave it to the replica that is first in the line, until that is late', async () => {
    const second = createTakingReplica(etcd, dir, { name: 'n2' });
    second.others.push({ name: 'n1', isReachable: true, isLeader: false });
    const first = createTakingReplica(etcd, dir);
    await first.state.tell(signal);
    await second.turn(signal);
    expect(await snapshots()).toEqual([]);
    expect((await second.store.state('n2', signal))?.nextAtMs).toBeNull();
    second.pass(600_000);
    await second.turn(signal);
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('replicas that start together and find nothing', () => {
  it('take one for the cluster, not one each', async () => {
    const replicas = [];
    for (const name of ['n1', 'n2', 'n3']) {
      await mkdir(join(dir, name));
      replicas.push(createTakingReplica(etcd, join(dir, name), { name }));
    }
    await Promise.all(replicas.map((replica) => replica.turn(signal)));
    await Promise.all(replicas.map((replica) => replica.turn(signal)));
    const taken = await Promise.all(
      ['n1', 'n2', 'n3'].map(async (name) => (await readdir(join(dir, name))).filter((one) => one.endsWith('.db'))),
    );
    expect(taken.flat()).toHaveLength(1);
  });
});

describe('after a restore', () => {
  const restoredAt = Date.UTC(2026, 5, 6, 3, 15);
  const fewest = { retention: { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } };

  it('one backup is taken, once the restore has settled; those of before stay for a week', async () => {
    const before = createTakingReplica(etcd, dir, { startMs: restoredAt - 24 * HOUR_MS, generation: 1 });
    for (let at = 0; at < 3; at += 1) {
      await before.taker.take({ origin: 'on-demand', signal });
      before.pass(HOUR_MS);
    }
    const old = await snapshots();
    const after = createTakingReplica(etcd, dir, {
      startMs: restoredAt,
      generationSinceMs: restoredAt,
      policy: fewest,
    });
    await after.turn(signal);
    expect(await snapshots()).toEqual(old);
    after.pass(300_000);
    await after.turn(signal);
    await after.turn(signal);
    expect(await snapshots()).toHaveLength(old.length + 1);
    after.pass(7 * 24 * HOUR_MS);
    await after.taker.prune(signal);
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('a backup that fails', () => {
  it('is told once, kept as the state, and tried again after a minute', async () => {
    const replica = createTakingReplica(etcd, dir);
    await rename(dir, `${dir}-away`);
    await expect(replica.turn(signal)).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 1,
      lastFailure: { code: 'BACKUP_DIR_UNUSABLE' },
      freeBytes: null,
    });
    await replica.turn(signal);
    replica.pass(60_000);
    await expect(replica.turn(signal)).rejects.toMatchObject({ code: 'BACKUP_DIR_UNUSABLE' });
    expect(replica.events).toEqual([{ type: 'backup.failed', subject: 'n1' }]);

    await rename(`${dir}-away`, dir);
    replica.pass(120_000);
    await replica.turn(signal);
    expect(await replica.store.state('n1', signal)).toMatchObject({ failuresInRow: 0, lastFailure: null });
    expect(await snapshots()).toHaveLength(1);
  });
});

describe('pruning', () => {
  const old = async (hoursAgo: number): Promise<string> => {
    const name = snapshotNameAt(Date.UTC(2026, 5, 6, 3) - hoursAgo * HOUR_MS);
    await writeFile(join(dir, name), 'x');
    await writeFile(join(dir, manifestNameOf(name)), '{}');
    return name;
  };
  const plain = { retention: { newest: 2, hourly: 0, daily: 0, weekly: 0, monthly: 0 } };

  it('keeps the newest, with what is told of them, and never touches a foreign file', async () => {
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
    const replica = createTakingReplica(etcd, dir, { policy: plain });
    const { name } = await replica.taker.take({ origin: 'on-demand', signal });
    const kept = [names[2] ?? '', name];
    expect((await readdir(dir)).sort()).toEqual([...foreign, 'sub', ...kept, ...kept.map(manifestNameOf)].sort());
  });

  it('holds the newest that is verified, whatever its age', async () => {
    const replica = createTakingReplica(etcd, dir, { policy: plain });
    const { name: first } = await replica.taker.take({ origin: 'on-demand', signal });
    await replica.store.change(
      { replica: 'n1', name: first },
      (record) => record && { ...record, verification: good },
      { signal },
    );
    for (let i = 0; i < 3; i += 1) {
      replica.pass(HOUR_MS);
      await replica.taker.take({ origin: 'on-demand', signal });
    }
    expect((await snapshots())[0]).toBe(first);
    expect(await snapshots()).toHaveLength(3);
    expect((await replica.store.listOf('n1', signal)).map(({ name }) => name)).toEqual(await snapshots());
  });

  it('that fails is shown and does not fail the backup', async () => {
    const replica = createTakingReplica(etcd, dir, { policy: plain });
    const stuck = await old(9);
    await rm(join(dir, stuck));
    // A directory of that name cannot be removed as a file.
    await mkdir(join(dir, stuck));
    for (let i = 0; i < 2; i += 1) {
      await replica.taker.take({ origin: 'on-demand', signal });
      replica.pass(HOUR_MS);
    }
    expect(await replica.store.state('n1', signal)).toMatchObject({
      failuresInRow: 0,
      lastFailure: { message: expect.any(String) },
    });
    expect(await snapshots()).toHaveLength(3);
  });
});
