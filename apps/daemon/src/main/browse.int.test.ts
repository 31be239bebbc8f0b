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

const saveTo = (name: string): void => {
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
const opened = () => readdir(join(replica.dataDir, 'opened')).catch(() => []);

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-browse-'));
  replica = await createLocalReplica(ADDRESS, 'n0');
  run = await replica.serve({ workers: { backup: { dir } } });
  await replica.call('mutation', 'joinTokens.create', { kind: 'cluster', name: 'first' });
  await putSchedule('nightly', '24h');
  await putSchedule('weekly', '24h');
  // Gives the entries of these changes their numbers.
  await replica.call('query', 'audit.list', {});
  saveTo(BEFORE);
  await putSchedule('nightly', '12h');
  await replica.call('mutation', 'schedules.remove', { name: 'weekly' });
  await putSchedule('hourly', '1h');
  saveTo(AFTER);
}, 90_000);
afterAll(async () => {
  await replica?.remove();
  await rm(dir, { recursive: true, force: true });
});

describe('snapshots of a replica that serves', () => {
  it('are looked into: every kind that the replica writes, all of it readable', async () => {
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

  it('show no digest of a secret, but to an administrator who asks, which is recorded', async () => {
    const wish = { name: BEFORE, path: 'access/setup' };
    const shown = ShowRecordOutputSchema.parse(await replica.call('query', 'browse.get', wish));
    expect(shown.record).toMatchObject({ isRedacted: true, problem: null, value: { sha256: '[redacted]' } });
    const revealed = ShowRecordOutputSchema.parse(await replica.call('mutation', 'browse.reveal', wish));
    expect(revealed.record.value).toMatchObject({ sha256: expect.stringMatching(/^[0-9a-f]{64}$/) });
    const audit = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { action: 'browse.reveal' }));
    expect(audit.entries[0]).toMatchObject({ target: `${BEFORE} access/setup`, result: 'done' });
    expect(JSON.stringify(audit.entries)).not.toContain(
      Object.values(revealed.record.value ?? {}).find((one) => String(one).length === 64),
    );
  });

  it('are compared with what the replica has now, and with each other', async () => {
    const wish = { name: BEFORE, prefix: 'schedules/' };
    const live = DiffSnapshotOutputSchema.parse(await replica.call('query', 'browse.diff', wish));
    const changes = live.differences.map(({ change, path }) => `${change} ${path}`);
    expect(changes).toEqual(['added schedules/hourly', 'changed schedules/nightly', 'removed schedules/weekly']);
    const there = DiffSnapshotOutputSchema.parse(
      await replica.call('query', 'browse.diff', { ...wish, against: AFTER }),
    );
    expect(there.differences.map(({ change, path }) => `${change} ${path}`)).toEqual(changes);
    const record = CompareRecordOutputSchema.parse(
      await replica.call('query', 'browse.compare', { name: BEFORE, path: 'schedules/nightly' }),
    );
    expect(record.fields).toContainEqual({ field: 'timing.everyMs', before: 86_400_000, after: 43_200_000 });
    // Whatever the replica kept for itself meanwhile.
    const all = DiffSnapshotOutputSchema.parse(
      await replica.call('query', 'browse.diff', { name: BEFORE, limit: 200 }),
    );
    expect(
      all.differences.filter(({ kind }) =>
        ['audit-head', 'once', 'jobs/lanes', 'jobs/counts', 'backups/states'].includes(kind),
      ),
    ).toEqual([]);
  });

  it('tell which of them still has a record', async () => {
    // The catalogue learns of files that came by hand within seconds.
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

  it('are closed when the replica stops, with nothing left behind', async () => {
    expect(ListSchedulesOutputSchema.parse(await replica.call('query', 'schedules.list', {})).schedules).toHaveLength(
      2,
    );
    await replica.call('query', 'browse.kinds', { name: BEFORE });
    expect(await opened()).not.toEqual([]);
    await run.stop();
    expect(await opened()).toEqual([]);
  });
});
