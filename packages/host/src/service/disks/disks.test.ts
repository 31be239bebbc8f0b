import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { NfsSourceSchema } from '@quorate/core/hosts/disks';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Device, findListedUse, findMemberUse, identifyDisks } from './block-devices';
import { listArrays } from './mirrors';
import { renderUnit } from './mounts';
import { parseSmart } from './smart';

const device = (fields: Partial<Device> = {}): Device => ({
  ...{ kname: '/dev/sda', type: 'disk', size: 2 ** 40, ro: false, rota: false, mountpoints: [null] },
  ...{ model: null, serial: null, wwn: null, pttype: null, fstype: null, label: null, uuid: null },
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
    expect(disks.map(findListedUse)).toEqual([null, null, null, null]);
  });

  it('makes two paths to one disk unusable', () => {
    const disks = identifyDisks([device({ serial: 'A' }), device({ kname: '/dev/sdb', serial: 'A' })]);
    expect(disks.map((disk) => findListedUse(disk)?.kind)).toEqual(['unusable', 'unusable']);
  });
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

describe('the SMART status', () => {
  const ata = (id: number, value: number, more: object = {}) => ({
    smart_status: { passed: true },
    ata_smart_attributes: { table: [{ id, name: `attribute ${id}`, raw: { value }, ...more }] },
  });
  const nvme = (log: object) => ({ smart_status: { passed: true }, nvme_smart_health_information_log: log });

  it.each([
    ['failing', { smart_status: { passed: false } }],
    ['failing', ata(5, 900, { when_failed: 'now', flags: { prefailure: true } })],
    ['passed', ata(190, 60, { when_failed: 'now', flags: { prefailure: false } })],
    ['passed', ata(5, 3)],
    ['warning', ata(197, 8)],
    ['warning', nvme({ percentage_used: 100, media_errors: 0 })],
    ['warning', nvme({ percentage_used: 2, media_errors: 1 })],
    ['passed', nvme({ percentage_used: 99, media_errors: 0 })],
    [undefined, { smartctl: { exit_status: 2 } }],
  ])('is %s for case %#', (status, output) => expect(parseSmart(output)?.status).toBe(status));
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
