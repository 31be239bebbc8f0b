/** What a call costs etcd when there is much of everything: reads, keys walked and keys sent are counted. */
// @module-tag extended
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListJobsInputSchema } from '@quorate/core/api/jobs';
import { manifestNameOf, snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { makeJobId } from '@quorate/core/jobs/job-id';
import { inspectSnapshotFile } from '@quorate/etcd/stored-snapshot';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock as clock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger as logger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createRestoreStore } from '../modules/backup/restore/store';
import { createSnapshotsLook } from '../modules/backup/snapshots/backups';
import { refreshCatalogue } from '../modules/backup/snapshots/catalogue';
import { createBackupsStore } from '../modules/backup/snapshots/store';
import { makeCatalogueRecord, makeManifest } from '../modules/backup/snapshots/testing/backup-fixtures';
import { listJobs } from '../modules/jobs/queue/list-jobs';
import { ensureQueue } from '../modules/jobs/store/queues-store';
import { createQueuesReader } from '../modules/jobs/store/read-store';
import { createAuditLog } from '../platform/audit/audit-log';
import { createAuditStore } from '../platform/audit/store';
import { createEventLog } from '../platform/events/event-log';
import { createEventsStore } from '../platform/events/store';
import { keys } from '../platform/store/keys';
import { countingEtcd, putAll } from '../platform/store/testing/counting-etcd';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.88.43' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const signal = new AbortController().signal;
const many = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const T0 = Date.UTC(2026, 0, 1);

describe('a long audit log', () => {
  const setUp = async () => {
    const hash = '0'.repeat(64);
    const actor = { kind: 'anonymous', name: '', id: null, role: null };
    const entry = {
      v: 1,
      at: new Date(T0).toISOString(),
      actor,
      from: '',
      replica: '',
      action: 'a',
      input: '',
      before: null,
      after: null,
      result: 'done',
    };
    const rows = many(3_000, (at) => ({
      ...entry,
      seq: at + 1,
      target: at === 1_500 ? 'Say "Hi"' : '',
      code: null,
      requestId: '',
      prevHash: hash,
      hash,
    }));
    await putAll(server.client, [
      ...rows.map((row) => [keys.auditEntry(row.seq), row] as const),
      [keys.auditHead, { v: 1, seq: rows.length, hash }],
    ]);
    const { etcd, costOf } = countingEtcd(server.client);
    const store = createAuditStore(etcd);
    return { costOf, store, log: createAuditLog({ store, clock, replica: 'n1' }) };
  };

  it('is read no further than a page goes, wherever that lies', async () => {
    const { log, store, costOf } = await setUp();
    expect(await costOf(() => log.list({ limit: 50, cursor: '100' }, signal))).toMatchObject({ walked: 50, sent: 50 });
    expect(await costOf(() => store.range(1, 100))).toEqual({ reads: 1, walked: 100, sent: 100 });
  });

  it('is read on behind a gap, so that a copy shows it', async () => {
    const { store } = await setUp();
    await server.client.txn({
      compares: [],
      then: [{ kind: 'delete', key: keys.auditEntry(2), through: keys.auditEntry(900) }],
    });
    expect((await store.range(1, 2)).entries.map(({ seq }) => seq)).toEqual([1, 901]);
  });

  it('finds what JSON writes otherwise than it was asked for', async () => {
    const { log } = await setUp();
    expect(await log.list({ limit: 50, target: 'Say "Hi"' }, signal)).toMatchObject({
      entries: [{ seq: 1_501 }],
      nextCursor: '1001',
      searched: 2_000,
    });
  });
});

describe('many events', () => {
  it('cost a page its own keys, and a search goes on behind all that it has passed over', async () => {
    const { etcd, costOf } = countingEtcd(server.client);
    const store = createEventsStore(etcd);
    const event = (at: number) =>
      ({
        v: 1,
        id: createEventId(T0 + at * 9_000),
        type: 'token.created',
        event_src_id: 'n1',
        at: '',
        subject: `s${at}.`,
        detail: 'X',
      }) as const;
    const puts = await Promise.all(many(3_000, (at) => store.toPut(event(at))));
    for (const at of [0, 1_000, 2_000]) await etcd.txn({ compares: [], then: puts.slice(at, at + 1_000) });
    const log = createEventLog({ store, clock, logger, memberName: 'n1', signal });
    await log.list({ limit: 50 }, signal);
    expect(await costOf(() => log.list({ limit: 50 }, signal))).toMatchObject({ reads: 1, walked: 51 });
    const first = await log.list({ limit: 50, text: 's999. x' }, signal);
    expect(first.events).toEqual([]);
    expect(await log.list({ limit: 50, text: 's999. x', cursor: first.nextCursor ?? '' }, signal)).toMatchObject({
      events: [{ subject: 's999.' }],
      nextCursor: null,
    });
  });
});

describe('the plan of a restore', () => {
  it('does not have etcd walk all keys that are left for each page of them', async () => {
    await putAll(
      server.client,
      many(30_000, (at) => [keys.auditEntry(at), 0]),
    );
    const { etcd, costOf } = countingEtcd(server.client);
    const { walked } = await costOf(async () =>
      expect(await createRestoreStore(etcd).kindsSince(0n, signal)).toMatchObject({ audit: { total: 30_000 } }),
    );
    expect(walked).toBeLessThan(200_000);
  });
});

describe('many jobs', () => {
  it('that wait for their time are not gone through for those that are counted as none', async () => {
    const { etcd, costOf } = countingEtcd(server.client);
    const queueId = await ensureQueue(etcd, { queue: 'default', kind: null, replica: null }, signal);
    const retry = { attempts: 1, first: 1, factor: 1, cap: 1 };
    const record = {
      v: 1,
      kind: 'a',
      queue: 'default',
      payload: {},
      createdAtMs: T0,
      createdBy: '',
      attempts: 0,
      retry,
      runAtMs: T0,
    };
    const ids = many(3_000, (at) => makeJobId({ queueId, shard: '00', priority: 5, nowMs: T0 + at, tail: '00000000' }));
    await putAll(etcd, [
      ...ids.map((id) => [keys.jobs.waiting(id), record] as const),
      [keys.jobs.count('l', queueId, 'live'), { scheduled: ids.length }],
    ]);
    const list = () => listJobs({ etcd, counts: createQueuesReader(etcd) }, ListJobsInputSchema.parse({}), signal);
    expect((await list()).jobs.map(({ id }) => id)).toEqual(ids.slice(0, 50));
    expect((await costOf(list)).sent).toBeLessThan(150);
  });

  it('that were counted hour by hour are summed from the counts that have changed', async () => {
    const { etcd, costOf } = countingEtcd(server.client);
    const queueId = await ensureQueue(etcd, { queue: 'default', kind: null, replica: null }, signal);
    await putAll(
      etcd,
      many(2_000, (at) => [keys.jobs.count('l', queueId, `succeeded-${at}`), { succeeded: 2 }]),
    );
    const queues = createQueuesReader(etcd);
    await queues(signal);
    await putAll(etcd, [[keys.jobs.count('l', queueId, 'succeeded-7'), { succeeded: 3 }]]);
    expect((await costOf(() => queues(signal))).sent).toBe(2);
    expect(await queues(signal)).toMatchObject([{ counts: { succeeded: 4_001 } }]);
  });
});

describe('many snapshots', () => {
  const names = many(100, (at) => snapshotNameAt(T0 + at * 3_600_000));

  it('are put together again only when a record or a member has changed', async () => {
    await putAll(
      server.client,
      names.map((name) => [keys.snapshot('n1', name), makeCatalogueRecord({ name })]),
    );
    const member = { name: 'n1', isReachable: true, isLeader: true };
    const look = createSnapshotsLook({
      store: createBackupsStore(server.client),
      view: () => ({ clusterId: 'c1', generation: 1 }),
      replicas: () => [member],
    });
    expect(await look(signal)).toBe(await look(signal));
    member.isReachable = false;
    expect((await look(signal))[0]?.copies).toMatchObject([{ isReachable: false }]);
  });

  it('are read from the disk a part at each look, so that a change that nobody heard of is found in the end', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-years-'));
    onTestFinished(() => rm(dir, { recursive: true, force: true }));
    const describeAll = (durationMs: number) =>
      Promise.all(
        names.map((name) =>
          writeFile(join(dir, manifestNameOf(name)), JSON.stringify(makeManifest({ name, durationMs }))),
        ),
      );
    await Promise.all([describeAll(1), ...names.map((name) => writeFile(join(dir, name), ''))]);
    const store = createBackupsStore(server.client);
    const deps = { store, dir, inspect: inspectSnapshotFile, replica: 'n1', clock, logger, agreed: new Set<string>() };
    const look = async (): Promise<number> => {
      await refreshCatalogue(deps, signal);
      return (await store.list(signal)).filter(({ record }) => record?.manifest.durationMs === 2).length;
    };
    await look();
    await describeAll(2);
    expect([await look(), await look(), await look(), await look()]).toEqual([32, 64, 96, 100]);
  });
});
