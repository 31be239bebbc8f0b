/**
 * Reads real file systems with the libguestfs appliance. The appliance also creates them, on disks that held other data
 * before, and is killed while they are mounted. Their journals must therefore be replayed.
 */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { MIB } from '@quorate/core/units';
import { fileRestoreCalls } from '@quorate/core/vm-backups/file-restore-calls';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { withAppliance } from '@quorate/qemu/guestfs/appliance';
import { findAppliance, prepareAppliance } from '@quorate/qemu/guestfs/appliance-image';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createPoolService } from '../../pools/service';
import { createRepositoryService, type Repositories } from '../../repositories/service';
import { linkInMemory } from '../../testing/link-in-memory';
import { findQemusUnder, killQemusUnder, signal } from '../../testing/test-node';
import { registerFileRestore } from './service';

/** The slots have a gap, because names must follow the slots and not the order of the disks. */
const DISKS = [
  { name: 'disk0.raw', sizeBytes: 800 * MIB },
  { name: 'disk2.raw', sizeBytes: 32 * MIB },
];
const FILE_SYSTEMS = {
  disk0p1: 'ext4',
  disk0p2: 'xfs',
  disk0p3: 'btrfs',
  disk0p4: 'ntfs',
  disk0p5: 'vfat',
  disk0p6: 'crypto_LUKS',
  'data:home': 'ext4',
};
/** Linux names the disks in any order, so the script links them to /tmp/disks by their SCSI address. */
const SETUP = String.raw`set -e
first=$(readlink -f /dev/disk/by-path/*-0:0:0:0)
mkdir /tmp/disks
for part in 1 2 3 4 5 6 7; do ln -s $first$part /tmp/disks/sda$part; done
ln -s /dev/data /tmp/disks/data
printf 'label: gpt\n,64M\n,320M\n,128M\n,32M\n,32M\n,24M\n,32M\n' | sfdisk -q $first
udevadm settle
for part in 1 2; do tr '\0' o </dev/zero | dd of=$first$part bs=1M iflag=fullblock status=none || true; done
mkfs.ext4 -q -F -L root -E nodiscard -O inline_data /tmp/disks/sda1
mkfs.xfs -q -f -K /tmp/disks/sda2
mkfs.btrfs -q /tmp/disks/sda3
mkfs.ntfs -q -Q /tmp/disks/sda4
mkfs.vfat /tmp/disks/sda5
printf secret | cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /tmp/disks/sda6 -
lvm vgcreate data $(readlink -f /tmp/disks/sda7 /dev/disk/by-path/*-0:0:1:0)
lvm lvcreate -y -i 2 -l 100%FREE -n home data
udevadm settle
mkfs.ext4 -q /dev/data/home
for device in sda1 sda2 sda3 sda4 sda5 data/home; do
  mkdir -p /tmp/$device
  mount /tmp/disks/$device /tmp/$device
  seq 300000 >/tmp/$device/numbers
  echo old >/tmp/$device/replaced
done
for part in 1 2 3 4; do
  mkdir /tmp/sda$part/log
  printf start >/tmp/sda$part/log/sparse
  truncate -s 12M /tmp/sda$part/log/sparse
  printf end >>/tmp/sda$part/log/sparse
done
for part in 1 2; do fallocate -l 1M /tmp/sda$part/preallocated; done
btrfs subvolume create /tmp/sda3/home
btrfs subvolume create /tmp/sda3/default
btrfs subvolume set-default /tmp/sda3/default
echo inside >/tmp/sda3/home/note
cd /tmp/sda1
mkdir many odd
(cd many; seq -w 250 | xargs touch)
echo binary >"odd/$(printf 'caf\351\n1')"
ln -s /init odd/escape
mkfifo odd/fifo
umount /tmp/sda4
sync
for part in 1 2 3; do
  echo new >/tmp/sda$part/next
  mv /tmp/sda$part/next /tmp/sda$part/replaced
  sync /tmp/sda$part/replaced /tmp/sda$part
done
dumpe2fs -h /tmp/disks/sda1`;

/** Starts an agent whose only backup has the disks of `SETUP`. Reads fail while `faults.error` is set. */
const startAgent = async (qemu: NonNullable<typeof installedQemu>) => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-files-'));
  const link = linkInMemory({ dir });
  onTestFinished(async () => {
    await link.close();
    killQemusUnder(dir);
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  const launcher = await createTestLauncher();
  const pools = createPoolService(link.context);
  const imageDir = await prepareAppliance({ launcher, searchPath: testPath(), cacheDir: join(dir, 'guestfs') });
  const guestDir = join(dir, 'guest');
  mkdirSync(guestDir);
  const disks = DISKS.map(({ sizeBytes }) => ({
    sizeBytes,
    source: { driver: 'null-co', size: sizeBytes, 'read-zeroes': true },
  }));
  const options = { qemu, launcher, tool: pools.tool, imageDir, id: randomUUID(), dir: guestDir, disks };
  const output = await withAppliance(options, signal, async ({ guestfsd }) =>
    (await guestfsd.call('debug', 'sh', [SETUP])).string(),
  );
  expect(output).toContain('needs_recovery');
  for (const [index, { name }] of DISKS.entries())
    execFileSync(qemu.img, ['convert', '-O', 'raw', join(guestDir, `overlay${index}.qcow2`), join(dir, name)]);
  const faults: { error: AppError | null } = { error: null };
  const openSnapshot: Repositories['openSnapshot'] = async () => ({
    close: async () => undefined,
    readBack: () => expect.unreachable(),
    openDisk: async ({ name, sizeBytes }) => {
      const file = await open(join(dir, name));
      onTestFinished(() => file.close());
      const read = async (target: Buffer, offset: number): Promise<void> => {
        if (faults.error !== null) throw faults.error;
        await file.read(target, 0, target.length, offset);
      };
      return { sizeBytes, extents: [{ offset: 0, length: sizeBytes }], read };
    },
  });
  const repositories = { ...createRepositoryService(link.context, { pools, proxySettings: DIRECT }), openSnapshot };
  registerFileRestore(link.context, { qemu, launcher, pools, repositories });
  return { dir, link, faults };
};

describe.skipIf(installedQemu === null || findAppliance(testPath()) === null)('file restore', () => {
  it('reads every supported file system after a crash of the guest', { timeout: 1_200_000 }, async () => {
    const { dir, link, faults } = await startAgent(installedQemu ?? expect.unreachable());
    const { links, node } = link;
    const session = randomUUID();
    const destination = { kind: 'pool', pool: { name: 'local', type: 'dir', path: null }, name: 'repository' } as const;
    const backup = { repository: { destination, password: 'p'.repeat(43) }, snapshotId: 'a'.repeat(64), disks: DISKS };
    const input = { ...backup, session, project: 'default', maxProjectSessions: 1 };
    const stream = await links.open({ node, stream: fileRestoreCalls.session }, input, signal);
    const list = (path: string, cursor?: string) =>
      links.call({ node, call: fileRestoreCalls.list }, { session, path, cursor, limit: 200 }, { signal });
    const read = async (path: string): Promise<Buffer> =>
      buffer(await links.open({ node, stream: fileRestoreCalls.read }, { session, path }, signal));

    const { fileSystems } = await list('/');
    expect(Object.fromEntries(fileSystems.map(({ name, type }) => [name, type]))).toEqual(FILE_SYSTEMS);
    expect(fileSystems[0]).toMatchObject({ label: 'root', sizeBytes: 64 * MIB, problem: null });
    await expect(list('/disk0p6')).rejects.toMatchObject({ code: 'VOLUME_ENCRYPTED' });
    const numbers = execFileSync('seq', ['300000'], { maxBuffer: 4 * MIB });
    for (const name of Object.keys(FILE_SYSTEMS).filter((entry) => entry !== 'disk0p6'))
      expect((await read(`/${name}/numbers`)).equals(numbers), name).toBe(true);
    for (const name of ['disk0p1', 'disk0p2', 'disk0p3'])
      expect(String(await read(`/${name}/replaced`)), name).toBe('new\n');
    expect(String(await read('/disk0p3/home/note'))).toBe('inside\n');
    for (const name of ['disk0p2', 'disk0p1'])
      expect((await read(`/${name}/preallocated`)).equals(Buffer.alloc(MIB)), name).toBe(true);
    const sparse = Buffer.concat([Buffer.concat([Buffer.from('start')], 12 * MIB), Buffer.from('end')]);
    for (const name of ['disk0p1', 'disk0p2', 'disk0p3', 'disk0p4']) {
      const log = await read(`/${name}/log`);
      expect(log.length, name).toBeLessThan(MIB);
      expect(execFileSync('tar', ['-xO'], { input: log, maxBuffer: 16 * MIB }).equals(sparse), name).toBe(true);
    }

    const first = await list('/disk0p1/many');
    const second = await list('/disk0p1/many', first.nextCursor ?? '');
    expect([first.total, first.files.length, second.files[0]?.name, second.nextCursor]).toEqual([
      250,
      200,
      '201',
      null,
    ]);
    expect(String(await read('/disk0p1/odd/caf\\xe9\\x0a1'))).toBe('binary\n');
    await expect(read('/disk0p1/odd/escape')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(read('/disk0p1/odd/fifo')).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    const archive = await read('/disk0p1/odd');
    expect(String(execFileSync('tar', ['-t'], { input: archive }))).toBe('odd/\nodd/caf\\351\\n1\nodd/escape\n');

    faults.error = new AppError('REPOSITORY_CORRUPT', { message: 'a pack is missing' });
    await expect(read('/disk0p1/numbers')).rejects.toMatchObject({ code: 'REPOSITORY_CORRUPT' });
    stream.destroy();
    await vi.waitFor(() => expect(findQemusUnder(dir)).toEqual([]), { timeout: 30_000 });
  });
});
