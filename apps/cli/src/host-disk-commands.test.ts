// Tests how `quorate host disk` confirms an erase, against the daemon's admin socket with a fake service.

import { AppError } from '@quorate/core/errors/app-error';
import type { Disk, SystemMirror } from '@quorate/core/hosts/disks';
import type { SomeServices } from '@quorate/daemon/api/testing/with-middleware';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { describe, expect, it } from 'vitest';
import { useStubReplica } from './testing/stub-replica';

const UUID = '0f8fad5b-d9cb-469f-a165-70867728950e';

const SMART = { reasons: [], reallocatedSectors: 0, wearPercent: 3, temperatureCelsius: 34, powerOnHours: 900 };

const SYSTEM_MIRROR: SystemMirror = {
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

/** A system mirror whose second disk has run alone, a degraded pool, two available disks and an old ZFS pool. */
const HOST: Omit<Awaited<ReturnType<ApiServices['hostDisks']['list']>>, 'name'> = {
  disks: [
    createDisk('a', { use: { kind: 'system', message: 'holds the operating system' }, contents: ['ext4'] }),
    createDisk('b', {
      use: { kind: 'pool', message: 'belongs to storage pool safe' },
      smart: { ...SMART, status: 'warning', reasons: ['unreadable sectors: 8'] },
    }),
    createDisk('c', { contents: ['gpt partition table', 'ntfs "photos"'] }),
    createDisk('d', { smart: { ...SMART, status: 'unknown', wearPercent: null } }),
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
  systemMirror: SYSTEM_MIRROR,
  otherArrays: [{ name: 'data', kind: 'btrfs', state: 'unknown', members: [], isInUse: true }],
  missingPackages: [],
};

const replica = useStubReplica();

const run = async (command: string, answer?: string) => {
  const erased: unknown[] = [];
  const hostDisks: SomeServices['hostDisks'] = {
    list: async (name) => ({ name, ...HOST }),
    createPool: async ({ name, pool, disks }) => {
      erased.push(...disks);
      return { name, pool, path: '/mnt/pool' };
    },
    wipe: async (input) => {
      erased.push(input);
      return { name: input.name, disks: input.disks.map(({ id }) => id) };
    },
    replace: async (input) => {
      erased.push(input);
      throw new AppError('UNSUPPORTED', { message: 'the test has recorded the request' });
    },
  };
  replica.services = { hostDisks };
  return { ...(await replica.run(`host disk ${command}`, answer === undefined ? {} : { answer })), erased };
};

describe('quorate host disk', () => {
  it('lists the disks with their fingerprints, and the mirrors', async () => {
    const { out } = await run('list n1');
    expect(out).toMatch(/SERIAL-C .*available, fingerprint c{32}/);
    expect(out).toMatch(/safe +mirror +mounted, mirror degraded/);
    expect(out).toMatch(/SERIAL-C .*passed +3% .*\nSERIAL-D .*unknown +unknown /);
    expect(out).toMatch(/data +btrfs +unknown/);
    expect(out).toContain('Disk SERIAL-B: unreadable sectors: 8.');
    expect(out).toContain('The system mirror is degraded: SERIAL-A (active), SERIAL-G (stale).');
  });

  it('adds a former system disk only to the system mirror', async () => {
    const { erased } = await run('replace n1 --system --disk SERIAL-G --discard-changes', 'SERIAL-G');
    const disk = { id: 'SERIAL-G', fingerprint: '7'.repeat(32) };
    expect(erased).toEqual([{ name: 'n1', pool: null, disk, discardChanges: true }]);
    expect((await run('replace n1 safe --disk SERIAL-G', 'SERIAL-G')).err).toContain('DISK_IN_USE');
  });

  it.each(['n1', 'n1 safe --system'])('replaces no disk if "%s" does not name one mirror', async (args) => {
    const { err, erased } = await run(`replace ${args} --disk SERIAL-C`, 'SERIAL-C');
    expect(err).toContain('either a storage pool or --system');
    expect(erased).toEqual([]);
  });

  it('shows the content of a disk, and erases that content after the user types the ID', async () => {
    const { err, erased } = await run('create-pool n1 fast --disk SERIAL-C', 'SERIAL-C');
    expect(err).toContain('ntfs "photos"');
    expect(erased).toEqual([{ id: 'SERIAL-C', fingerprint: 'c'.repeat(32) }]);
  });

  it('sends the fingerprint of a script instead of the current one', async () => {
    const { erased } = await run(`create-pool n1 fast --disk SERIAL-C@${'0'.repeat(32)} --yes`);
    expect(erased).toEqual([{ id: 'SERIAL-C', fingerprint: '0'.repeat(32) }]);
  });

  it('wipes old storage only after the user has also named its kind', async () => {
    expect((await run('list n1')).out).toContain('"quorate host disk wipe n1 --disk SERIAL-E --disk SERIAL-F"');
    const rejected = await run('wipe n1 --disk SERIAL-E', 'SERIAL-E');
    expect(rejected.questions[1]).toContain('Type "zfs" to destroy a ZFS pool');
    expect(rejected.erased).toEqual([]);
    const disks = [{ id: 'SERIAL-E', fingerprint: 'e'.repeat(32) }];
    const named = await run('wipe n1 --disk SERIAL-E --destroy zfs', 'SERIAL-E');
    expect(named.erased).toEqual([{ name: 'n1', disks, destroy: ['zfs'] }]);
    const scripted = await run(`wipe n1 --disk SERIAL-E@${'e'.repeat(32)} --yes`);
    expect(scripted.erased).toEqual([{ name: 'n1', disks, destroy: [] }]);
  });

  it.each([
    ['--disk SERIAL-E', 'SERIAL-E', 'DISK_IN_USE'],
    ['--disk SERIAL-C --yes', undefined, 'CONFIRMATION_REQUIRED'],
    ['--disk SERIAL-C --disk SERIAL-D', 'SERIAL-C', 'CONFIRMATION_REQUIRED'],
    ['--disk SERIAL-A', 'SERIAL-A', 'DISK_IN_USE'],
  ])('erases nothing with %s', async (options, answer, code) => {
    const { err, erased } = await run(`create-pool n1 fast ${options}`, answer);
    expect(err).toContain(code);
    expect(erased).toEqual([]);
  });
});
