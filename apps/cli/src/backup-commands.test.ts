// Tests `quorate cluster backup` against the daemon's admin socket with a fake backup service.

import { createHash } from 'node:crypto';
import { readdir, readFile, stat, utimes, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Readable } from 'node:stream';
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { beforeEach, describe, expect, it } from 'vitest';
import type { CommandOptions } from './testing/run-command';
import { useStubReplica } from './testing/stub-replica';
import { formatBackupDeletion, formatBackupStatus } from './view/backups';

const NAME = 'quorate-20260102T030400Z.db';
const CONTENT = 'the whole content of a snapshot';
const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
const snapshot = (overrides: Partial<Snapshot> = {}): Snapshot => ({
  name: NAME,
  origin: 'scheduled',
  takenAt: '2026-01-02T03:04:00.000Z',
  currentAt: '2026-01-02T03:04:10.000Z',
  sizeBytes: CONTENT.length,
  sha256: sha256(CONTENT),
  revision: '7',
  keys: { jobs: 3, access: 2 },
  isOfThisCluster: true,
  generation: 1,
  durationMs: 12,
  copies: [
    {
      replica: 'n1',
      copiedFrom: null,
      isReachable: true,
      verification: { state: 'verified', at: '2026-01-02T03:04:05.000Z', checks: [], restoreMs: 800 },
    },
    {
      replica: 'n2',
      copiedFrom: 'n1',
      isReachable: false,
      verification: {
        state: 'failed',
        at: '2026-01-02T03:04:06.000Z',
        checks: [{ check: 'footer', outcome: 'failed', detail: 'a byte has changed' }],
        restoreMs: null,
      },
    },
  ],
  state: 'verified',
  ...overrides,
});
const status: BackupStatus = {
  replicas: [
    {
      replica: 'n1',
      enabled: true,
      intervalMs: 21_600_000,
      dir: '/backups',
      retention: { newest: 7, hourly: 0, daily: 14, weekly: 0, monthly: 0 },
      freeBytes: 5_368_709_120,
      lastSuccessAt: '2026-01-02T03:04:00.000Z',
      lastFailure: { at: '2026-01-02T03:04:10.000Z', code: 'DISK_FULL', message: 'the disk of /backups is full' },
      nextAt: '2026-01-02T09:04:00.000Z',
    },
  ],
  newestVerifiedAgeMs: 50_000_000,
  newestOffHostAgeMs: null,
  targetAgeMs: 43_200_000,
  restoreMs: 800,
};

let requests: unknown[];
const replica = useStubReplica();
beforeEach(() => {
  requests = [];
  replica.services = { backups: fakeBackupService(snapshot()) };
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  replica.run(['cluster', 'backup', ...args], options);

const fakeBackupService = (found: Snapshot): ApiServices['backups'] => ({
  list: async (input) => {
    requests.push(input);
    return { snapshots: [found], nextCursor: null, total: 1 };
  },
  show: async (name) => {
    if (name === found.name) return found;
    throw new AppError('NOT_FOUND', { message: `no replica has a snapshot ${name}` });
  },
  status: async () => status,
  create: async (input) => {
    requests.push(input);
    return { jobId: 'jobone01' };
  },
  verify: async (input) => {
    requests.push(input);
    return { jobId: 'jobone01' };
  },
  fetch: async (input) => {
    requests.push(input);
    return { jobId: 'jobone02' };
  },
  planRemoval: async () => ({ effects: [], requiresForce: false }),
  remove: async (input) => {
    requests.push(input);
    return { deleted: ['n1'], waiting: ['n2'] };
  },
  listDeleted: async () => ({
    snapshots: [{ name: NAME, sizeBytes: 1, reason: 'request', recoverableUntil: found.takenAt, locations: ['n1'] }],
  }),
  undelete: async () => ({ restored: ['n1'], waiting: ['n2'] }),
  purge: async () => ({ purged: [] }),
  download: async (name) => ({
    file: `/v1/backups/${name}/file?ticket=good`,
    manifest: `/v1/backups/${name}/manifest?ticket=good`,
    sizeBytes: CONTENT.length,
    sha256: found.sha256,
    expiresAt: found.takenAt,
  }),
  upload: async (name) => ({ file: `/v1/backups/${name}/file?ticket=good`, expiresAt: found.takenAt }),
  openFile: async () => ({ stream: Readable.from([Buffer.from(CONTENT)]), sizeBytes: CONTENT.length, sha256: '' }),
  openManifest: async () => {
    throw new AppError('NOT_FOUND', { message: 'none' });
  },
  receive: async ({ name, sizeBytes }, content) => {
    let text = '';
    for await (const chunk of content) text += Buffer.from(chunk).toString();
    requests.push({ name, sizeBytes, text });
    return { name, sizeBytes: text.length, sha256: sha256(text), replica: 'n1' };
  },
});

describe('quorate cluster backup', () => {
  it('lists each backup and its copies on one line', async () => {
    expect((await quorate(['list'])).out).toBe(
      [
        'NAME                         CREATED   SIZE  STATE     COPIES                         ORIGIN',
        `${NAME}  15 s ago  31 B  verified  n1, n2 (unreachable) (failed)  scheduled`,
        '',
      ].join('\n'),
    );
    expect(JSON.parse((await quorate(['list', '--limit', '3', '--json'])).out)).toMatchObject({
      snapshots: [{ name: NAME }],
      nextCursor: null,
    });
    expect(requests.at(-1)).toEqual({ limit: 3 });
  });

  it('shows a backup, including why a copy failed verification', async () => {
    const { out } = await quorate(['show', NAME]);
    for (const part of [
      '3 jobs, 2 access',
      'no data changed between the backup and this time',
      'n2 (unreachable)',
      'footer: a byte has changed',
      '800ms',
      sha256(CONTENT),
    ])
      expect(out).toContain(part);
    expect(out).not.toContain('stored');
    const encoding = {
      compression: 'gzip',
      encryption: 'cluster-key',
      keyId: '0123456789abcdef',
      plainSizeBytes: 4_194_304,
      plainSha256: 'ab'.repeat(32),
    } as const;
    replica.services = { backups: fakeBackupService(snapshot({ encoding })) };
    expect((await quorate(['show', NAME])).out).toMatch(
      /encoding +gzip, age with cluster key 0123456789abcdef; 4 MiB when decoded/,
    );
    expect(await quorate(['show', 'quorate-20260102T030401Z.db'])).toMatchObject({
      status: 65,
      err: expect.stringContaining('no replica has a snapshot'),
    });
    expect((await quorate(['show', 'other.db'])).status).toBe(64);
  });

  it('shows the backup status and marks overdue backups', async () => {
    const { out } = await quorate(['status']);
    for (const part of [
      '(OVERDUE)',
      'latest off-host copy  none',
      'every 6h',
      '7 latest, 14 daily',
      '5 GiB',
      'DISK_FULL: the disk of /backups is full',
    ])
      expect(out).toContain(part);
  });

  it('starts jobs to create and verify a backup', async () => {
    expect((await quorate(['create', '--replica', 'n2'])).out).toContain('quorate job wait jobone01');
    expect(JSON.parse((await quorate(['verify', NAME, '--json'])).out)).toEqual({
      jobId: 'jobone01',
      links: { self: '/v1/jobs/jobone01' },
    });
    expect(requests).toEqual([{ replica: 'n2' }, { name: NAME, replica: null }]);
  });

  it('starts a job to fetch a backup from the object store', async () => {
    expect((await quorate(['import', '--from-object-store', NAME, '--replica', 'n2'])).out).toBe(
      'Started download job jobone02. To wait for it, run: quorate job wait jobone02\n',
    );
    expect(JSON.parse((await quorate(['import', '--from-object-store', NAME, '--json'])).out)).toEqual({
      jobId: 'jobone02',
      links: { self: '/v1/jobs/jobone02' },
    });
    expect(requests).toEqual([
      { name: NAME, replica: 'n2' },
      { name: NAME, replica: null },
    ]);
  });

  it('shows the object store and ping URL status only if they are configured', async () => {
    expect((await quorate(['status'])).out).not.toContain('→');
    const failure = { at: '2026-01-02T03:04:10.000Z', code: 'OBJECT_STORE_DENIED', message: 'the key is not known' };
    const [first] = status.replicas;
    if (first === undefined) throw new Error('a status without replicas');
    const output = formatBackupStatus(
      {
        ...status,
        replicas: [
          {
            ...first,
            offSite: { place: 's3:backups', lastSuccessAt: '2026-01-02T03:04:00.000Z', lastFailure: failure },
            ping: { lastSuccessAt: null, lastFailure: null },
          },
        ],
      },
      Date.parse('2026-01-02T03:04:15.000Z'),
    );
    expect(output).toContain(
      'n1 → s3:backups: last upload 15 s ago; FAILED 5 s ago: OBJECT_STORE_DENIED: the key is not known\n',
    );
    expect(output).toContain('n1 → ping_url: last ping never\n');
  });

  it('reports when a copy in an object store will be deleted', () => {
    expect(formatBackupDeletion(NAME, { deleted: ['n1'], waiting: ['s3:backups'] })).toBe(
      `deleted ${NAME} from n1\nthe copy in s3:backups will be deleted within a minute if a replica can reach the object store\n`,
    );
  });

  it('deletes a backup only after confirmation, and names unreachable replicas', async () => {
    expect(await quorate(['delete', NAME], { answer: 'yes' })).toMatchObject({ status: 64 });
    expect(requests).toEqual([]);
    const { out } = await quorate(['delete', NAME, '--replica', 'n1', '--force'], { answer: NAME });
    expect(out).toBe(`deleted ${NAME} from n1\nn2 is unreachable and will delete its copy when it reconnects\n`);
    expect(requests).toEqual([{ name: NAME, replica: 'n1', force: true }]);
  });
});

describe('quorate cluster backup download', () => {
  it('writes a private file if the checksum matches', async () => {
    const to = path.join(replica.directory, 'copy.db');
    expect(await quorate(['download', NAME, '--to', to])).toMatchObject({
      status: 0,
      out: expect.stringContaining('checksum verified'),
    });
    expect([await readFile(to, 'utf8'), (await stat(to)).mode & 0o777]).toEqual([CONTENT, 0o600]);
  });

  it('leaves no file behind if the checksum differs', async () => {
    replica.services = { backups: fakeBackupService(snapshot({ sha256: 'ab'.repeat(32) })) };
    expect(await quorate(['download', NAME, '--to', path.join(replica.directory, 'copy.db')])).toMatchObject({
      status: 65,
    });
    expect((await readdir(replica.directory)).filter((name) => name.startsWith('copy'))).toEqual([]);
  });

  it('names the replicas that have the backup if the connected replica does not', async () => {
    const notLocalError = new AppError('SNAPSHOT_NOT_LOCAL', {
      message: 'these replicas have: n2',
      data: { name: NAME, replicas: [{ name: 'n2', publicUrl: 'https://n2:8080' }] },
    });
    replica.services = {
      backups: { ...replica.services.backups, download: async () => Promise.reject(notLocalError) },
    };
    expect(await quorate(['download', NAME, '--to', path.join(replica.directory, 'copy.db')])).toMatchObject({
      status: 65,
      err: expect.stringContaining('n2'),
    });
  });
});

describe('quorate cluster backup import', () => {
  it('uploads a file under its own name, or under a name derived from its modification time', async () => {
    const quorateFile = path.join(replica.directory, NAME);
    const etcdFile = path.join(replica.directory, 'etcd.snapshot');
    for (const file of [quorateFile, etcdFile]) await writeFile(file, CONTENT);
    await utimes(etcdFile, 0, 1_767_323_040);
    expect(await quorate(['import', quorateFile])).toMatchObject({
      status: 0,
      out: expect.stringContaining(`Imported ${NAME} (31 B) to n1`),
    });
    await quorate(['import', etcdFile]);
    await quorate(['import', etcdFile, '--name', 'quorate-20200101T000000Z.db']);
    expect(requests).toEqual(
      [NAME, 'quorate-20260102T030400Z.db', 'quorate-20200101T000000Z.db'].map((name) => ({
        name,
        sizeBytes: CONTENT.length,
        text: CONTENT,
      })),
    );
    expect((await quorate(['import', path.join(replica.directory, 'none')])).status).toBe(64);
  });

  it('reports an unknown result if the replica cannot confirm a file that was sent completely', async () => {
    const { receive } = fakeBackupService(snapshot());
    replica.services = {
      backups: {
        ...replica.services.backups,
        receive: async (...args) => {
          await receive(...args);
          throw new AppError('TIMEOUT', { message: 'etcd did not respond' });
        },
      },
    };
    const file = path.join(replica.directory, NAME);
    await writeFile(file, CONTENT);
    expect(await quorate(['import', file])).toMatchObject({
      status: 13,
      err: expect.stringContaining(`quorate cluster backup show ${NAME}`),
    });
  });

  it('reports why a file was rejected before it was fully uploaded', async () => {
    replica.services = {
      backups: {
        ...replica.services.backups,
        receive: async () => {
          throw new AppError('SNAPSHOT_CORRUPT', { message: 'not a complete etcd snapshot' });
        },
      },
    };
    const large = path.join(replica.directory, 'large.db');
    await writeFile(large, Buffer.alloc(8 * 1024 * 1024));
    expect(await quorate(['import', large])).toMatchObject({
      status: 65,
      err: expect.stringContaining('not a complete etcd snapshot'),
    });
  });
});

it('lists deleted backups, and reports which locations have undeleted one', async () => {
  expect((await quorate(['list', '--deleted'])).out).toMatch(/quorate-20260102T030400Z\.db .*request .*n1/);
  expect((await quorate(['delete', '--undo', NAME])).out).toBe(
    `undeleted ${NAME} on n1\nn2 has not restored its copy yet\n`,
  );
});
