// @module-tag extended
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { DatabaseUsageSchema, type DefragmentStatus, DefragmentStatusSchema } from '@quorate/core/api/database';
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
  run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA }, maintenance: BY_HAND });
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

let kept = 0;
const BY_HAND = { auto_defragment: false };

/** Writes until etcd refuses. One key over and over: nearly all of it is history. */
const fillUp = async (key: () => string): Promise<void> => {
  for (;;) {
    const refused = await etcd
      .txn({ compares: [], then: [{ kind: 'put', key: key(), value: bytes('x'.repeat(900_000)) }] })
      .then(
        () => null,
        (error: unknown) => error,
      );
    if (refused === null) continue;
    expect(refused).toMatchObject({ code: 'NO_SPACE' });
    return;
  }
};
const status = async () => ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));
const write = (name: string) => replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name });
const reclaimed = async (): Promise<DefragmentStatus> => {
  const begun = DefragmentStatusSchema.parse(await replica.call('mutation', 'database.defragment'));
  expect(begun).toMatchObject({ phase: 'running', replica: 'n0' });
  const state = async () => DefragmentStatusSchema.parse(await replica.call('query', 'database.defragmentStatus'));
  await expect.poll(async () => (await state()).phase, { timeout: 30_000 }).not.toBe('running');
  return state();
};

describe('a full database', () => {
  it('refuses writes by name, and goes on reading, telling and showing what fills it', async () => {
    await fillUp(() => 'filler/one');
    await expect(write('late')).rejects.toThrow('NO_SPACE');
    await expect
      .poll(async () => (await status()).healthChecks.map(({ code }) => code), { timeout: 10_000 })
      .toContain('ALARM_NOSPACE');
    expect((await status()).healthChecks.find(({ code }) => code === 'ALARM_NOSPACE')?.remedy).toContain(
      'quorate cluster defrag',
    );
    await expect(replica.call('query', 'events.list', { limit: 5 })).resolves.toMatchObject({
      events: expect.any(Array),
    });
    const usage = DatabaseUsageSchema.parse(await replica.call('query', 'database.usage'));
    expect(usage).toMatchObject({ isFull: true, isComplete: true, quotaBytes: QUOTA });
    expect(usage.families[0]).toEqual({ name: '/filler/', keys: 1, bytes: 900_010 });
  });

  it('serves again after a restart, although its start can write nothing', async () => {
    await run.stop();
    run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA }, maintenance: BY_HAND });
    await expect(write('late')).rejects.toThrow('NO_SPACE');
  }, 60_000);

  it('is reclaimed by one call, and takes writes again', async () => {
    const end = await reclaimed();
    expect(end).toMatchObject({ phase: 'done', error: null });
    expect(end.steps.map(({ action, member, phase }) => [action, member, phase])).toEqual([
      ['compact', null, 'done'],
      ['defragment', 'n0', 'done'],
      ['disarm', null, 'done'],
    ]);
    const [, defragmented] = end.steps;
    expect(defragmented?.bytesBefore).toBeGreaterThan(QUOTA / 2);
    expect(defragmented?.bytesAfter).toBeLessThan(QUOTA / 4);
    await expect(write('in time')).resolves.toBeDefined();
    await expect
      .poll(async () => (await status()).healthChecks.map(({ code }) => code), { timeout: 10_000 })
      .not.toContain('ALARM_NOSPACE');
  });

  it('leaves an entry of the audit log and an event behind', async () => {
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
            detail: expect.stringMatching(/^Requested by .*\. Database size on n0: [\d.]+ \w+ → [\d.]+ \w+$/),
          }),
        ]),
      });
  });

  it('takes what makes room at once, also where all of it is in use, and no new jobs', async () => {
    await run.stop();
    run = await replica.serve({ etcd: { quota_backend_bytes: QUOTA } });
    const runAt = new Date(Date.now() + 86_400_000).toISOString();
    const job = { kind: 'maintenance.compact', payload: {}, runAt };
    const { job: waiting } = (await replica.call('mutation', 'jobs.enqueue', job)) as { job: { id: string } };
    const { token } = (await write('to be revoked')) as { token: { id: string } };
    const ends = [
      () => replica.call('mutation', 'jobs.cancel', { id: waiting.id }),
      () => replica.call('mutation', 'jobs.remove', { id: waiting.id }),
      () => replica.call('mutation', 'joinTokens.revoke', { id: token.id }),
    ];
    for (const [at, end] of ends.entries()) {
      await fillUp(() => `kept/${at}/${kept++}`);
      await expect(end()).resolves.toBeDefined();
    }
    // As soon as this replica has looked at the etcd that began anew.
    const enqueue = () =>
      replica
        .call('mutation', 'jobs.enqueue', { kind: 'backup.snapshot', payload: {}, runAt })
        .then(() => 'taken', String);
    await expect.poll(enqueue).toContain('new jobs are rejected');
    const { steps } = DefragmentStatusSchema.parse(await replica.call('query', 'database.defragmentStatus'));
    expect(steps.at(-1)?.message).toContain('delete unneeded data');
  }, 90_000);
});
