/**
 * A fake service for a host with a system mirror whose second disk has run alone, a degraded pool, an NFS mount, two
 * available disks and an old ZFS pool.
 */
import { type Disk, getMountPoint, type SystemMirror } from '@quorate/core/hosts/disks';
import type { ApiServices } from '../../platform/rpc/services';

const UUID = '0f8fad5b-d9cb-469f-a165-70867728950e';
const SMART = { reasons: [], reallocatedSectors: 0, wearPercent: 3, temperatureCelsius: 34, powerOnHours: 900 };

export const FAKE_SYSTEM_MIRROR: SystemMirror = {
  state: 'degraded',
  members: [
    { id: 'SERIAL-A', state: 'active' },
    { id: 'SERIAL-G', state: 'stale' },
  ],
  syncPercent: null,
  isReplaceable: true,
};

const createDisk = (letter: string, fields: Partial<Disk>): Disk => ({
  id: `SERIAL-${letter.toUpperCase()}`,
  path: `/dev/sd${letter}`,
  model: 'Example SSD',
  sizeBytes: 2 ** 40,
  isRotational: false,
  contents: [],
  use: null,
  fingerprint: fields.use ? null : letter.repeat(32),
  smart: { ...SMART, status: 'passed' },
  ...fields,
});

const createZfsDisk = (letter: string, otherDisk: string): Disk =>
  createDisk(letter, {
    contents: ['gpt partition table', 'zfs_member "rpool"'],
    use: { kind: 'old', message: 'has a ZFS pool that this host does not use' },
    oldStorage: { kinds: ['zfs'], otherDisks: [otherDisk] },
    fingerprint: letter.repeat(32),
  });

const toOutput = async ({ name, pool }: { name: string; pool: string }) => ({ name, pool, path: getMountPoint(pool) });

export const fakeHostDisks = (): ApiServices['hostDisks'] => ({
  list: async (name) => ({
    name,
    disks: [
      createDisk('a', { use: { kind: 'system', message: 'holds the operating system' }, contents: ['ext4'] }),
      createDisk('b', {
        use: { kind: 'pool', message: 'belongs to storage pool safe' },
        smart: { ...SMART, status: 'warning', reasons: ['unreadable sectors: 8'] },
      }),
      createDisk('c', { contents: ['gpt partition table', 'ntfs "photos"'] }),
      createDisk('d', {}),
      createZfsDisk('e', 'SERIAL-F'),
      createZfsDisk('f', 'SERIAL-E'),
      createDisk('g', {
        contents: ['gpt partition table', 'linux_raid_member'],
        use: { kind: 'system', message: 'has run without the other system disk, and may have newer data' },
        systemCopy: 'diverged',
        fingerprint: '7'.repeat(32),
      }),
    ],
    mounts: [
      {
        ...{ pool: 'safe', kind: 'mirror', state: 'mounted', source: UUID, disks: ['SERIAL-B'], isRegistered: true },
        mirror: { state: 'degraded', members: [{ id: 'SERIAL-B', state: 'active' }], syncPercent: null },
      },
      { pool: 'nas', kind: 'nfs', state: 'mounted', source: 'nas:/vms', disks: [], mirror: null, isRegistered: true },
    ],
    systemMirror: FAKE_SYSTEM_MIRROR,
    missingPackages: [],
  }),
  wipe: async ({ name, disks }) => ({ name, disks: disks.map(({ id }) => id) }),
  createPool: toOutput,
  replace: async ({ name, pool, disk }) => ({ name, pool, disk: disk.id }),
  deletePool: toOutput,
  mountNfs: async ({ pool }) => ({
    pool,
    path: getMountPoint(pool),
    skipped: [{ node: 'n3', reason: 'the node is offline' }],
  }),
  unmountNfs: async (pool) => ({ pool, path: getMountPoint(pool), skipped: [] }),
});
