// Browses two snapshots of an in-process replica. etcdctl saves one before and one after some schedule changes.

// @module-tag extended
import { execFileSync } from 'node:child_process';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import {
  CompareRecordOutputSchema,
  DiffSnapshotOutputSchema,
  LastSeenOutputSchema,
  ListRecordKindsOutputSchema,
  ShowRecordOutputSchema,
} from '@quorate/core/api/browse';
import { ListSchedulesOutputSchema } from '@quorate/core/api/schedules';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

const BEFORE = 'quorate-20260101T000000Z.db';
const AFTER = 'quorate-20260102T000000Z.db';
const ADDRESS = '127.0.85.20';

let dir: string;
let replica: LocalReplica;
let run: Run;

const saveSnapshot = (name: string): void => {
  const pki = (file: string) => join(replica.dataDir, 'pki', file);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(
    findEtcdTool('etcdctl'),
    [`--endpoints=https://${ADDRESS}:2379`, ...tls, 'snapshot', 'save', join(dir, name)],
    { env: {}, stdio: 'ignore' },
  );
};
const putSchedule = (name: string, every: string) =>
  replica.call('mutation', 'schedules.put', {
    name,
    timing: { every },
    job: { kind: 'http.request', payload: { url: 'http://127.0.85.20:1/' } },
  });
const listOpenedSnapshots = () => readdir(join(replica.dataDir, 'opened')).catch(() => []);

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-browse-'));
  replica = await createLocalReplica(ADDRESS, 'n0');
  run = await replica.serve({ workers: { backup: { dir } } });
  await replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'first' });
  await putSchedule('nightly', '24h');
  await putSchedule('weekly', '24h');
  // Listing the audit log assigns sequence numbers to the pending entries of these changes.
  await replica.call('query', 'audit.list', {});
  saveSnapshot(BEFORE);
  await putSchedule('nightly', '12h');
  await replica.call('mutation', 'schedules.remove', { name: 'weekly' });
  await putSchedule('hourly', '1h');
  saveSnapshot(AFTER);
}, 90_000);
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('browsing the snapshots of a running replica', () => {
  it('lists every kind of record that the replica writes', async () => {
    const { kinds } = ListRecordKindsOutputSchema.parse(await replica.call('query', 'browse.kinds', { name: BEFORE }));
    const names = kinds.map(({ kind }) => kind);
    for (const kind of [
      'ca',
      'cluster-key',
      'replicas',
      'schedules',
      'join-tokens',
      'audit',
      'audit-head',
      'access/setup',
    ])
      expect(names).toContain(kind);
    expect(kinds.find(({ kind }) => kind === 'schedules')?.records).toBe(2);
  });

  it('redacts the hash of a secret, reveals it to an administrator on request, and audits that request', async () => {
    const input = { name: BEFORE, path: 'access/setup' };
    const shown = ShowRecordOutputSchema.parse(await replica.call('query', 'browse.get', input));
    expect(shown.record).toMatchObject({ isRedacted: true, problem: null, value: { sha256: '[redacted]' } });
    const revealed = ShowRecordOutputSchema.parse(await replica.call('mutation', 'browse.reveal', input));
    expect(revealed.record.value).toMatchObject({ sha256: expect.stringMatching(/^[0-9a-f]{64}$/) });
    const audit = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { action: 'browse.reveal' }));
    expect(audit.entries[0]).toMatchObject({ target: `${BEFORE} access/setup`, result: 'done' });
    expect(JSON.stringify(audit.entries)).not.toContain(
      Object.values(revealed.record.value ?? {}).find((value) => String(value).length === 64),
    );
  });

  it('compares a snapshot with the live data and with another snapshot', async () => {
    const input = { name: BEFORE, prefix: 'schedules/' };
    const liveDiff = DiffSnapshotOutputSchema.parse(await replica.call('query', 'browse.diff', input));
    const changes = liveDiff.differences.map(({ change, path }) => `${change} ${path}`);
    expect(changes).toEqual(['added schedules/hourly', 'changed schedules/nightly', 'removed schedules/weekly']);
    const snapshotDiff = DiffSnapshotOutputSchema.parse(
      await replica.call('query', 'browse.diff', { ...input, against: AFTER }),
    );
    expect(snapshotDiff.differences.map(({ change, path }) => `${change} ${path}`)).toEqual(changes);
    const record = CompareRecordOutputSchema.parse(
      await replica.call('query', 'browse.compare', { name: BEFORE, path: 'schedules/nightly' }),
    );
    expect(record.fields).toContainEqual({ field: 'timing.everyMs', before: 86_400_000, after: 43_200_000 });
    // The replica's internal bookkeeping records are not listed as differences.
    const fullDiff = DiffSnapshotOutputSchema.parse(
      await replica.call('query', 'browse.diff', { name: BEFORE, limit: 200 }),
    );
    expect(
      fullDiff.differences.filter(({ kind }) =>
        ['audit-head', 'responses', 'jobs/lanes', 'jobs/counts', 'backups/states'].includes(kind),
      ),
    ).toEqual([]);
  });

  it('finds the latest snapshot that still contains a record', async () => {
    // The catalog picks up manually added files within seconds.
    const search = async () =>
      LastSeenOutputSchema.parse(
        await replica.call('query', 'browse.lastSeen', { name: AFTER, path: 'schedules/weekly' }),
      );
    await expect.poll(async () => (await search()).found?.name, { timeout: 40_000, interval: 500 }).toBe(BEFORE);
    await expect(replica.call('query', 'browse.kinds', { name: 'quorate-20200101T000000Z.db' })).rejects.toThrow(
      'NOT_FOUND',
    );
    await writeFile(join(dir, 'quorate-20260103T000000Z.db'), 'no snapshot');
    await expect(replica.call('query', 'browse.kinds', { name: 'quorate-20260103T000000Z.db' })).rejects.toThrow(
      'SNAPSHOT_CORRUPT',
    );
  });

  it('closes opened snapshots and deletes their files when the replica stops', async () => {
    expect(ListSchedulesOutputSchema.parse(await replica.call('query', 'schedules.list', {})).schedules).toHaveLength(
      2,
    );
    await replica.call('query', 'browse.kinds', { name: BEFORE });
    expect(await listOpenedSnapshots()).not.toEqual([]);
    await run.stop();
    expect(await listOpenedSnapshots()).toEqual([]);
  });
});
