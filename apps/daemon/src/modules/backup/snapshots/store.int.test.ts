import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createBackupsStore } from './store';
import { makeCatalogueRecord } from './testing/backup-fixtures';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.83.1' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
});

const signal = AbortSignal.timeout(60_000);
const NAME = snapshotNameAt(Date.UTC(2026, 5, 6, 3, 15));
const at = { replica: 'n1', name: NAME };
const record = (part: Partial<CatalogueRecord> = {}) => makeCatalogueRecord({ name: NAME }, part);
const store = () => createBackupsStore(server.client);
const state = (replica: string, failuresInRow: number): BackupState => ({
  v: 1,
  replica,
  policy: {
    enabled: true,
    intervalMs: 1,
    dir: '/b',
    retention: { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
    each: false,
    copies: true,
    targetAgeMs: 1,
  },
  freeBytes: null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow,
  nextAtMs: null,
});

describe('records of snapshots', () => {
  it('are written, changed and deleted, and listed for one replica or for all', async () => {
    const backups = store();
    await backups.change(at, () => record(), { signal });
    await backups.change({ ...at, replica: 'n10' }, () => record({ copiedFrom: 'n1' }), { signal });
    await backups.change(at, (before) => before && { ...before, currentAtMs: 7 }, { signal });
    expect(
      (await backups.list(signal)).map(({ replica, name, record: found }) => [
        replica,
        name,
        found?.currentAtMs,
        found?.copiedFrom,
      ]),
    ).toEqual([
      ['n1', NAME, 7, null],
      ['n10', NAME, record().currentAtMs, 'n1'],
    ]);
    expect((await backups.listOf('n1', signal)).map(({ replica }) => replica)).toEqual(['n1']);
    expect(await backups.change(at, () => null, { signal })).toBeNull();
    expect(await backups.find('n1', NAME, signal)).toBeNull();
  });

  it('that several change at once hold the change of each', async () => {
    const backups = store();
    await backups.change(at, () => record({ currentAtMs: 0 }), { signal });
    await Promise.all(
      // Each adds something else: no two of them ever want to write the same.
      Array.from({ length: 8 }, (_, bit) =>
        backups.change(at, (before) => before && { ...before, currentAtMs: before.currentAtMs + 2 ** bit }, { signal }),
      ),
    );
    expect((await backups.find('n1', NAME, signal))?.record?.currentAtMs).toBe(255);
  });

  it('stay untouched by a change that finds nothing to do', async () => {
    const backups = store();
    await backups.change(at, () => record(), { signal });
    const before = await backups.find('n1', NAME, signal);
    expect(await backups.change(at, () => undefined, { signal })).toEqual(record());
    expect(await backups.change({ ...at, replica: 'n2' }, (none) => none, { signal })).toBeNull();
    expect((await backups.find('n1', NAME, signal))?.modRevision).toBe(before?.modRevision);
  });

  it('that cannot be read, or lie under the name of another file, are found without what they hold, and can be written anew', async () => {
    const backups = store();
    const other = snapshotNameAt(0);
    await server.client.txn({
      compares: [],
      then: [
        { kind: 'put', key: keys.snapshot('n1', NAME), value: bytes('not json') },
        { kind: 'put', key: keys.snapshot('n1', other), value: bytes(JSON.stringify(record())) },
      ],
    });
    expect((await backups.list(signal)).map(({ name, record: found }) => [name, found])).toEqual([
      [other, null],
      [NAME, null],
    ]);
    await backups.change(at, (before) => (before === null ? record() : before), { signal });
    expect((await backups.find('n1', NAME, signal))?.record).toEqual(record());
  });

  it('are all listed, in order, when there are more than one page', async () => {
    const backups = store();
    const names = Array.from({ length: 450 }, (_, index) => snapshotNameAt(index * 1_000));
    for (let from = 0; from < names.length; from += 50)
      await Promise.all(
        names
          .slice(from, from + 50)
          .map((name) => backups.change({ replica: 'n1', name }, () => makeCatalogueRecord({ name }), { signal })),
      );
    expect((await backups.list(signal)).map(({ name }) => name)).toEqual(names);
  });
});

describe('how backups go', () => {
  it('is told by each replica, and changed by its parts at once', async () => {
    const backups = store();
    expect(await backups.state('n1', signal)).toBeNull();
    const raise = () =>
      backups.changeState('n1', (before) => state('n1', (before?.failuresInRow ?? 0) + 1), { signal });
    await Promise.all([raise(), raise(), raise()]);
    await backups.changeState('n2', () => state('n2', 0), { signal });
    await backups.changeState('n2', () => undefined, { signal });
    expect((await backups.states(signal)).map(({ replica, failuresInRow }) => [replica, failuresInRow])).toEqual([
      ['n1', 3],
      ['n2', 0],
    ]);
  });
});

describe('a wish that a file goes', () => {
  it('stands until the file is gone, and goes with its record', async () => {
    const backups = store();
    await backups.change(at, () => record(), { signal });
    await backups.wishDeletion(at, { v: 1, by: 'ada', atMs: 5 }, { signal });
    await backups.wishDeletion(at, { v: 1, by: 'bob', atMs: 6 }, { signal });
    expect(await backups.deletions(signal)).toEqual([{ ...at, deletion: { v: 1, by: 'ada', atMs: 5 } }]);
    await backups.forget(at, { signal });
    await backups.forget(at, { signal });
    expect([await backups.deletions(signal), await backups.list(signal)]).toEqual([[], []]);
  });

  it('is heard of, as are changed records, but not how backups go', async () => {
    const backups = store();
    const stop = new AbortController();
    const heard: string[] = [];
    const following = (async () => {
      for await (const replicas of backups.changes(stop.signal)) {
        heard.push(...replicas);
        if (heard.includes('n3')) stop.abort();
      }
    })().catch(() => undefined);
    // A watch begins when etcd has heard of it: said again until it is heard.
    while (!stop.signal.aborted) {
      await backups.changeState('n1', () => state('n1', 0), { signal });
      await backups.wishDeletion({ ...at, replica: 'n2' }, { v: 1, by: 'ada', atMs: 5 }, { signal });
      await backups.forget({ ...at, replica: 'n2' }, { signal });
      await backups.change({ ...at, replica: 'n3' }, (before) => (before === null ? record() : null), { signal });
    }
    await following;
    expect(heard).not.toContain('n1');
  });
});
