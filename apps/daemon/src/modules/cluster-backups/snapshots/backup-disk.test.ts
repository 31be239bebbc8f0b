import { existsSync, statSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, realpath, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BackupConfigSchema } from '@quorate/core/config/backup-schema';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { checkBackupDisk } from './backup-disk';
import { createEffectivePolicy } from './effective-policy';

/** A directory on the root file system, and a separate file system that exists on every Linux host. */
const ON_ROOT = '/var/tmp';
const OTHER_DISK = '/dev/shm';
const isOnRoot = (path: string) => statSync(path).dev === statSync('/').dev;

describe.runIf(existsSync(OTHER_DISK) && isOnRoot(ON_ROOT) && !isOnRoot(OTHER_DISK))('checkBackupDisk', () => {
  let base: string;
  let paths: { dir: string; dataDir: string };
  const unmounted = () => ({ mountPoint: join(base, 'mnt') });
  beforeEach(async () => {
    base = await realpath(await mkdtemp(join(ON_ROOT, 'quorate-disk-')));
    paths = { dir: join(base, 'mnt', 'backups'), dataDir: join(base, 'data') };
  });
  afterEach(() => rm(base, { recursive: true }));

  it('remembers the mount point of a separate disk, but not of the system disk or the data disk', async () => {
    const dir = join(OTHER_DISK, 'backups');
    expect(await checkBackupDisk({ ...paths, dir }, null)).toEqual({ mountPoint: OTHER_DISK });
    expect(await checkBackupDisk(paths, null)).toEqual({ mountPoint: null });
    expect(await checkBackupDisk({ dir, dataDir: join(OTHER_DISK, 'data') }, null)).toEqual({
      mountPoint: null,
    });
  });

  it('rejects a missing mount and creates nothing below the mount point', async () => {
    await expect(checkBackupDisk(paths, unmounted())).rejects.toMatchObject({
      code: 'BACKUP_DIR_UNUSABLE',
      hint: expect.stringContaining(`mount ${base}/mnt`),
    });
    expect(await readdir(base)).toEqual([]);
  });

  it('rejects a missing mount even if old backups are stored below the mount point', async () => {
    await mkdir(paths.dir, { recursive: true });
    await writeFile(join(paths.dir, 'quorate-20260101T000000Z.db'), '');
    await expect(checkBackupDisk(paths, unmounted())).rejects.toThrow('is not mounted');
  });

  it('rejects a missing mount below another separate file system', async () => {
    const mountPoint = join(OTHER_DISK, 'nested');
    await expect(checkBackupDisk({ ...paths, dir: join(mountPoint, 'backups') }, { mountPoint })).rejects.toThrow(
      'is not mounted',
    );
  });

  it('rejects a new directory on the same missing disk until an administrator confirms it', async () => {
    const retention = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    const policy = createEffectivePolicy({
      file: BackupConfigSchema.parse({}),
      explicitKeys: {},
      cluster: () => ({ clusterId: 'c1', generation: 1 }),
      memory: {
        v: 1,
        clusterId: 'c1',
        dir: paths.dir,
        ...unmounted(),
        generation: 1,
        edit: null,
        retention,
        isHeld: false,
      },
      dataDir: paths.dataDir,
      remember: async () => undefined,
      logger: silentLogger,
    });
    const dir = join(base, 'mnt', 'other');
    await policy.requireMounted(join(base, 'elsewhere'));
    await expect(policy.requireMounted(dir)).rejects.toThrow('is not mounted');
    await mkdir(dir, { recursive: true });
    await writeFile(join(dir, '.accept-this-disk'), '');
    await policy.requireMounted(dir);
    await policy.useDir(dir);
  });

  it('accepts the system disk once an administrator confirms it', async () => {
    await mkdir(paths.dir, { recursive: true });
    await writeFile(join(paths.dir, '.accept-this-disk'), '');
    expect(await checkBackupDisk(paths, unmounted())).toEqual({ mountPoint: null });
    expect(await readdir(paths.dir)).toEqual([]);
  });
});
