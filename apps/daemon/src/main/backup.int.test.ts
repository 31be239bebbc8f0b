// Tests scheduled cluster backups on an in-process replica. Later tests reuse the replica that the first one starts.

import { spawnSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { InitOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { BackupPolicyOutputSchema } from '@quorate/core/api/backup-policy';
import { SnapshotJobOutputSchema } from '@quorate/core/api/backups';
import { JobSchema } from '@quorate/core/api/jobs';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { METRICS_PATH } from '../api/rest/metrics-exposition';
import { prepareSnapshotDir } from '../modules/cluster-backups/snapshots/snapshot-dir';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

let replica: LocalReplica;
let running: Run;
let dir: string;
let token: string;

/** Polling options with a timeout that is long enough for a busy host. */
const POLL_OPTIONS = { timeout: 20_000, interval: 100 };
const listBackupFiles = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => parseSnapshotTime(name) !== null).sort();
const listBackupHealthChecks = async () => {
  const { healthChecks: backups } = (await replica.call('query', 'cluster.status')) as {
    healthChecks: { code: string; subject: string | null }[];
  };
  return backups.filter(({ code }) => code.startsWith('BACKUP_')).map(({ code, subject }) => `${code} ${subject}`);
};
const readMetric = async (name: string): Promise<string | undefined> => {
  const text = await (
    await fetch(`http://127.0.81.8:8080${METRICS_PATH}`, { headers: { authorization: `Bearer ${token}` } })
  ).text();
  return text.split('\n').find((line) => line.startsWith(`${name} `));
};

beforeAll(async () => {
  dir = join(await mkdtemp(join(tmpdir(), 'quorate-backups-')), 'b');
  replica = await createLocalReplica('127.0.81.8', 'n0');
});
afterAll(async () => {
  await replica?.remove();
  await rm(join(dir, '..'), { recursive: true, force: true });
});

describe('a replica with backups enabled', () => {
  it('takes the first backup automatically and lists it as verified', async () => {
    await prepareSnapshotDir(dir);
    running = await replica.serve({ workers: { backup: { enabled: true, dir, interval: '2s', retention: 5 } } });
    const backups = async () =>
      ((await replica.call('query', 'backups.list', {})) as { snapshots: { state: string; origin: string }[] })
        .snapshots;
    await expect
      .poll(async () => (await backups()).map(({ state, origin }) => `${state} ${origin}`), POLL_OPTIONS)
      .toContain('verified scheduled');
    const user = { userName: 'ada', displayName: 'Ada', password: 'quartz-lantern-forty-two' };
    const initResult = InitOutputSchema.parse(
      await replica.call('mutation', 'access.init', { ...user, apiToken: { name: 'ci', role: 'viewer' } }),
    );
    token = initResult.apiToken?.plaintext ?? '';
    await expect.poll(() => readMetric('quorate_backup_last_success_timestamp_seconds'), POLL_OPTIONS).toBeDefined();
    expect(await readMetric('quorate_backup_failures_total')).toBe('quorate_backup_failures_total 0');
    expect(await listBackupHealthChecks()).toEqual([]);
  });

  it('takes another backup after a change, and reports a failure to do so', { tags: ['extended'] }, async () => {
    await rename(dir, `${dir}-away`);
    await replica.call('mutation', 'joinTokens.create', { kind: 'cluster' });
    await expect.poll(listBackupHealthChecks, POLL_OPTIONS).toEqual(['BACKUP_FAILING n0']);
    expect(await readMetric('quorate_backup_failures_total')).toMatch(/ [1-9]\d*$/);
    await rename(`${dir}-away`, dir);
    await expect.poll(listBackupHealthChecks, POLL_OPTIONS).toEqual([]);
    expect((await listBackupFiles()).length).toBeGreaterThan(0);
  });

  it('applies a cluster-wide policy without a restart, and returns to the configuration file when the policy is reset', {
    tags: ['extended'],
  }, async () => {
    const status = async () => {
      const { replicas } = (
        (await replica.call('query', 'backups.status')) as { status: { replicas: Record<string, unknown>[] } }
      ).status;
      return replicas.map(({ enabled, intervalMs, nextAt }) => ({ enabled, intervalMs, isPlanned: nextAt !== null }));
    };
    const { policy } = BackupPolicyOutputSchema.parse(await replica.call('query', 'backups.policy.get'));
    expect(policy).toMatchObject({
      source: 'files',
      rules: { enabled: true, interval: '2s', retention: 5 },
      replicas: [{ replica: 'n0', dir }],
    });
    await replica.call('mutation', 'backups.policy.set', {
      ...policy.rules,
      enabled: false,
      interval: '1h',
      ifMatch: policy.etag,
    });
    await expect.poll(status, POLL_OPTIONS).toEqual([{ enabled: false, intervalMs: 3_600_000, isPlanned: false }]);
    await replica.call('mutation', 'backups.policy.reset', {});
    const { entries } = ListAuditOutputSchema.parse(
      await replica.call('query', 'audit.list', { action: 'backups.policy.reset' }),
    );
    expect(JSON.parse(entries[0]?.before ?? '')).toMatchObject({ enabled: false, interval: '1h', retention: 5 });
    await expect.poll(status, POLL_OPTIONS).toEqual([{ enabled: true, intervalMs: 2_000, isPlanned: true }]);
  });
});

describe('a replica whose files were copied without their modes', { tags: ['extended'] }, () => {
  it('repairs its own files at the next start, and reports a file that an administrator supplied', async () => {
    const keyFile = join(replica.dataDir, 'ca', 'cluster.key');
    const secretFile = join(dir, '..', 'oidc-secret');
    await running.stop();
    await writeFile(secretFile, 'secret');
    for (const path of [keyFile, secretFile]) await chmod(path, 0o644);
    await replica.serve({
      access: { oidc: { issuer: 'https://127.0.81.8:9', client_id: 'quorate', client_secret_path: secretFile } },
    });
    expect((await stat(keyFile)).mode & 0o777).toBe(0o600);
    const status = async () =>
      ((await replica.call('query', 'cluster.status')) as { healthChecks: unknown[] }).healthChecks;
    const healthCheck = {
      code: 'FILE_PERMISSIONS_UNSAFE',
      remedy: expect.stringContaining(`"chmod 0640 ${secretFile}"`),
    };
    await expect.poll(status, POLL_OPTIONS).toContainEqual(expect.objectContaining(healthCheck));
  });
});

describe('a replica with a separate backup disk', { tags: ['extended'] }, () => {
  const run = (...command: string[]): boolean => spawnSync(command[0] ?? '', command.slice(1)).status === 0;
  type Status = { healthChecks: { code: string; remedy: string }[] };

  it('writes nothing below the mount point while the disk is unmounted, and names a command when the disk is too small', async ({
    skip,
  }) => {
    const base = await mkdtemp(join(tmpdir(), 'quorate-backup-disk-'));
    const disk = join(base, 'disk');
    const mountPoint = join(base, 'mnt');
    const host = await createLocalReplica('127.0.81.108', 'n1');
    onTestFinished(async () => {
      await host.remove();
      for (const path of [mountPoint, disk]) run('umount', '--lazy', path);
      await rm(base, { recursive: true, force: true });
    });
    for (const path of [disk, mountPoint]) await mkdir(path);
    // The first mount keeps the contents of the tmpfs while the bind mount is removed and restored.
    const mount = () => run('mount', '--bind', disk, mountPoint);
    if (!run('mount', '-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', disk) || !mount())
      skip('mounting a file system requires root');
    const config = { workers: { backup: { enabled: true, dir: mountPoint, interval: '1h', retention: 9 } } };
    const remedy = async () =>
      ((await host.call('query', 'cluster.status')) as Status).healthChecks.find(
        ({ code }) => code === 'BACKUP_FAILING',
      )?.remedy;
    const backUp = async () => {
      const { jobId: id } = SnapshotJobOutputSchema.parse(await host.call('mutation', 'backups.create', {}));
      const show = async () => JobSchema.parse(await host.call('query', 'jobs.show', { id }));
      await expect
        .poll(() => show().then(({ error, phase }) => error !== null || phase === 'succeeded'), POLL_OPTIONS)
        .toBe(true);
      const { error } = await show();
      if (error !== null) await host.call('mutation', 'jobs.cancel', { id });
      return error?.code ?? 'ok';
    };
    const listStoredBackups = async () =>
      (await readdir(mountPoint)).filter((name) => parseSnapshotTime(name) !== null);
    const first = await host.serve(config);
    await expect.poll(listStoredBackups, POLL_OPTIONS).toHaveLength(1);
    expect(await backUp()).toBe('ok');
    await first.stop();

    expect(run('umount', '--lazy', mountPoint)).toBe(true);
    await host.serve(config);
    await expect.poll(remedy, POLL_OPTIONS).toContain(`mount ${mountPoint}`);
    expect(await backUp()).toBe('BACKUP_DIR_UNUSABLE');
    await expect(host.call('mutation', 'backups.upload', { name: 'quorate-20200101T000000Z.db' })).rejects.toThrow(
      'is not mounted',
    );
    expect(await readdir(mountPoint)).toEqual([]);

    expect(mount()).toBe(true);
    expect(await backUp()).toBe('ok');
    await expect.poll(remedy, POLL_OPTIONS).toBeUndefined();

    // A backup needs 64 MiB of reserve in addition to its own size.
    const { bavail, bsize } = await statfs(disk);
    await writeFile(join(disk, 'filler'), new Uint8Array(bavail * bsize - 60 * 2 ** 20));
    expect(await backUp()).toBe('DISK_FULL');
    await expect.poll(remedy, POLL_OPTIONS).toContain('"quorate cluster backup policy set --dir DIR"');
  });
});
