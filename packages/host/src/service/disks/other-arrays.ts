/** Reports the md arrays, LVM RAID volumes, ZFS pools and Btrfs file systems that Quorate does not manage. */
import { readdir, readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { MAX_ARRAYS, type OtherArray } from '@quorate/core/hosts/disks';
import { type Device, flatten } from './block-devices';
import { run } from './programs';
import { findMember, type HostStorage, listSystemArrays } from './system-mirror';

type State = OtherArray['state'];

/** The states of zpoolconcepts(7), except for `ONLINE`. */
const ZFS_STATES: Readonly<Record<string, State>> = {
  DEGRADED: 'degraded',
  FAULTED: 'inactive',
  SUSPENDED: 'inactive',
  UNAVAIL: 'inactive',
};

/**
 * Lists the arrays that are neither part of the system mirror nor the mirror of a pool. A state that cannot be read is
 * `unknown`.
 *
 * @param poolUuids - The UUIDs of the pools' mirrors.
 */
export const listOtherArrays = async (
  storage: HostStorage,
  poolUuids: readonly string[],
  { root = '', runProgram = run } = {},
): Promise<OtherArray[]> => {
  const devices = storage.disks.flatMap(flatten);
  const system = listSystemArrays(storage);
  const mdArrays = storage.arrays
    .filter((array) => !array.isContainer && !system.includes(array) && !poolUuids.includes(array.uuid))
    .map((array): OtherArray => {
      const { path, level, state } = array;
      const members = storage.disks.flatMap((disk) => {
        const member = findMember(array, disk);
        return member === undefined ? [] : [{ id: disk.id, state: member.state }];
      });
      const hasNoRedundancy = level === 'raid0' || level === 'linear';
      const workingState = hasNoRedundancy ? 'unprotected' : 'unknown';
      return {
        name: basename(path),
        kind: level || 'md',
        state: array.isRedundant || state === 'inactive' ? state : workingState,
        members: members.slice(0, 16),
        isInUse: devices.some((device) => device.kname === path && holdsData(device)),
      };
    });
  const others = await Promise.all([listLvmArrays(devices, runProgram), listZfs(root, runProgram), listBtrfs(root)]);
  return [...mdArrays, ...others.flat()].slice(0, MAX_ARRAYS);
};

/** `lsblk` shows no mount points for a ZFS pool, and those of Btrfs on only one of its devices. */
const holdsData = (device: Device): boolean =>
  flatten(device).some(
    ({ mountpoints, fstype }) => mountpoints.some(Boolean) || fstype === 'zfs_member' || fstype === 'btrfs',
  );

const listLvmArrays = async (devices: readonly Device[], runProgram: typeof run): Promise<OtherArray[]> => {
  const images = devices.filter(({ name = '' }) => /_[rm]image_\d+$/.test(name));
  const volumes = new Map(images.flatMap(({ children = [] }) => children).map((volume) => [volume.name ?? '', volume]));
  if (volumes.size === 0) return [];
  const lines = (await runProgram('dmsetup', ['status', '--noflush'], { timeoutMs: 10_000 }).catch(() => '')).split(
    '\n',
  );
  return [...volumes].map(([path, volume]) => {
    const name = basename(path);
    const state = toLvmState(lines.find((line) => line.startsWith(`${name}: `)) ?? '');
    return { name, kind: 'lvm', state, members: [], isInUse: holdsData(volume) };
  });
};

/** The status has one letter for each disk. See the kernel's admin-guide/device-mapper/dm-raid.rst. */
const toLvmState = (status: string): State => {
  const [, level, health] = / raid (\S+) \d+ ([AaD-]+) /.exec(status) ?? [];
  if (health === undefined) return 'unknown';
  if (level === 'raid0') return 'unprotected';
  if (/[D-]/.test(health)) return 'degraded';
  if (!health.includes('a')) return 'healthy';
  return / (resync|reshape) /.test(status) ? 'syncing' : 'rebuilding';
};

const listNames = async (directory: string): Promise<string[]> => (await readdir(directory).catch(() => [])).sort();
const readText = async (path: string): Promise<string> => (await readFile(path, 'utf8').catch(() => '')).trim();

/** Each imported pool has a directory. The other entries are files. */
const listZfs = async (root: string, runProgram: typeof run): Promise<OtherArray[]> => {
  const directory = `${root}/proc/spl/kstat/zfs`;
  const pools: OtherArray[] = [];
  for (const name of await listNames(directory)) {
    const text = await readText(`${directory}/${name}/state`);
    if (text === '') continue;
    const state = text === 'ONLINE' ? await readOnlineState(name, runProgram) : (ZFS_STATES[text] ?? 'unknown');
    pools.push({ name, kind: 'zfs', state, members: [], isInUse: true });
  }
  return pools;
};

/** A pool can be `ONLINE` while it resilvers, has corrupt data, or cannot use one of its disks. */
const readOnlineState = async (pool: string, runProgram: typeof run): Promise<State> => {
  const status = await runProgram('zpool', ['status', '-x', pool], { timeoutMs: 10_000 }).catch(() => '');
  if (/^pool .* is healthy$/m.test(status)) return 'healthy';
  if (status.includes('resilver in progress')) return 'rebuilding';
  return / (DEGRADED|FAULTED|UNAVAIL|REMOVED) +\d/.test(status) ? 'degraded' : 'unknown';
};

/** Btrfs marks a disk as missing only when it is mounted without the disk, so it is never known to be healthy. */
const listBtrfs = async (root: string): Promise<OtherArray[]> => {
  const fileSystems: OtherArray[] = [];
  for (const name of await listNames(`${root}/sys/fs/btrfs`)) {
    const directory = `${root}/sys/fs/btrfs/${name}/devinfo`;
    const flags = await Promise.all((await listNames(directory)).map((id) => readText(`${directory}/${id}/missing`)));
    const state = flags.includes('1') ? 'degraded' : 'unknown';
    if (flags.length > 1) fileSystems.push({ name, kind: 'btrfs', state, members: [], isInUse: true });
  }
  return fileSystems;
};
