import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { NfsSourceSchema } from '@quorate/core/hosts/disks';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type BlockDisk, type Device, findListedUse, findMemberUse, identifyDisks } from './block-devices';
import { listConfiguredDevices, type Signature } from './inspect';
import { listArrays } from './mirrors';
import { renderUnit } from './mounts';
import * as oldStorage from './old-storage';
import { findRelatedDisks, findStorageUse, planDeactivation, type StorageFacts } from './old-storage';
import { createUsedStorage } from './used-storage';
import { wipeDisks } from './wipe';

const device = (fields: Partial<Device> = {}): Device => ({
  ...{ kname: '/dev/sda', type: 'disk', size: 2 ** 40, ro: false, rota: false, mountpoints: [null] },
  ...{ model: null, serial: null, wwn: null, tran: null, pttype: null, fstype: null, label: null, uuid: null },
  ...{ 'log-sec': 512, partlabel: null },
  ...fields,
});

describe('the identity of a disk', () => {
  it('is the serial number, then the WWN, then the name', () => {
    const disks = identifyDisks([
      device({ serial: 'A', wwn: 'w0' }),
      device({ kname: '/dev/nvme0n1', serial: 'B', wwn: 'w1' }),
      device({ kname: '/dev/nvme0n2', serial: 'B', wwn: 'w2' }),
      device({ kname: '/dev/vda' }),
    ]);
    expect(disks.map(({ id }) => id)).toEqual(['A', 'w1', 'w2', 'vda']);
    expect(disks.map((disk) => findListedUse(disk))).toEqual([null, null, null, null]);
  });

  it('makes two paths to one disk unusable', () => {
    const disks = identifyDisks([device({ serial: 'A' }), device({ kname: '/dev/sdb', serial: 'A' })]);
    expect(disks.map((disk) => findListedUse(disk)?.kind)).toEqual(['unusable', 'unusable']);
  });
});

it('remembers an encrypted volume that was mounted, because it may contain backups', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-used-storage-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const luks = (uuid: string, children: Device[] = []) =>
    identifyDisks([device({ fstype: 'crypto_LUKS', uuid, children })]);
  await createUsedStorage(directory).record([
    ...luks('a', [device({ type: 'crypt', mountpoints: ['/srv'] })]),
    ...luks('b'),
  ]);
  const { requireUnused } = createUsedStorage(directory);
  await expect(requireUnused(luks('a'), () => false)).rejects.toMatchObject({ code: 'DISK_HAS_BACKUPS' });
  await requireUnused(luks('a'), () => true);
  await requireUnused(luks('b'), () => false);
});

describe('the use of a disk', () => {
  const partition = (fields: Partial<Device>) => ({ children: [device({ type: 'part', ...fields })] });

  it.each([
    ['system', partition({ children: [device({ type: 'lvm', mountpoints: ['/'] })] })],
    ['system', partition({ mountpoints: ['/boot/efi'] })],
    ['swap', partition({ mountpoints: ['[SWAP]'] })],
    ['mounted', { mountpoints: ['/srv'] }],
    ['member', partition({ children: [device({ type: 'raid1' })] })],
    ['unusable', { ro: true }],
    ['unusable', { size: 2 ** 20 }],
    [undefined, partition({ fstype: 'ext4' })],
  ])('is %s for case %#', (kind, fields) => {
    expect(identifyDisks([device(fields)]).map((disk) => findListedUse(disk)?.kind)).toEqual([kind]);
  });

  it.each(['linux_raid_member', 'isw_raid_member', 'LVM2_member', 'zfs_member', 'ceph_bluestore', 'crypto_LUKS'])(
    'follows from the signature %s alone',
    (type) => expect(findMemberUse(['gpt', type])?.kind).toBe('member'),
  );
});

describe('old storage', () => {
  /** Volume group `vg` is on an array of sda and sdb, and on sdc, which has no volume. sdd is unrelated. */
  const createFacts = (volume: Partial<Device> = {}, facts: Partial<StorageFacts> = {}): StorageFacts => {
    const volumes = [device({ kname: '/dev/dm-0', type: 'lvm', ...volume })];
    const array = device({ kname: '/dev/md0', type: 'raid1', fstype: 'LVM2_member', children: volumes });
    const member = { fstype: 'linux_raid_member', uuid: 'array', children: [array] };
    const disks = identifyDisks([
      device(member),
      device({ kname: '/dev/sdb', ...member }),
      device({ kname: '/dev/sdc', fstype: 'LVM2_member' }),
      device({ kname: '/dev/sdd', fstype: 'zfs_member', uuid: '258' }),
    ]);
    const volumeGroups = new Map(Object.entries({ '/dev/md0': 'vg', '/dev/sdc': 'vg' }));
    const none = { owned: [], otherUses: new Map(), holderMembers: new Map(), missingEntry: undefined };
    return { disks, volumeGroups, zfsCache: Buffer.alloc(0), ...none, ...facts };
  };
  const listUses = (facts: StorageFacts) => facts.disks.map((disk) => findStorageUse(disk, facts)?.message);

  it('is wiped with all of its disks, after its holders are stopped from the top down', () => {
    const facts = createFacts();
    expect(listUses(facts)).toEqual([undefined, undefined, undefined, undefined]);
    const related = findRelatedDisks(facts.disks[2] as BlockDisk, facts);
    expect(related.map(({ id }) => id)).toEqual(['sdc', 'sda', 'sdb']);
    expect(planDeactivation(related, facts).map((command) => command.join(' '))).toEqual([
      'vgchange --activate n --select vg_uuid=vg',
      'mdadm --stop /dev/md0',
    ]);
  });

  it('is not wiped unless the request names all of its disks', async () => {
    onTestFinished(() => void vi.restoreAllMocks());
    const disks = identifyDisks(['a', 'b'].map((serial) => device({ kname: `/nowhere/${serial}`, serial })));
    const facts = createFacts({}, { disks });
    vi.spyOn(oldStorage, 'readStorageFacts').mockResolvedValue(facts);
    vi.spyOn(oldStorage, 'inspectOldStorage').mockImplementation(async (disk) => ({
      disk,
      fingerprint: 'same',
      kinds: [],
      otherDisks: ['a', 'b'].filter((id) => id !== disk.id),
      signatures: [{ device: disk.kname } as Signature],
    }));
    const usedStorage = { record: vi.fn(), requireUnused: () => Promise.reject(new Error('accepted')) };
    const host = { listDisks: async () => disks, owned: [], reserved: new Map(), usedStorage };
    const wipe = (...ids: string[]) =>
      wipeDisks(host, { disks: ids.map((id) => ({ id, fingerprint: 'same' })), destroy: [] });
    await expect(wipe('a')).rejects.toThrow('shares its storage with b');
    await expect(wipe('a', 'b')).rejects.toThrow('accepted');
  });

  it.each<[string, Partial<Device>, Partial<StorageFacts>]>([
    ['holds the operating system', { mountpoints: ['/'] }, {}],
    ['is used as swap space', { mountpoints: ['[SWAP]'] }, {}],
    ['is part of /dev/dm-1 (crypt)', { children: [device({ kname: '/dev/dm-1', type: 'crypt' })] }, {}],
    ['is opened by', {}, { otherUses: new Map([['/dev/dm-0', { kind: 'open', message: 'is opened by qemu' }]]) }],
    ['belongs to storage pool safe', {}, { owned: [{ pool: 'safe', uuid: 'array', isMirrorRunning: true }] }],
    ['/dev/loop0, which is not a physical disk', {}, { holderMembers: new Map([['/dev/md0', ['/dev/loop0']]]) }],
    ['may contain UUID=1', {}, { missingEntry: { file: '/etc/fstab', source: 'UUID=1' } }],
  ])('is kept on all of its disks for the reason "%s"', (reason, volume, facts) => {
    expect(listUses(createFacts(volume, facts)).slice(0, 3)).toEqual(Array(3).fill(expect.stringContaining(reason)));
  });

  it('is kept if the host imports its ZFS pool, or other hosts can reach it', () => {
    const zfsCache = Buffer.from('ff0000000000000102ff', 'hex');
    expect(listUses(createFacts({}, { zfsCache }))[3]).toContain('this host imports');
    const disks = identifyDisks([device({ fstype: 'LVM2_member', tran: 'iscsi' })]);
    expect(listUses(createFacts({}, { disks }))[0]).toContain('other hosts may use');
  });

  it('is looked up in fstab and crypttab', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-etc-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    writeFileSync(join(dir, 'fstab'), '# /dev/a /a\n/dev/old/data /srv xfs\n/dev/sr0 /cd auto\nnas:/b /b nfs\n');
    writeFileSync(join(dir, 'crypttab'), '#x /dev/b\n secret\t/dev/./null none\n');
    expect((await listConfiguredDevices(dir)).map(({ source, path }) => [source, path])).toEqual([
      ['/dev/old/data', null],
      ['/dev/./null', '/dev/null'],
    ]);
  });
});

describe('the state of a mirror', () => {
  it.each([
    ['healthy', 'clean', 'check', ['in_sync', 'in_sync', 'faulty']],
    ['syncing', 'active', 'recover', ['in_sync,want_replacement', 'in_sync', 'replacement']],
    ['rebuilding', 'clean', 'recover', ['in_sync', 'spare']],
    ['degraded', 'clean', 'idle', ['in_sync', 'faulty,write_error']],
    ['degraded', 'clean', 'idle', ['in_sync']],
    ['inactive', 'inactive', '', ['spare']],
  ])('is %s for an array that is %s and runs "%s"', async (state, arrayState, action, members) => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-sys-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    const files = [
      ['array_state', arrayState],
      ['sync_action', action],
      ...members.map((flags, index) => [`dev-loop${index}/state`, flags]),
    ];
    for (const [name = '', text] of files) {
      mkdirSync(dirname(join(dir, 'md127/md', name)), { recursive: true });
      writeFileSync(join(dir, 'md127/md', name), `${text}\n`);
    }
    expect(await listArrays(dir)).toMatchObject([{ state }]);
  });
});

describe('a mount unit', () => {
  it('is wanted only by its device, so that no boot waits for a missing disk', () => {
    expect(renderUnit({ pool: 'fast', kind: 'disk', source: '12-34' }).match(/^(Wanted|Required)By=.*/gm)).toEqual([
      'WantedBy=dev-disk-by\\x2duuid-12\\x2d34.device',
    ]);
  });

  it.each(['nas:/a\nWhere=/etc', 'nas:/%h', '-o:/a', 'nas:/a b', 'nas:/a\\', '/dev/sda', 'nas:/a\n'])(
    'cannot get the NFS source %j',
    (source) => expect(NfsSourceSchema.safeParse(source).success).toBe(false),
  );
});
