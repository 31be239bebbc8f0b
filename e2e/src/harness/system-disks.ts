/** Gives a systemd host a root file system on its own loop device, so that a test can make that disk hang. Requires root. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { testDir } from './paths';
import { command, podman, runOrThrow } from './systemd-images';

const getPaths = (host: string) => {
  const dir = testDir(`${host}-system`);
  return { dir, file: path.join(dir, 'disk.img'), disk: path.join(dir, 'disk'), root: path.join(dir, 'root') };
};

/** Mounts an empty disk as an overlay on a container image, and returns the path of the root file system. */
export const createSystemDisk = async (host: string, image: string): Promise<string> => {
  const { file, disk, root } = getPaths(host);
  for (const dir of [disk, root]) mkdirSync(dir, { recursive: true });
  await runOrThrow(['mkfs.ext4', '-q', '-F', '-E', 'lazy_journal_init=1', file, '16G']);
  await runOrThrow(['mount', '-o', 'loop,noinit_itable', file, disk]);
  for (const name of ['upper', 'work']) mkdirSync(path.join(disk, name));
  const lower = (await runOrThrow(podman('image', 'mount', image))).trim();
  const options = `lowerdir=${lower},upperdir=${disk}/upper,workdir=${disk}/work`;
  await runOrThrow(['mount', '-t', 'overlay', 'overlay', '-o', options, root]);
  return root;
};

/** Throws if the disk is already in this state. */
export const setSystemDiskHung = async (host: string, isHung: boolean): Promise<void> =>
  void (await runOrThrow(['fsfreeze', isHung ? '--freeze' : '--unfreeze', getPaths(host).disk]));

/** Does nothing for a host without such a disk. The container must be gone. */
export const removeSystemDisk = async (host: string): Promise<void> => {
  const { dir, disk, root } = getPaths(host);
  if (!existsSync(dir)) return;
  for (const mount of [root, disk]) await command(['umount', '--lazy', mount]);
  rmSync(dir, { recursive: true, force: true });
};
