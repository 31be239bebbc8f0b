import { mkdir, mkdtemp, readdir, rm, stat, symlink, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ReplicaPaths } from '../config/paths';
import { refuseAwayVolume, rememberVolume } from './data-volume';

/** A file system of its own on every Linux: it stands for the disk that the data lie on. */
const DISK = '/dev/shm';
const hasDisk = await Promise.all([stat(DISK), stat('/')]).then(
  ([disk, root]) => disk.dev !== root.dev,
  () => false,
);

describe.runIf(hasDisk)('data on a disk of their own', () => {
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

  it('are waited for while the disk is not mounted, and served once it is', async () => {
    await refuseAwayVolume(options());
    await rememberVolume(options());
    await unmount();
    await expect(refuseAwayVolume(options())).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      hint: expect.stringContaining('quorate.yaml.volume.json'),
    });
    await rm(dataDir(), { recursive: true });
    await symlink(disk, dataDir());
    await refuseAwayVolume(options());
  });

  it('may move to the disk of the system: what lies there counts, and the note goes', async () => {
    await rememberVolume(options());
    await unmount();
    await writeFile(join(dataDir(), 'identity.json'), '{}');
    await refuseAwayVolume(options());
    await rememberVolume(options());
    expect(await readdir(home)).toEqual(['data']);
  });

  it('are no matter where they never were: a fresh host begins in an empty directory', async () => {
    await unmount();
    await refuseAwayVolume(options());
    await rememberVolume(options());
    expect(await readdir(home)).toEqual(['data']);
  });
});
