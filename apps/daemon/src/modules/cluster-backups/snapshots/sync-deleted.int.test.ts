// Tests the recovery period of a replica's own snapshots, with a real etcd.

import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { formatSnapshotName, manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { HOUR_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createDeletedFiles } from './deleted-files';
import { listSnapshots } from './snapshot-dir';
import { createBackupsStore } from './store';
import { syncDeleted } from './sync-deleted';
import { makeManifest } from './testing/backup-fixtures';

const { signal } = new AbortController();
const START_MS = Date.UTC(2026, 0, 1);
const atHour = (hour: number): string => formatSnapshotName(START_MS + hour * HOUR_MS);

let etcd: ServiceEtcd;
beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.105.64' });
});
afterAll(() => etcd?.stop());

/** Creates snapshots at the hours 0, 6 and 12. The clock starts at hour 18. */
const setUp = async (isRetentionExplicit = false) => {
  await etcd.clear();
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-deleted-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const dir = join(dataDir, 'backups');
  await mkdir(dir);
  const names = [0, 6, 12].map(atHour);
  for (const name of names) {
    await writeFile(join(dir, name), 'original');
    await writeFile(join(dir, manifestFileName(name)), JSON.stringify(makeManifest({ name })));
  }
  const time = { hour: 18 };
  const clock = { now: () => START_MS + time.hour * HOUR_MS };
  const file = { recovery_period: 48 * HOUR_MS, interval: 6 * HOUR_MS, retention: 2 };
  const files = createDeletedFiles({ file, isRetentionExplicit, dataDir, clock });
  const store = createBackupsStore(etcd.client);
  const sync = (current = dir) =>
    syncDeleted({ store, deletedFiles: files, dir: current, replica: 'n1', clock, logger: silentLogger }, signal);
  const listDeleted = async () => (await files.list(dir)).map(({ copy }) => copy.name).sort();
  const changeRecords = async (change: object) => {
    for (const { record, ...found } of await store.listDeleted(signal))
      await store.writeDeleted({ ...found, record: record && { ...record, ...change } }, signal);
  };
  return { dataDir, dir, names, time, clock, files, store, sync, listDeleted, changeRecords };
};

it('removes a deleted snapshot at its deadline, whatever its record says', async () => {
  const { dir, time, files, store, sync, listDeleted, changeRecords } = await setUp();
  await files.discard(dir, atHour(0), 'request');
  await sync();
  await changeRecords({ untilMs: 0 });
  time.hour += 47;
  await sync();
  expect([await listSnapshots(dir), await listDeleted()]).toEqual([[6, 12].map(atHour), [atHour(0)]]);
  time.hour += 1;
  await sync();
  expect([await listDeleted(), await store.listDeleted(signal)]).toEqual([[], []]);
});

it('undeletes the original into a new directory, even if an import with its name was deleted too', async () => {
  const { dataDir, dir, time, clock, files, store, sync, changeRecords } = await setUp();
  const name = atHour(0);
  await files.discard(dir, name, 'request');
  await writeFile(join(dir, name), 'imported');
  time.hour -= 1;
  await files.discard(dir, name, 'request');
  const next = join(dataDir, 'next');
  await mkdir(next);
  await sync(next);
  await changeRecords({ isUndeleteRequested: true });
  await sync(next);
  expect(await readFile(join(next, name), 'utf8')).toBe('original');
  expect((await store.find('n1', name, signal))?.record?.keptUntilMs).toBeGreaterThan(clock.now());
});

it.each([
  [true, []],
  [false, [atHour(0)]],
])('rotates permanently only under the retention of a configuration file (%s)', async (isExplicit, expected) => {
  const { dir, names, files, listDeleted } = await setUp(isExplicit);
  await files.expire(dir, atHour(0), names);
  expect(await listDeleted()).toEqual(expected);
});
