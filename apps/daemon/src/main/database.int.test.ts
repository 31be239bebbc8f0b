// Fills the database of an in-process replica up to a small quota. The tests run in order and share the replica.

// @module-tag extended
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { DatabaseUsageSchema } from '@quorate/core/api/database';
import { type Task, TaskSchema } from '@quorate/core/api/tasks';
import type { EtcdClient } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { bytes } from '@quorate/etcd/testing/bytes';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const QUOTA = 16_777_216;
let replica: LocalReplica;
let run: Run;
let etcd: EtcdClient;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.88.11', 'n0');
  run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA }, maintenance: MANUAL_DEFRAGMENTATION });
  const pki = (name: string) => readFile(join(replica.dataDir, 'pki', name), 'utf8');
  etcd = createEtcdClient({
    url: 'https://127.0.88.11:2379',
    caPem: await pki('client-ca.crt'),
    certPem: await pki('client.crt'),
    keyPem: await pki('client.key'),
  });
}, 60_000);
afterAll(async () => {
  etcd?.close();
  await replica?.remove();
});

let keyCounter = 0;
const MANUAL_DEFRAGMENTATION = { auto_defragment: false };

/** Writes until etcd reports that it is full. `key` must return new keys, because old revisions are compacted. */
const fillDatabase = async (key: () => string): Promise<void> => {
  for (;;) {
    const writeError = await etcd
      .txn({ compares: [], then: [{ kind: 'put', key: key(), value: bytes('x'.repeat(900_000)) }] })
      .then(
        () => null,
        (error: unknown) => error,
      );
    if (writeError === null) continue;
    expect(writeError).toMatchObject({ code: 'NO_SPACE' });
    return;
  }
};
const getStatus = async () => ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const write = (name: string) => replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name });
const defragment = async (): Promise<Task> => {
  const { id } = TaskSchema.parse(await replica.call('mutation', 'database.defragment'));
  const read = async () => TaskSchema.parse(await replica.call('query', 'tasks.get', { id }));
  // The replica can restart its etcd in the meantime.
  await expect.poll(async () => (await read()).endedAt, { timeout: 30_000 }).toEqual(expect.any(String));
  return read();
};

describe('a full database', () => {
  it('rejects writes with NO_SPACE, but still serves reads, reports the alarm and shows the space usage', async () => {
    await fillDatabase(() => (keyCounter++ === 0 ? 'filler/one' : `removed/${keyCounter}`));
    await etcd.txn({ compares: [], then: [{ kind: 'delete', key: 'removed/', through: 'removed/~' }] });
    await expect(write('late')).rejects.toThrow('NO_SPACE');
    await expect
      .poll(async () => (await getStatus()).healthChecks.map(({ code }) => code), { timeout: 10_000 })
      .toContain('ALARM_NOSPACE');
    expect((await getStatus()).healthChecks.find(({ code }) => code === 'ALARM_NOSPACE')?.remedy).toContain(
      'quorate cluster database --defrag',
    );
    await expect(replica.call('query', 'events.list', { limit: 5 })).resolves.toMatchObject({
      events: expect.any(Array),
    });
    const usage = DatabaseUsageSchema.parse(await replica.call('query', 'database.usage'));
    expect(usage).toMatchObject({ isFull: true, isComplete: true, quotaBytes: QUOTA });
    expect(usage.families[0]).toEqual({ name: '/filler/', keys: 1, bytes: 900_010 });
    expect(usage.budgets.find(({ name }) => name === 'events')).toMatchObject({ limitBytes: QUOTA / 32 });
  });

  it('serves again after a restart, although the startup cannot write', async () => {
    await run.stop();
    run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA }, maintenance: MANUAL_DEFRAGMENTATION });
    await expect(write('late')).rejects.toThrow('NO_SPACE');
  }, 60_000);

  it('accepts writes again after one defragmentation request', async () => {
    const result = await defragment();
    expect(result).toMatchObject({ kind: 'database.reclaim', state: 'succeeded' });
    await expect
      .poll(async () => (await getStatus()).members[0]?.dbSizeBytes, { timeout: 10_000 })
      .toBeLessThan(QUOTA / 4);
    await expect(write('in time')).resolves.toBeDefined();
    await expect
      .poll(async () => (await getStatus()).healthChecks.map(({ code }) => code), { timeout: 10_000 })
      .not.toContain('ALARM_NOSPACE');
  });

  it('records the defragmentation in the audit log and as an event', async () => {
    const audit = async () =>
      ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 20 })).entries;
    await expect
      .poll(async () => (await audit()).map(({ action, result }) => `${action} ${result}`), { timeout: 10_000 })
      .toContain('database.defragment done');
    await expect
      .poll(() => replica.call('query', 'events.list', { limit: 20 }), { timeout: 10_000 })
      .toMatchObject({
        events: expect.arrayContaining([
          expect.objectContaining({
            type: 'database.defragmented',
            subject: 'n0',
            detail: 'The database was full',
          }),
        ]),
      });
  });

  it('accepts operations that free space even when all data is in use, but rejects the jobs of users', async () => {
    await run.stop();
    run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA } });
    const runAt = new Date(Date.now() + 86_400_000).toISOString();
    const job = { kind: 'maintenance.compact', payload: {}, runAt };
    const { job: waiting } = (await replica.call('mutation', 'jobs.enqueue', job)) as { job: { id: string } };
    const { token } = (await write('to be revoked')) as { token: { id: string } };
    const cleanups = [
      () => replica.call('mutation', 'jobs.cancel', { id: waiting.id }),
      () => replica.call('mutation', 'jobs.remove', { id: waiting.id }),
      () => replica.call('mutation', 'joinTokens.revoke', { id: token.id }),
    ];
    for (const [index, cleanup] of cleanups.entries()) {
      await fillDatabase(() => `kept/${index}/${keyCounter++}`);
      await expect(cleanup()).resolves.toBeDefined();
    }
    // Users' jobs are rejected once the replica has polled the restarted etcd.
    const enqueue = (kind: string) =>
      replica.call('mutation', 'jobs.enqueue', { kind, payload: {}, runAt }).then(() => 'taken', String);
    await expect.poll(() => enqueue('report.build'), { timeout: 20_000 }).toContain('no space left for jobs');
    expect(await enqueue('backup.snapshot')).toBe('taken');
    // Free pages count toward etcd's quota, so it can take several rounds until live data fills the database.
    const refillAndDefragment = async () => {
      await fillDatabase(() => `kept/more/${keyCounter++}`);
      await defragment();
      return (await getStatus()).healthChecks.map(({ code }) => code);
    };
    await expect.poll(refillAndDefragment, { timeout: 60_000 }).toContain('DATABASE_NEARLY_FULL');
  }, 150_000);
});
