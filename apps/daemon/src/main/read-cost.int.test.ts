/**
 * Measures what a request costs a real etcd that holds years of data. The tests count the reads, the keys that etcd
 * scans (`walked`) and the keys that it returns (`sent`).
 */
// @module-tag extended

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListJobsInputSchema } from '@quorate/core/api/jobs';
import { formatSnapshotName, manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { makeJobId } from '@quorate/core/jobs/job-id';
import { inspectSnapshotFile } from '@quorate/etcd/stored-snapshot';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock as clock } from '@quorate/kit/clock';
import { createEventId } from '@quorate/kit/ids';
import { silentLogger as logger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createSnapshotReader } from '../modules/cluster-backups/snapshots/backups';
import { removeSnapshot } from '../modules/cluster-backups/snapshots/snapshot-dir';
import { createBackupsStore } from '../modules/cluster-backups/snapshots/store';
import { syncCatalog } from '../modules/cluster-backups/snapshots/sync-catalog';
import { makeCatalogRecord, makeManifest } from '../modules/cluster-backups/snapshots/testing/backup-fixtures';
import { createRestoreStore } from '../modules/cluster-restore/restore/store';
import { listJobs } from '../modules/jobs/queue/list-jobs';
import { ensureQueue } from '../modules/jobs/store/queues-store';
import { createQueuesReader } from '../modules/jobs/store/read-store';
import { createAuditLog } from '../platform/audit/audit-log';
import { mapAuditClasses } from '../platform/audit/classes';
import { createAuditStore } from '../platform/audit/store';
import { createEventLog } from '../platform/events/event-log';
import { createEventsStore } from '../platform/events/store';
import { keys, keysForAudit } from '../platform/store/keys';
import { countingEtcd, putAll } from '../platform/store/testing/counting-etcd';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.88.43' });
});
afterAll(() => server?.stop());
afterEach(() => server.clear());

const signal = new AbortController().signal;
const generate = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index));
const T0 = Date.UTC(2026, 0, 1);

describe('a long audit log', () => {
  const setUp = async () => {
    const hash = '0'.repeat(64);
    const actor = { kind: 'anonymous', name: '', id: null, role: null };
    const entry = {
      v: 1,
      class: 'security',
      totalBytes: 0,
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
    const entries = generate(3_000, (index) => ({
      ...entry,
      seq: index + 1,
      target: index === 1_500 ? 'Say "Hi"' : '',
      code: null,
      requestId: '',
      prevHash: hash,
      hash,
    }));
    await putAll(server.client, [
      ...entries.map((auditEntry) => [keysForAudit('security').entry(auditEntry.seq), auditEntry] as const),
      [keysForAudit('security').head, { v: 1, seq: entries.length, hash, totalBytes: 0 }],
    ]);
    const { etcd, measureCost } = countingEtcd(server.client);
    const stores = mapAuditClasses((name) => createAuditStore(etcd, name));
    return { measureCost, store: stores.security, log: createAuditLog({ stores, clock, replica: 'n1' }) };
  };

  it('reads only the requested page, at any position', async () => {
    const { log, store, measureCost } = await setUp();
    expect(await measureCost(() => log.list({ limit: 50, cursor: '100' }, signal))).toMatchObject({
      walked: 50,
      sent: 50,
    });
    expect(await measureCost(() => store.range(1, 100))).toEqual({ reads: 1, walked: 100, sent: 100 });
  });

  it('continues reading after a gap, so that an export shows the gap', async () => {
    const { store } = await setUp();
    await server.client.txn({
      compares: [],
      then: [{ kind: 'delete', key: keysForAudit('security').entry(2), through: keysForAudit('security').entry(900) }],
    });
    expect((await store.range(1, 2)).entries.map(({ seq }) => seq)).toEqual([1, 901]);
  });

  it('finds text that is escaped in the stored JSON', async () => {
    const { log } = await setUp();
    expect(await log.list({ limit: 50, target: 'Say "Hi"' }, signal)).toMatchObject({
      entries: [{ seq: 1_501 }],
      nextCursor: '1001',
      searched: 2_000,
    });
  });
});

describe('many events', () => {
  it('reads only one page of keys per request, and continues a search after the events already scanned', async () => {
    const { etcd, measureCost } = countingEtcd(server.client);
    const store = createEventsStore(etcd);
    const event = (index: number) =>
      ({
        v: 1,
        id: createEventId(T0 + index * 9_000),
        type: 'token.created',
        event_src_id: 'n1',
        subjectId: null,
        project: null,
        at: '',
        subject: `s${index}.`,
        detail: 'X',
      }) as const;
    const puts = await Promise.all(generate(3_000, (index) => store.toPut(event(index))));
    for (const index of [0, 1_000, 2_000]) await etcd.txn({ compares: [], then: puts.slice(index, index + 1_000) });
    const log = createEventLog({ store, clock, logger, memberName: 'n1', signal });
    await log.list({ limit: 50 }, signal);
    expect(await measureCost(() => log.list({ limit: 50 }, signal))).toMatchObject({ reads: 1, walked: 51 });
    const first = await log.list({ limit: 50, text: 's999. x' }, signal);
    expect(first.events).toEqual([]);
    expect(await log.list({ limit: 50, text: 's999. x', cursor: first.nextCursor ?? '' }, signal)).toMatchObject({
      events: [{ subject: 's999.' }],
      nextCursor: null,
    });
  });
});

describe('planning a restore', () => {
  it('does not make etcd scan all remaining keys for each page', async () => {
    await putAll(
      server.client,
      generate(30_000, (index) => [keysForAudit('security').entry(index), 0]),
    );
    const { etcd, measureCost } = countingEtcd(server.client);
    const { walked } = await measureCost(async () =>
      expect(await createRestoreStore(etcd).countChangesSince(0n, signal)).toMatchObject({ audit: { total: 30_000 } }),
    );
    expect(walked).toBeLessThan(200_000);
  });
});

describe('many jobs', () => {
  it('does not scan scheduled jobs when it lists phases whose count is zero', async () => {
    const { etcd, measureCost } = countingEtcd(server.client);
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
    const ids = generate(3_000, (index) =>
      makeJobId({ queueId, shard: '00', priority: 5, nowMs: T0 + index, tail: '00000000' }),
    );
    await putAll(etcd, [
      ...ids.map((id) => [keys.jobs.waiting(id), record] as const),
      [keys.jobs.count('l', queueId), { scheduled: ids.length }],
    ]);
    const list = () => listJobs({ etcd, counts: createQueuesReader(etcd) }, ListJobsInputSchema.parse({}), signal);
    expect((await list()).jobs.map(({ id }) => id)).toEqual(ids.slice(0, 50));
    expect((await measureCost(list)).sent).toBeLessThan(150);
  });

  it('updates the totals by reading only the counters that changed', async () => {
    const { etcd, measureCost } = countingEtcd(server.client);
    const queueId = await ensureQueue(etcd, { queue: 'default', kind: null, replica: null }, signal);
    await putAll(
      etcd,
      generate(2_000, (index) => [keys.jobs.count(`l${index}`, queueId), { succeeded: 2 }]),
    );
    const queues = createQueuesReader(etcd);
    await queues(signal);
    await putAll(etcd, [[keys.jobs.count('l7', queueId), { succeeded: 3 }]]);
    expect((await measureCost(() => queues(signal))).sent).toBe(2);
    expect(await queues(signal)).toMatchObject([{ counts: { succeeded: 4_001 } }]);
  });
});

describe('many snapshots', () => {
  const names = generate(100, (index) => formatSnapshotName(T0 + index * 3_600_000));

  it('rebuilds the snapshot list only when a record or a member has changed', async () => {
    await putAll(
      server.client,
      names.map((name) => [keys.snapshot('n1', name), makeCatalogRecord({ name })]),
    );
    const member = { name: 'n1', isReachable: true, isLeader: true };
    const readSnapshots = createSnapshotReader({
      store: createBackupsStore(server.client),
      getLineage: () => ({ clusterId: 'c1', generation: 1 }),
      replicas: () => [member],
    });
    expect(await readSnapshots(signal)).toBe(await readSnapshots(signal));
    member.isReachable = false;
    expect((await readSnapshots(signal))[0]?.copies).toMatchObject([{ isReachable: false }]);
  });

  it('rereads some manifests from disk in each sync, so that an unreported change is eventually found', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-years-'));
    onTestFinished(() => rm(dir, { recursive: true, force: true }));
    const writeManifests = (durationMs: number) =>
      Promise.all(
        names.map((name) =>
          writeFile(join(dir, manifestFileName(name)), JSON.stringify(makeManifest({ name, durationMs }))),
        ),
      );
    await Promise.all([writeManifests(1), ...names.map((name) => writeFile(join(dir, name), ''))]);
    const store = createBackupsStore(server.client);
    const deps = { store, dir, inspect: inspectSnapshotFile, replica: 'n1', clock, logger, synced: new Set<string>() };
    const syncAndCountUpdated = async (): Promise<number> => {
      await syncCatalog({ ...deps, discard: removeSnapshot }, signal);
      return (await store.list(signal)).filter(({ record }) => record?.manifest.durationMs === 2).length;
    };
    await syncAndCountUpdated();
    await writeManifests(2);
    expect([
      await syncAndCountUpdated(),
      await syncAndCountUpdated(),
      await syncAndCountUpdated(),
      await syncAndCountUpdated(),
    ]).toEqual([32, 64, 96, 100]);
  });
});
