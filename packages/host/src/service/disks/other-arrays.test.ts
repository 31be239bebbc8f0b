import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Device, identifyDisks } from './block-devices';
import { listArrays } from './mirrors';
import { listOtherArrays } from './other-arrays';
import { describeSystemMirror } from './system-mirror';

type Files = Record<string, string>;

const device = (fields: Partial<Device>): Device => ({
  ...{ kname: '', type: 'disk', size: 2 ** 40, ro: false, rota: false, 'log-sec': 512, mountpoints: [null] },
  ...{ model: null, serial: null, wwn: null, tran: null, pttype: null, partlabel: null },
  ...{ fstype: null, label: null, uuid: null },
  ...fields,
});
const toDisks = (count: number, child: Device) =>
  Array.from({ length: count }, (_, index) => device({ kname: `/dev/d${index}`, children: [child] }));
const inDirectory = (directory: string, files: Files): Files =>
  Object.fromEntries(Object.entries(files).map(([name, text]) => [`${directory}/${name}`, text]));
/** Returns the files of a running array whose members are the disks d0, d1 and so on. */
const toSysfs = (level: string, flags: readonly string[], files: Files = {}): Files => ({
  ...{ level, uuid: 'u', array_state: 'clean', sync_action: 'idle', raid_disks: '4' },
  ...Object.fromEntries(flags.map((state, index) => [`dev-d${index}/state`, state])),
  ...files,
});

const observe = async (disks: Device[], files: Files, { pools = [] as string[], output = '' } = {}) => {
  const root = mkdtempSync(join(tmpdir(), 'quorate-sys-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'sys/block'), { recursive: true });
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), `${text}\n`);
  }
  const arrays = await listArrays(join(root, 'sys/block'));
  const storage = { disks: identifyDisks(disks), arrays, hasBootloaderProgram: false };
  const others = await listOtherArrays(storage, pools, { root, runProgram: async () => output });
  return { system: describeSystemMirror(storage), others };
};

describe('an md array', () => {
  const three = ['in_sync', 'in_sync', 'in_sync'];
  const four = [...three, 'in_sync'];
  const observeArray = (sysfs: Files, mountpoint: string | null, pools: string[] = []) => {
    const crypt = device({ type: 'crypt', children: [device({ type: 'lvm', mountpoints: [mountpoint] })] });
    const array = device({ kname: '/dev/md0', type: sysfs.level, children: [crypt] });
    return observe(toDisks(5, array), inDirectory('sys/block/md0/md', sysfs), { pools });
  };

  it.each<[string, string, string[], Files?]>([
    ['healthy', 'raid10', four],
    ['healthy', 'raid5', [...four, 'spare'], { sync_action: 'check' }],
    ['degraded', 'raid10', three],
    ['degraded', 'raid4', [...three, 'faulty']],
    ['degraded', 'raid5', [...three, 'journal,in_sync']],
    ['degraded', 'raid5', [...three, 'spare'], { sync_action: 'frozen' }],
    ['degraded', 'raid6', ['in_sync', 'in_sync', 'spare'], { sync_action: 'recover' }],
    ['degraded', 'raid1', ['in_sync'], { raid_disks: '1' }],
    ['rebuilding', 'raid6', [...three, 'spare'], { sync_action: 'recover' }],
    ['syncing', 'raid5', four, { sync_action: 'reshape', raid_disks: '4 (3)' }],
    ['degraded', 'raid5', [...three, 'faulty'], { sync_action: 'reshape', raid_disks: '3 (4)' }],
    ['inactive', 'raid5', ['in_sync', 'in_sync'], { array_state: 'broken' }],
  ])('is %s as %s with %j, below the system or a pool', async (state, kind, flags, files) => {
    const sysfs = toSysfs(kind, flags, files);
    expect(await observeArray(sysfs, '/')).toMatchObject({ system: { state, isReplaceable: false }, others: [] });
    const others = [{ name: 'md0', kind, state, isInUse: true }];
    expect(await observeArray(sysfs, '/srv')).toMatchObject({ system: undefined, others });
  });

  it.each([
    ['unprotected', 'raid0', 'clean'],
    ['unprotected', 'linear', 'active'],
    ['inactive', 'raid0', 'broken'],
    ['unknown', 'multipath', 'clean'],
  ])('is %s as %s that is %s, and is no system mirror', async (state, level, arrayState) => {
    const sysfs = toSysfs(level, four, { array_state: arrayState });
    expect(await observeArray(sysfs, '/')).toMatchObject({ system: undefined, others: [{ state }] });
  });

  it('shows a hot spare, and that nothing uses the array', async () => {
    const { others } = await observeArray(toSysfs('raid5', [...four, 'spare']), null);
    expect(others[0]?.members.at(-1)).toEqual({ id: 'd4', state: 'spare' });
    expect(others[0]?.isInUse).toBe(false);
  });

  it('is not listed if it is the mirror of a pool or the container of a firmware RAID', async () => {
    expect((await observeArray(toSysfs('raid1', four), '/srv', ['u'])).others).toEqual([]);
    const container = toSysfs('', ['spare'], { array_state: 'inactive', metadata_version: 'external:imsm' });
    expect((await observeArray(container, null)).others).toEqual([]);
  });

  it('is reported below another array', async () => {
    const stripe = device({ kname: '/dev/md1', type: 'raid0', mountpoints: ['/srv'] });
    const { others } = await observe(toDisks(3, device({ kname: '/dev/md0', type: 'raid5', children: [stripe] })), {
      ...inDirectory('sys/block/md0/md', toSysfs('raid5', three)),
      ...inDirectory('sys/block/md1/md', toSysfs('raid0', [], { 'dev-md0/state': 'in_sync' })),
    });
    expect(others.map(({ state, isInUse }) => `${state} ${isInUse}`)).toEqual(['degraded true', 'unprotected true']);
  });
});

it.each([
  ['healthy', 'raid raid1 2 AA 64/64 idle 0 0 -'],
  ['degraded', 'raid raid5_ls 3 ADA 64/64 idle 0 0 -'],
  ['rebuilding', 'raid raid1 2 Aa 8/64 recover 0 0 -'],
  ['syncing', 'raid raid1 2 aa 8/64 resync 0 0 -'],
  ['unprotected', 'raid raid0 2 AA 64/64 idle 0 0 -'],
  ['unknown', 'mirror 2 253:1 253:2 64/64 1 AA 1 core'],
])('reports an LVM volume as %s for the status "%s"', async (state, status) => {
  const volume = device({ name: '/dev/mapper/vg-root', type: 'lvm', mountpoints: ['/'] });
  const disks = toDisks(2, device({ name: '/dev/mapper/vg-root_rimage_0', type: 'lvm', children: [volume] }));
  const { others } = await observe(disks, {}, { output: `vg-root_rimage_0: 0 64 linear\nvg-root: 0 64 ${status}\n` });
  expect(others).toEqual([{ name: 'vg-root', kind: 'lvm', state, members: [], isInUse: true }]);
});

it.each([
  ['healthy', "pool 'a' is healthy"],
  ['rebuilding', '  scan: resilver in progress since Monday\n\t  sdb  ONLINE  0 0 0  (resilvering)'],
  ['degraded', '\t  sda  ONLINE  0 0 0\n\t  sdb  UNAVAIL  0 0 0  corrupted data'],
  ['unknown', '\t  sda  ONLINE  0 0 6\nerrors: 3 data errors'],
])('reports an online ZFS pool as %s for the status %j', async (state, output) => {
  const { others } = await observe([], { 'proc/spl/kstat/zfs/a/state': 'ONLINE' }, { output });
  expect(others).toMatchObject([{ state }]);
});

it('reports ZFS pools, and Btrfs file systems with several disks', async () => {
  const { others } = await observe([], {
    ...inDirectory('proc/spl/kstat/zfs', {
      arcstats: '',
      'a/state': 'ONLINE',
      'b/state': 'DEGRADED',
      'c/state': 'NEW',
    }),
    ...inDirectory('sys/fs/btrfs/d/devinfo', { '1/missing': '0', '2/missing': '1' }),
    ...inDirectory('sys/fs/btrfs/e/devinfo', { '1/missing': '0', '2/missing': '0' }),
    ...inDirectory('sys/fs/btrfs', { 'f/devinfo/1/missing': '0', 'features/raid56': '0' }),
  });
  expect(others.map(({ name, state }) => `${name} ${state}`).join()).toBe(
    'a unknown,b degraded,c unknown,d degraded,e unknown',
  );
});
