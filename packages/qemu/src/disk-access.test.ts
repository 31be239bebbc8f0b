import { chmodSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findHaProblem, findMountProblem, rejectsFencedWrites } from '@quorate/core/nodes/pool-file-system';
import { describe, expect, it, onTestFinished } from 'vitest';
import { allowGuestWrites, findMount, findNfsServers, readMount } from './disk-access';
import { buildDiskArguments } from './hardware/devices';

const getMount = (options: string, query: Partial<Parameters<typeof findMount>[1]> = {}) => {
  const mountInfo = [
    '22 1 0:21 / / rw,relatime shared:1 - btrfs /dev/vda rw',
    '40 22 0:40 / /mnt/my\\040vms rw - autofs systemd-1 rw,fd=5',
    `41 40 0:52 / /mnt/my\\040vms rw,relatime shared:9 master:2 - nfs4 nas:/srv/vms rw,${options},sec=sys`,
  ].join('\n');
  return findMount(mountInfo, { dir: '/mnt/my vms/a', device: '0:52', recoversLostLocks: false, ...query });
};

it('lists the IPv4 servers of all NFS mounts', () => {
  const mountInfo = [
    '22 1 0:21 / / rw - ext4 /dev/vda rw',
    '41 22 0:52 / /a rw - nfs4 nas:/a rw,vers=4.2,clientaddr=192.0.2.9,addr=192.0.2.1',
    '42 22 0:53 / /b rw - nfs4 nas:/b rw,vers=4.1,port=0,addr=192.0.2.1',
    '43 22 0:54 / /c rw - nfs old:/c rw,vers=3,port=3049,mountaddr=192.0.2.7,mountport=635,addr=192.0.2.2',
    '44 22 0:55 / /d rw - nfs4 v6:/d rw,vers=4.2,addr=2001:db8::1',
    '',
  ].join('\n');
  expect(findNfsServers(mountInfo)).toEqual(['192.0.2.1:2049', '192.0.2.2:3049']);
});

describe('the mount of a pool', () => {
  it('is found behind an automount, behind a symbolic link, and for a Btrfs subvolume', async () => {
    const nfs = { source: 'nas:/srv/vms', mountPoint: '/mnt/my vms', fileSystem: { nfsVersion: '4.2' } };
    expect(getMount('vers=4.2')).toMatchObject(nfs);
    expect(getMount('vers=4.2', { dir: '/srv/link' })).toMatchObject(nfs);
    const { fileSystem } = getMount('vers=4.2', { dir: '/mnt/my vms2', device: '0:99' });
    expect(fileSystem).toMatchObject({ type: 'btrfs', nfsVersion: null });
    expect(findHaProblem(fileSystem)).toBeNull();
    expect(rejectsFencedWrites(fileSystem)).toBe(false);
    expect((await readMount('/proc/self')).fileSystem.type).toBe('proc');
  });

  it.each([
    ['vers=4.2,hard,local_lock=none', true, true],
    ['vers=4.1,hard,softreval,local_lock=flock', true, true],
    ['vers=4.0,hard', true, false],
    ['vers=3,hard,mountvers=3', true, false],
    ['vers=4.2,soft', false, false],
    ['vers=4.2,softerr', false, false],
    ['vers=3,hard,nolock,local_lock=all', false, false],
    ['vers=3,hard,local_lock=posix', false, false],
  ])('with %s is safe for VMs: %s, and for HA: %s', (options, isSafe, isSafeForHa) => {
    const { fileSystem } = getMount(options);
    expect(findMountProblem(fileSystem) === null).toBe(isSafe);
    expect(rejectsFencedWrites(fileSystem)).toBe(isSafeForHa);
  });

  it('is unsafe for HA if the kernel recovers lost locks', () => {
    const { fileSystem } = getMount('vers=4.2,hard', { recoversLostLocks: true });
    expect(findHaProblem(fileSystem)).toContain('nfs.recover_lost_locks');
  });
});

describe('allowGuestWrites', () => {
  const createDisk = () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-access-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    chmodSync(dir, 0o755);
    const path = join(dir, 'disk');
    writeFileSync(path, '', { mode: 0o600 });
    return { path, readModes: () => [dir, path].map((entry) => (statSync(entry).mode & 0o777).toString(8)) };
  };

  it.each([
    ['4.2', ['700', '602']],
    ['4.1', ['755', '600']],
  ])('on NFS %s leaves the directory and the disk with the modes %j', async (version, modes) => {
    const { path, readModes } = createDisk();
    await allowGuestWrites(path, getMount(`vers=${version}`).fileSystem);
    expect(readModes()).toEqual(modes);
  });

  it('does not follow a symbolic link', async () => {
    const { path, readModes } = createDisk();
    symlinkSync(path, `${path}.link`);
    await expect(allowGuestWrites(`${path}.link`, getMount('vers=4.2').fileSystem)).rejects.toThrow('ELOOP');
    expect(readModes()).toEqual(['755', '600']);
  });
});

describe('buildDiskArguments', () => {
  it("applies native AIO to the disk's file, but not to its cached image", () => {
    const volume = { pool: { name: 'nas', type: 'dir', path: '/nas' }, name: 'disk', format: 'qcow2' } as const;
    const disk = { volume, sizeBytes: 1, image: 'image', slot: 0, base: { ...volume, name: 'image' } };
    const access = { isDirect: true, aio: 'native' } as const;
    const node = JSON.parse(buildDiskArguments({}, [{ ...disk, access }], ({ name }) => `/nas/${name}`)[1] ?? '');
    expect(node).toMatchObject({ cache: { direct: true }, file: { filename: '/nas/disk', aio: 'native' } });
    expect(node.backing.file).toEqual({ driver: 'file', filename: '/nas/image' });
  });
});
