/** Tests the report and the repair of the system mirror on a simulated host with the installer's layout. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { describeMembers, describeMirror } from '@quorate/core/hosts/disks';
import { GIB } from '@quorate/core/units';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Device, identifyDisks } from './block-devices';
import { findDisk } from './erase';
import { listArrays } from './mirrors';
import { describeStaleDisk, replaceSystemDisk, type SystemDiskHost } from './system-disks';
import { describeSystemMirror, type HostStorage } from './system-mirror';

const NAMES = ['quorate-bios', 'quorate-efi', 'quorate-root', 'quorate-state', 'quorate-vms'];
/** Partition N belongs to the array mdN. */
const MIRRORED = [2, 3, 4, 5];
const TABLE = {
  ...{ label: 'gpt', id: 'DISK-GUID', firstlba: 2048, lastlba: 2 ** 26, sectorsize: 512 },
  partitions: NAMES.map((name, i) => ({
    start: 2048 + i * 2 ** 23,
    size: 2 ** 23,
    type: 'T',
    uuid: 'PART-GUID',
    name,
  })),
};
const examine = (arrayState: string, events = 10, role = 'Active device 0') =>
  `         Events : ${events}\n\n   Device Role : ${role}\n   Array State : ${arrayState} ('A' == active)\n`;
const device = (fields: Partial<Device>): Device => ({
  ...{ kname: '', type: 'disk', size: 32 * GIB, ro: false, rota: false, 'log-sec': 512, mountpoints: [null] },
  ...{ model: null, serial: null, wwn: null, tran: null, pttype: null, partlabel: null },
  ...{ fstype: null, label: null, uuid: null },
  ...fields,
});
const onDisk = (disk: string, value: string) => Object.fromEntries(MIRRORED.map((n) => [`${disk}${n}`, value]));

type Setup = {
  /** The flags in sysfs of the partitions that are in their arrays. By default, sdb runs alone. */
  members?: Record<string, string>;
  /** The output of `mdadm --examine` for the partitions that have dropped out. */
  dropped?: Record<string, string>;
  /** The fields of the blank disk sdc. */
  blank?: Partial<Device>;
  sysfs?: Record<string, string>;
};

/** `steps` lists what has changed the host. The step with the number `crash.at` throws before it has an effect. */
const createHost = ({ members = onDisk('sdb', 'in_sync'), dropped = {}, blank = {}, sysfs = {} }: Setup = {}) => {
  const partitioned = new Set(Object.keys({ ...members, ...dropped }).map((name) => name.slice(0, 3)));
  const steps: string[] = [];
  const scripts: string[] = [];
  const crash = { at: -1 };
  const step = (name: string) => {
    if (steps.length === crash.at) throw new Error('crash');
    steps.push(name);
  };
  const hasSuperblock = (name: string) => name in members || name in dropped;
  const toPartition = (name: string, partlabel: string) => {
    const array = device({ kname: `/dev/md${name[3]}`, type: 'raid1', mountpoints: [name[3] === '3' ? '/' : null] });
    return device({
      ...{ kname: `/dev/${name}`, type: 'part', partlabel, children: name in members ? [array] : [] },
      ...(hasSuperblock(name) && { fstype: 'linux_raid_member', uuid: `uuid${name[3]}` }),
    });
  };
  const readStorage = async (): Promise<HostStorage> => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-sys-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const attributes = { level: 'raid1', array_state: 'clean', raid_disks: '2', component_size: `${2 ** 22}` };
    const files = [
      ...MIRRORED.flatMap((n) =>
        Object.entries({ ...attributes, uuid: `uuid${n}` }).map(([name, text]) => [`md${n}/md/${name}`, text]),
      ),
      ...Object.entries(members).map(([name, flags]) => [`md${name[3]}/md/dev-${name}/state`, flags]),
      ...Object.entries(sysfs),
    ];
    for (const [name = '', text] of files) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), `${text}\n`);
    }
    const disks = [...new Set([...partitioned, 'sdc'])].sort().map((name) => {
      const children = partitioned.has(name) ? NAMES.map((label, i) => toPartition(`${name}${i + 1}`, label)) : [];
      return device({ kname: `/dev/${name}`, serial: name, children, ...(name === 'sdc' && blank) });
    });
    return { disks: identifyDisks(disks), arrays: await listArrays(directory), hasBootloaderProgram: true };
  };
  const host: SystemDiskHost = {
    readStorage,
    otherUses: new Map(),
    readSignatures: async (paths) =>
      paths
        .filter((path) => hasSuperblock(basename(path)))
        .map((path) => ({ device: path, type: 'linux_raid_member', uuid: `uuid${path.at(-1)}`, usage: 'raid' })),
    erase: async ({ id }, { beforeErase, use }) => {
      const disk = findDisk((await readStorage()).disks, id);
      await beforeErase(disk);
      step(`erase ${id}`);
      await use(disk);
    },
    run: async (file, args, options) => {
      const target = basename(args.at(-1) ?? '');
      if (args[0] === '--examine') return dropped[target] ?? examine('.A', 50);
      if (args[0] === '--json') return JSON.stringify({ partitiontable: TABLE });
      if (file === 'udevadm') return '';
      step(file === 'mdadm' ? `${basename(args[0] ?? '')} ${args[1]} ${target}` : `${basename(file)} ${target}`.trim());
      if (file === 'sfdisk') partitioned.add(target);
      if (options?.input) scripts.push(options.input);
      if (args[1] === '--add-spare') members[target] = 'spare';
      return '';
    },
  };
  const describeDisk = async (id: string) => {
    const storage = await readStorage();
    return describeStaleDisk(host, findDisk(storage.disks, id), storage);
  };
  /** Uses the fingerprint of the list, unless the options have another one. */
  const replace = async (
    id: string,
    options: { old?: string; discardChanges?: boolean; fingerprint?: string } = {},
  ) => {
    const { fingerprint = (await describeDisk(id))?.fingerprint ?? '', ...rest } = options;
    await replaceSystemDisk(host, { disk: { id, fingerprint }, ...rest });
  };
  const report = async () => {
    const mirror = describeSystemMirror(await readStorage());
    return mirror && `${describeMirror(mirror)}: ${describeMembers(mirror)}`;
  };
  return { steps, scripts, crash, readStorage, describeDisk, replace, report };
};

const both = () => ({ ...onDisk('sda', 'in_sync'), ...onDisk('sdb', 'in_sync') });
/** sda has returned. The EFI array was not written in its absence, so it has accepted the disk. */
const returned = (superblock = examine('AA')): Setup => ({
  members: { ...onDisk('sdb', 'in_sync'), sda2: 'in_sync' },
  dropped: { sda3: examine('AA'), sda4: examine('AA'), sda5: superblock },
});
const addSteps = (disk: string, numbers: number[]) => numbers.map((n) => `md${n} --add-spare ${disk}${n}`);
const NEW_DISK_STEPS = [
  ...['erase sdc', 'sfdisk sdc', ...addSteps('sdc', [3, 4, 5])],
  ...['install-bootloader', ...addSteps('sdc', [2])],
];

describe('the report of the system mirror', () => {
  const copying = { 'md3/md/sync_completed': '50 / 100', 'md5/md/sync_completed': 'delayed' };
  const inactive = { 'md5/md/array_state': 'inactive', 'md5/md/level': '', 'md5/md/metadata_version': '1.2' };

  it.each<[string, Setup]>([
    ['healthy: sda (active), sdb (active)', { members: both() }],
    ['degraded: sdb (active)', {}],
    ['degraded: sda (failed), sdb (active)', { members: { ...both(), sda5: 'faulty' } }],
    ['degraded: sda (stale), sdb (active)', returned()],
    ['degraded: sda (stale), sdb (active)', { dropped: onDisk('sda', examine('AA')) }],
    ['degraded: sda (active), sdb (active)', { members: both(), sysfs: { 'md3/md/raid_disks': '3' } }],
    ['inactive: sdb (active)', { sysfs: inactive }],
    [
      'rebuilding (62%): sda (rebuilding), sdb (active)',
      { members: { ...both(), sda3: 'spare', sda5: 'spare' }, sysfs: copying },
    ],
  ])('is "%s" for case %#', async (expected, setup) => expect(await createHost(setup).report()).toBe(expected));

  it('is degraded if each array has two copies, but only one disk has all arrays', async () => {
    const members = { ...onDisk('sdb', 'in_sync'), sda2: 'in_sync', sdc3: 'in_sync', sdc4: 'in_sync', sdc5: 'in_sync' };
    expect(await createHost({ members }).report()).toBe('degraded: sda (stale), sdb (active), sdc (stale)');
  });

  it('covers a root volume on LVM, but no array of other disks and no firmware container', async () => {
    const sysfs = { 'md2/md/level': '', 'md2/md/array_state': 'inactive', 'md2/md/metadata_version': 'external:imsm' };
    const { arrays } = await createHost({ members: { ...both(), sda5: 'faulty' }, sysfs }).readStorage();
    const toStorage = (mountpoint: string) => {
      const children = [device({ type: 'raid1', children: [device({ type: 'lvm', mountpoints: [mountpoint] })] })];
      const toDisk = (name: string) =>
        device({ kname: name, children: [device({ kname: `${name}2` }), device({ kname: `${name}3`, children })] });
      const disks = [toDisk('/dev/sda'), toDisk('/dev/sdb'), device({ kname: '/dev/sda5' })];
      return { disks: identifyDisks(disks), arrays, hasBootloaderProgram: true };
    };
    const members = ['sda', 'sdb'].map((id) => ({ id, state: 'active' }));
    expect(describeSystemMirror(toStorage('/'))).toMatchObject({ state: 'healthy', members, isReplaceable: false });
    expect(describeSystemMirror(toStorage('/srv'))).toBeUndefined();
  });
});

describe('a new system disk', () => {
  it('gets the partitions with new GUIDs, all arrays and a boot loader', async () => {
    const { replace, steps, scripts, report } = createHost();
    await replace('sdc');
    expect(steps).toEqual(NEW_DISK_STEPS);
    expect(scripts[0]).toMatch(/^label: gpt\nfirst-lba: 2048\nstart=2048, size=8388608, type=T, name="quorate-bios"\n/);
    expect(scripts[0]).not.toMatch(/GUID|last-lba/);
    expect(await report()).toBe('rebuilding (0%): sdb (active), sdc (rebuilding)');
    await replace('sdc');
    expect(steps).toEqual(NEW_DISK_STEPS);
  });

  it.each([...NEW_DISK_STEPS.entries()])('can be added again after a crash at step %i, "%s"', async (index) => {
    const { replace, steps, crash, report, describeDisk } = createHost();
    crash.at = index;
    await expect(replace('sdc')).rejects.toThrow('crash');
    expect(await report()).toMatch(/^degraded/);
    const isMember = index > 2;
    expect((await describeDisk('sdc'))?.systemCopy).toBe(isMember ? 'outdated' : undefined);
    crash.at = -1;
    await replace('sdc', { fingerprint: 'that of the first attempt' });
    expect(steps.slice(index)).toEqual(NEW_DISK_STEPS.slice(isMember ? Math.min(index, 5) : 0));
  });

  it('replaces a disk that has failed in one array also in the others', async () => {
    const { replace, steps } = createHost({ members: { ...both(), sda5: 'faulty' } });
    await replace('sdc');
    expect(steps.filter((name) => !NEW_DISK_STEPS.includes(name))).toEqual([
      ...['md3 --replace sda3', 'md4 --replace sda4'],
      ...['md5 --remove failed', 'md2 --replace sda2'],
    ]);
  });

  it('replaces a working disk that the request names', async () => {
    const { replace, steps } = createHost({ members: both() });
    await replace('sdc', { old: 'sdb' });
    expect(steps.filter((name) => name.includes('--replace sdb'))).toHaveLength(4);
  });

  it.each<[string, string, Setup, { id?: string; old?: string }]>([
    ['INVALID_INPUT', 'too small', { blank: { size: 20 * GIB + 2 ** 20 } }, {}],
    ['INVALID_INPUT', 'sectors of 4096 bytes', { blank: { 'log-sec': 4096 } }, {}],
    ['INVALID_INPUT', 'must name the one to replace', { members: both() }, {}],
    ['INVALID_INPUT', 'only complete copy', returned(), { old: 'sdb' }],
    ['DISK_IN_USE', 'active disk', {}, { id: 'sdb' }],
    ['DISK_IN_USE', 'active disk', { members: both() }, { id: 'sdb', old: 'sda' }],
    ['CONFLICT', 'already being copied', { members: { ...both(), sda5: 'spare' } }, { old: 'sda' }],
    ['CONFLICT', 'not running', { sysfs: { 'md4/md/array_state': 'inactive' } }, {}],
    ['UNSUPPORTED', 'installer', { sysfs: { 'md4/md/level': 'raid0' } }, {}],
  ])('is rejected with %s and "%s"', async (code, message, setup, { id = 'sdc', ...options }) => {
    const { replace, steps } = createHost(setup);
    await expect(replace(id, options)).rejects.toMatchObject({ code, message: expect.stringContaining(message) });
    expect(steps).toEqual([]);
  });
});

describe('a system disk that has returned', () => {
  it('rejoins only the arrays that lack it, and only with its fingerprint', async () => {
    const { replace, steps, describeDisk } = createHost(returned());
    expect(await describeDisk('sda')).toMatchObject({ systemCopy: 'outdated' });
    expect(await describeDisk('sdb')).toBeNull();
    const { fingerprint } = (await createHost(returned(examine('AA', 9))).describeDisk('sda')) ?? {};
    await expect(replace('sda', { fingerprint: fingerprint ?? '' })).rejects.toMatchObject({ code: 'DISK_CHANGED' });
    await replace('sda');
    expect(steps).toEqual([...addSteps('sda', [3, 4, 5]), 'install-bootloader']);
  });

  it.each([
    ['has run alone', examine('A.')],
    ['has more updates than the mirror', examine('AA', 51)],
  ])('is overwritten only on request if it %s', async (_, superblock) => {
    const { replace, steps, describeDisk } = createHost(returned(superblock));
    expect(await describeDisk('sda')).toMatchObject({ systemCopy: 'diverged' });
    await expect(replace('sda')).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
    expect(steps).toEqual([]);
    await replace('sda', { discardChanges: true });
    expect(steps).toContain('md5 --add-spare sda5');
  });

  it('has no newer data in a spare partition', async () => {
    const { describeDisk } = createHost(returned(examine('.A', 0, 'spare')));
    expect(await describeDisk('sda')).toMatchObject({ systemCopy: 'outdated' });
  });

  it('keeps the arrays of which it has the only copy', async () => {
    const members = { sda2: 'in_sync', sdb2: 'in_sync', sdb3: 'in_sync', sdb4: 'in_sync', sda5: 'in_sync' };
    const dropped = { sda3: examine('A.'), sda4: examine('A.'), sdb5: examine('.A') };
    const { replace, steps, report } = createHost({ members, dropped });
    for (const id of ['sda', 'sdb']) await replace(id, { discardChanges: true });
    expect(steps.filter((name) => name.startsWith('md'))).toEqual([
      ...addSteps('sda', [3, 4]),
      ...addSteps('sdb', [5]),
    ]);
    expect(await report()).toMatch(/^rebuilding/);
  });

  it('is not confused with a second path to the active disk', async () => {
    const { replace, steps } = createHost({ dropped: onDisk('sdc', examine('AA')), blank: { serial: 'sdb' } });
    await expect(replace('sdc')).rejects.toMatchObject({ code: 'DISK_IN_USE' });
    expect(steps).toEqual([]);
  });
});
