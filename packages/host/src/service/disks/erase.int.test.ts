/** Erases loop devices that the test creates. No other device is listed, so no other device can be selected. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, existsSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { DiskSelection, OldStorageKind } from '@quorate/core/hosts/disks';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { listBlockDisks } from './block-devices';
import { withErasedDisks } from './erase';
import { claimDisk, readSignatures } from './inspect';
import { inspectOldStorage, readStorageFacts } from './old-storage';
import { PROGRAM_ENV } from './programs';
import { createUsedStorage } from './used-storage';
import { wipeDisks } from './wipe';

const run = (file: string, ...args: string[]) =>
  execFileSync(file, args, { encoding: 'utf8', env: PROGRAM_ENV }).trim();
let dir: string;
let devices: string[];

/** Creates a loop device whose ext4 file system has these files. */
const createDisk = (...files: string[]): string => {
  const content = join(dir, `content-${devices.length}`);
  for (const file of ['data', ...files]) {
    mkdirSync(dirname(join(content, file)), { recursive: true });
    writeFileSync(join(content, file), 'text');
  }
  run('mke2fs', '-q', '-t', 'ext4', '-d', content, `${content}.img`, '16M');
  run('truncate', '--size=1G', `${content}.img`);
  const device = run('losetup', '--find', '--show', `${content}.img`);
  devices.push(device);
  return device;
};
const select = async (device: string): Promise<DiskSelection> => {
  const [disk] = await listBlockDisks([device]);
  const result = disk && (await claimDisk(disk, [], { otherUses: new Map() }));
  if (result === undefined || 'kind' in result) throw new Error(`${device} ${result?.message}`);
  await result.claim.close();
  return { id: result.disk.id, fingerprint: result.fingerprint };
};
const HOST = { listDisks: () => listBlockDisks(devices), owned: [], reserved: new Map() };
const erase = (selections: DiskSelection[], beforeErase = async () => undefined) =>
  withErasedDisks({ ...HOST, selections, beforeErase, use: async () => 1 });
const readTypes = async (...paths: string[]) => (await readSignatures(paths)).map(({ type }) => type);

describe.skipIf(process.getuid?.() !== 0 || !existsSync('/dev/loop-control'))('erasing a disk', () => {
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'quorate-disks-'));
    devices = [];
  });
  afterEach(() => {
    for (const device of devices) run('losetup', '--detach', device);
    rmSync(dir, { recursive: true });
  });

  it('names the known holder of a disk that is opened exclusively', async () => {
    const device = createDisk();
    const [disk] = await listBlockDisks([device]);
    const use = { kind: 'pool', message: 'belongs to the replicated storage' } as const;
    const holder = openSync(device, constants.O_EXCL);
    const result = disk && (await claimDisk(disk, [], { otherUses: new Map([[device, use]]) }));
    closeSync(holder);
    expect(result).toEqual(use);
  });

  it('removes its signatures once, and keeps others from claiming it in the meantime', async () => {
    const device = createDisk('restic/repository/config');
    const selection = await select(device);
    await erase([selection], async () => {
      expect(() => openSync(device, constants.O_EXCL)).toThrow(/EBUSY/);
    });
    expect(await readTypes(device)).toEqual([]);
    run('mke2fs', '-q', '-t', 'ext4', device, '16M');
    await expect(erase([selection])).rejects.toMatchObject({ code: 'DISK_CHANGED' });
    expect(await readTypes(device)).toEqual(['ext4']);
  });

  it('erases neither disk if one has changed since it was listed', async () => {
    const first = createDisk();
    const second = createDisk();
    const selections = [await select(first), await select(second)];
    run('e2label', second, 'changed');
    await expect(erase(selections)).rejects.toMatchObject({ code: 'DISK_CHANGED' });
    expect(await readTypes(first, second)).toEqual(['ext4', 'ext4']);
  });

  it.each([`restic/repository/snapshots/${'ab'.repeat(32)}`, 'backups/deleted/quorate-20260606T031500Z-1f2e3d4c.db'])(
    'fails if the disk has the backup %s',
    async (file) => {
      const device = createDisk(file);
      await expect(erase([await select(device)])).rejects.toMatchObject({
        code: 'DISK_HAS_BACKUPS',
        message: expect.stringContaining(file),
      });
      expect(await readTypes(device)).toEqual(['ext4']);
    },
  );

  it('wipes old storage only if it is idle, unchanged and named in the request', async () => {
    const device = createDisk();
    run('wipefs', '--all', device);
    writeFileSync(device, 'bluestore block device\n', { flag: 'r+', flush: true });
    const host = { ...HOST, usedStorage: createUsedStorage(dir) };
    const facts = await readStorageFacts(await host.listDisks(), [], new Map());
    const [old] = await Promise.all(facts.disks.map((disk) => inspectOldStorage(disk, facts)));
    if (old === undefined || 'kind' in old) throw new Error(old?.message);
    const selection = { id: old.disk.id, fingerprint: old.fingerprint };
    const wipe = (destroy: OldStorageKind[], fingerprint = old.fingerprint) =>
      wipeDisks(host, { disks: [{ ...selection, fingerprint }], destroy });

    await expect(erase([selection])).rejects.toMatchObject({ code: 'DISK_IN_USE' });
    await expect(wipe(['lvm'])).rejects.toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
    await expect(wipe(['ceph'], '0'.repeat(32))).rejects.toMatchObject({ code: 'DISK_CHANGED' });
    const descriptor = openSync(device, constants.O_EXCL);
    await expect(wipe(['ceph']).finally(() => closeSync(descriptor))).rejects.toMatchObject({ code: 'DISK_IN_USE' });
    expect(await readTypes(device)).toEqual(['ceph_bluestore']);

    await wipe(['ceph']);
    expect(await readTypes(device)).toEqual([]);
    await wipe(['ceph']);
    run('mke2fs', '-q', '-t', 'ext4', device, '16M');
    await expect(wipe(['ceph'])).rejects.toMatchObject({ code: 'DISK_CHANGED' });
  });

  it('neither erases nor wipes a disk that a stopped VM has reserved', async () => {
    const device = createDisk();
    const selections = [await select(device)];
    const reserved = new Map([[device, { kind: 'reserved', message: 'is reserved for VM nas' } as const]]);
    const error = { code: 'DISK_IN_USE', message: expect.stringContaining('is reserved for VM nas') };
    const steps = { beforeErase: async () => undefined, use: async () => undefined };
    await expect(withErasedDisks({ ...HOST, ...steps, reserved, selections })).rejects.toMatchObject(error);
    expect(await readTypes(device)).toEqual(['ext4']);

    run('wipefs', '--all', device);
    writeFileSync(device, 'bluestore block device\n', { flag: 'r+', flush: true });
    const host = { ...HOST, reserved, usedStorage: createUsedStorage(dir) };
    await expect(wipeDisks(host, { disks: selections, destroy: ['ceph'] })).rejects.toMatchObject(error);
    expect(await readTypes(device)).toEqual(['ceph_bluestore']);
  });

  it('fails if the disk has come into use since it was listed', async () => {
    const device = createDisk();
    const selection = await select(device);
    const expectInUse = (message: RegExp) =>
      expect(erase([selection])).rejects.toMatchObject({
        code: 'DISK_IN_USE',
        message: expect.stringMatching(message),
      });
    const descriptor = openSync(device, constants.O_EXCL);
    await expectInUse(/exclusively/).finally(() => closeSync(descriptor));
    const reader = spawn('sh', ['-c', 'exec 3<"$0"; echo; read line', device]);
    await once(reader.stdout, 'data');
    await expectInUse(/opened by sh/).finally(() => reader.stdin.end());
    await once(reader, 'exit');
    expect(await readTypes(device)).toEqual(['ext4']);
  });
});
