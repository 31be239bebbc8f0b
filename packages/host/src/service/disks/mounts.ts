/** Stores the mounts that the host service manages, and runs them as systemd mount units. See systemd.mount(5). */
import { chmod, mkdir, readdir, readFile, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { getMountPoint, HostMountSchema, MAX_HOST_POOLS } from '@quorate/core/hosts/disks';
import { pathExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { run } from './programs';

const UNIT_DIR = '/etc/systemd/system';
/** Quorate's units start after the NFS mounts, so this is the longest delay that a server can cause during a boot. */
const NFS_TIMEOUT_SECONDS = 20;

// @stored host/mount
export const MountRecordSchema = HostMountSchema.pick({ pool: true, kind: true, source: true }).extend({
  v: z.literal(1),
  /** False until the file system exists. Nothing has been stored on an incomplete file system. */
  isComplete: z.boolean(),
  /** The fingerprints of the disks that were erased for this pool, which identify a repeated request. */
  fingerprints: z.array(z.string()),
});
export type MountRecord = z.infer<typeof MountRecordSchema>;

/** Stores one JSON file for each mount in `directory`. */
export const createMountStore = (directory: string) => {
  const list = async (): Promise<MountRecord[]> => {
    const names = (await pathExists(directory)) ? await readdir(directory) : [];
    const files = names.filter((name) => name.endsWith('.json')).sort();
    const texts = await Promise.all(files.map((name) => readFile(join(directory, name), 'utf8').catch(unlessDeleted)));
    return texts.flatMap((text) => (text === null ? [] : [MountRecordSchema.parse(JSON.parse(text))]));
  };
  return {
    list,
    find: async (pool: string) => (await list()).find((record) => record.pool === pool),
    /** Throws `QUOTA_EXCEEDED`. */
    save: async (record: MountRecord): Promise<void> => {
      if ((await list()).filter(({ pool }) => pool !== record.pool).length >= MAX_HOST_POOLS)
        throw new AppError('QUOTA_EXCEEDED', { message: `a host can have at most ${MAX_HOST_POOLS} mounts` });
      await mkdir(directory, { recursive: true, mode: 0o700 });
      await writeFileAtomic(join(directory, `${record.pool}.json`), `${JSON.stringify(record)}\n`);
    },
    remove: (pool: string) => removeFile(join(directory, `${pool}.json`)),
  };
};
export type MountStore = ReturnType<typeof createMountStore>;

const unlessDeleted = (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? null : Promise.reject(error));

/** Converts a path without special characters to the name of its unit, as `systemd-escape --path` does. */
const escapePath = (path: string): string => path.slice(1).replaceAll('-', '\\x2d').replaceAll('/', '-');
const getUnitName = (pool: string): string => `${escapePath(getMountPoint(pool))}.mount`;

/** Returns the text of a mount unit. */
export const renderUnit = ({ pool, kind, source }: Pick<MountRecord, 'pool' | 'kind' | 'source'>): string => {
  const device = `/dev/disk/by-uuid/${source}`;
  const isNfs = kind === 'nfs';
  // With vers=4, the kernel negotiates the highest minor version.
  const settings = isNfs
    ? ['Type=nfs', 'Options=vers=4,hard,nodev,nosuid', `TimeoutSec=${NFS_TIMEOUT_SECONDS}`]
    : ['Type=xfs', 'Options=noatime,nodev,nosuid'];
  return [
    '# Quorate manages this file, and overwrites changes.',
    ...['[Unit]', `Description=Quorate storage pool ${pool}`, 'StartLimitIntervalSec=0', ''],
    // terminology-ignore: this is systemd's name of the setting.
    ...['[Mount]', `What=${isNfs ? source : device}`, `Where=${getMountPoint(pool)}`, ...settings, ''],
    // No target wants a local file system. It is mounted when its device appears, so no boot waits for a missing disk.
    // terminology-ignore: this is systemd's name of the setting.
    ...['[Install]', `WantedBy=${isNfs ? 'remote-fs.target' : `${escapePath(device)}.device`}`, ''],
  ].join('\n');
};

/** Returns the paths of all mounts. This does not access the file systems, which could hang. */
export const listMountPoints = async (): Promise<string[]> =>
  (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').flatMap((line) => line.split(' ')[4] ?? []);

export const isMounted = async (pool: string): Promise<boolean> =>
  (await listMountPoints()).includes(getMountPoint(pool));

/** Throws `CONFLICT` if a new mount would hide files, or replace a mount or a unit that Quorate has not created. */
export const requireFreeMountPoint = async (pool: string): Promise<void> => {
  const path = getMountPoint(pool);
  const isTaken =
    (await isMounted(pool)) ||
    (await pathExists(join(UNIT_DIR, getUnitName(pool)))) ||
    ((await pathExists(path)) && (await readdir(path)).length > 0);
  if (isTaken) throw new AppError('CONFLICT', { message: `${path} is already in use`, hint: 'Choose another name.' });
};

/** Installs and starts the mount unit. Throws `HOST_COMMAND_FAILED` with the reason that `mount` has logged. */
export const startMount = async (record: MountRecord): Promise<void> => {
  const unit = getUnitName(record.pool);
  const file = join(UNIT_DIR, unit);
  if (!(await isMounted(record.pool))) await protectMountPoint(getMountPoint(record.pool));
  const isEnabled = await run('systemctl', ['is-enabled', unit]).then(Boolean, () => false);
  if (!isEnabled || (await readFile(file, 'utf8').catch(unlessDeleted)) !== renderUnit(record)) {
    await writeFileAtomic(file, renderUnit(record), { mode: 0o644 });
    await run('systemctl', ['enable', unit]);
    await run('sync', ['--file-system', UNIT_DIR]);
  }
  await controlUnit('start', record.pool);
};

/** Unmounts a pool, and keeps its unit. Throws `HOST_COMMAND_FAILED` if the file system is busy. */
export const stopMount = async (pool: string): Promise<void> => {
  if ((await isMounted(pool)) || (await pathExists(join(UNIT_DIR, getUnitName(pool))))) await controlUnit('stop', pool);
};

/** Removes the unit and the mount point of a pool that is not mounted. */
export const removeMount = async (pool: string): Promise<void> => {
  const unit = getUnitName(pool);
  if (await pathExists(join(UNIT_DIR, unit))) {
    await run('systemctl', ['disable', '--no-reload', unit]);
    await removeFile(join(UNIT_DIR, unit));
    await run('systemctl', ['daemon-reload']);
    await run('systemctl', ['reset-failed', unit]).catch(() => undefined);
  }
  await run('chattr', ['-i', getMountPoint(pool)]).catch(() => undefined);
  await rmdir(getMountPoint(pool)).catch(() => undefined);
};

/**
 * Makes the empty directory read-only. The mode stops the agent and QEMU, which cannot override permissions. The
 * immutable flag also stops root, if the file system supports it.
 */
const protectMountPoint = async (path: string): Promise<void> => {
  if (await mkdir(dirname(path), { recursive: true })) await chmod(dirname(path), 0o755);
  if (!(await pathExists(path))) await mkdir(path, { mode: 0o555 });
  // This fails if the directory is already immutable.
  await chmod(path, 0o555).catch(() => undefined);
  await run('chattr', ['+i', path]).catch(() => undefined);
};

const controlUnit = async (verb: 'start' | 'stop', pool: string): Promise<void> => {
  const unit = getUnitName(pool);
  const since = `--since=@${Math.floor(Date.now() / 1_000)}`;
  try {
    await run('systemctl', [verb, unit]);
  } catch (cause) {
    const log = await run('journalctl', ['--unit', unit, since, '--output=cat', '--lines=20']).catch(() => '');
    const reason = log.split('\n').findLast((line) => /^u?mount[.:]|timed out/i.test(line)) ?? (cause as Error).message;
    throw new AppError('HOST_COMMAND_FAILED', {
      message: `cannot ${verb === 'start' ? 'mount' : 'unmount'} ${getMountPoint(pool)}: ${reason.slice(0, 400)}`,
      cause,
    });
  }
};
