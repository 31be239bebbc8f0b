// Tests the backups store against a real etcd.

import type { BackupState, CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createBackupsStore } from './store';
import { makeCatalogRecord } from './testing/backup-fixtures';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.83.1' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
});

const signal = AbortSignal.timeout(60_000);
const NAME = formatSnapshotName(Date.UTC(2026, 5, 6, 3, 15));
const copy = { replica: 'n1', name: NAME };
const record = (overrides: Partial<CatalogRecord> = {}) => makeCatalogRecord({ name: NAME }, overrides);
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
  fileRules: toRulesText(BackupRulesSchema.parse({})),
  explicitKeys: {},
  freeBytes: null,
  lastSuccessAtMs: null,
  lastFailure: null,
  failuresInRow,
  nextAtMs: null,
});

describe('catalog records', () => {
  it('can be created, updated, deleted and listed for one replica or all replicas', async () => {
    const backups = store();
    await backups.change(copy, () => record(), { signal });
    await backups.change({ ...copy, replica: 'n10' }, () => record({ copiedFrom: 'n1' }), { signal });
    await backups.change(copy, (before) => before && { ...before, currentAtMs: 7 }, { signal });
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
    expect((await backups.listByReplica('n1', signal)).map(({ replica }) => replica)).toEqual(['n1']);
    expect(await backups.change(copy, () => null, { signal })).toBeNull();
    expect(await backups.find('n1', NAME, signal)).toBeNull();
  });

  it('keep every one of several concurrent updates', async () => {
    const backups = store();
    await backups.change(copy, () => record({ currentAtMs: 0 }), { signal });
    await Promise.all(
      // Each update adds a different bit, so no two updates write the same value.
      Array.from({ length: 8 }, (_, bit) =>
        backups.change(copy, (before) => before && { ...before, currentAtMs: before.currentAtMs + 2 ** bit }, {
          signal,
        }),
      ),
    );
    expect((await backups.find('n1', NAME, signal))?.record?.currentAtMs).toBe(255);
  });

  it('are not written if the edit changes nothing', async () => {
    const backups = store();
    await backups.change(copy, () => record(), { signal });
    const before = await backups.find('n1', NAME, signal);
    expect(await backups.change(copy, () => undefined, { signal })).toEqual(record());
    expect(await backups.change({ ...copy, replica: 'n2' }, (none) => none, { signal })).toBeNull();
    expect((await backups.find('n1', NAME, signal))?.modRevision).toBe(before?.modRevision);
  });

  it('are listed as null and can be overwritten if they are unreadable or describe another file', async () => {
    const backups = store();
    const other = formatSnapshotName(0);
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
    await backups.change(copy, (before) => (before === null ? record() : before), { signal });
    expect((await backups.find('n1', NAME, signal))?.record).toEqual(record());
  });

  it('are listed completely and in order across several pages', async () => {
    const backups = store();
    const names = Array.from({ length: 450 }, (_, index) => formatSnapshotName(index * 1_000));
    for (let from = 0; from < names.length; from += 50)
      await Promise.all(
        names
          .slice(from, from + 50)
          .map((name) => backups.change({ replica: 'n1', name }, () => makeCatalogRecord({ name }), { signal })),
      );
    expect((await backups.list(signal)).map(({ name }) => name)).toEqual(names);
  });
});

describe('backup states', () => {
  it('are stored per replica and keep concurrent updates', async () => {
    const backups = store();
    expect(await backups.state('n1', signal)).toBeNull();
    const increment = () =>
      backups.changeState('n1', (before) => state('n1', (before?.failuresInRow ?? 0) + 1), { signal });
    await Promise.all([increment(), increment(), increment()]);
    await backups.changeState('n2', () => state('n2', 0), { signal });
    await backups.changeState('n2', () => undefined, { signal });
    expect((await backups.states(signal)).map(({ replica, failuresInRow }) => [replica, failuresInRow])).toEqual([
      ['n1', 3],
      ['n2', 0],
    ]);
  });
});

describe('deletion requests', () => {
  it('keep the first request, and are deleted together with the catalog record', async () => {
    const backups = store();
    await backups.change(copy, () => record(), { signal });
    await backups.requestDeletion(copy, { v: 1, by: 'ada', atMs: 5 }, { signal });
    await backups.requestDeletion(copy, { v: 1, by: 'bob', atMs: 6 }, { signal });
    expect(await backups.deletions(signal)).toEqual([{ ...copy, deletion: { v: 1, by: 'ada', atMs: 5 } }]);
    await backups.removeRecord(copy, { signal });
    await backups.removeRecord(copy, { signal });
    expect([await backups.deletions(signal), await backups.list(signal)]).toEqual([[], []]);
  });

  it('appear in the change feed like catalog records, while backup states do not', async () => {
    const backups = store();
    const stop = new AbortController();
    const changedReplicas: string[] = [];
    const following = (async () => {
      for await (const replicas of backups.changes(stop.signal)) {
        changedReplicas.push(...replicas);
        if (changedReplicas.includes('n3')) stop.abort();
      }
    })().catch(() => undefined);
    // The watch starts asynchronously, so repeat the writes until it reports them.
    while (!stop.signal.aborted) {
      await backups.changeState('n1', () => state('n1', 0), { signal });
      await backups.requestDeletion({ ...copy, replica: 'n2' }, { v: 1, by: 'ada', atMs: 5 }, { signal });
      await backups.removeRecord({ ...copy, replica: 'n2' }, { signal });
      await backups.change({ ...copy, replica: 'n3' }, (before) => (before === null ? record() : null), { signal });
    }
    await following;
    expect(changedReplicas).not.toContain('n1');
  });
});
