import { mkdir, mkdtemp, readdir, rm, stat, symlink, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ReplicaPaths } from '../config/paths';
import { recordDataVolume, requireDataVolumeMounted } from './data-volume';

/** This is a separate file system on every Linux host, so it stands in for the data volume. */
const DISK = '/dev/shm';
const hasDisk = await Promise.all([stat(DISK), stat('/')]).then(
  ([disk, root]) => disk.dev !== root.dev,
  () => false,
);

describe.runIf(hasDisk)('a data directory on a separate volume', () => {
  let home: string;
  let disk: string;
  const dataDir = () => join(home, 'data');
  const options = () => ({ configFile: join(home, 'quorate.yaml'), paths: { dataDir: dataDir() } as ReplicaPaths });
  const unmount = async () => {
    await unlink(dataDir());
    await mkdir(dataDir());
  };
  beforeEach(async () => {
    home = await mkdtemp(join(tmpdir(), 'quorate-volume-'));
    disk = await mkdtemp(join(DISK, 'quorate-volume-'));
    await symlink(disk, dataDir());
  });
  afterEach(() => Promise.all([home, disk].map((path) => rm(path, { recursive: true, force: true }))));

  it('fails the check while the volume is unmounted, and passes once it is mounted again', async () => {
    await requireDataVolumeMounted(options());
    await recordDataVolume(options());
    await unmount();
    await expect(requireDataVolumeMounted(options())).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      hint: expect.stringContaining('quorate.yaml.volume.json'),
    });
    await rm(dataDir(), { recursive: true });
    await symlink(disk, dataDir());
    await requireDataVolumeMounted(options());
  });

  it('accepts data that was moved to the system disk, and removes the marker file', async () => {
    await recordDataVolume(options());
    await unmount();
    await writeFile(join(dataDir(), 'identity.json'), '{}');
    await requireDataVolumeMounted(options());
    await recordDataVolume(options());
    expect(await readdir(home)).toEqual(['data']);
  });

  it('does not take an unreadable marker for a missing one while the directory is empty', async () => {
    await mkdir(join(home, 'quorate.yaml.volume.json'));
    await requireDataVolumeMounted(options());
    await unmount();
    await expect(requireDataVolumeMounted(options())).rejects.toMatchObject({ code: 'EISDIR' });
  });

  it('accepts an empty directory on a host that never used a separate volume', async () => {
    await unmount();
    await requireDataVolumeMounted(options());
    await recordDataVolume(options());
    expect(await readdir(home)).toEqual(['data']);
  });
});
