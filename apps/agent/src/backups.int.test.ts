// Tests VM backups and boot tests on one node, with real QEMU processes that run the tiny test guest.

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { backupCalls } from '@quorate/core/compute/backup-calls';
// @module-tag extended
import {
  type FirmwareVolumes,
  firmwareCalls,
  listFirmwareKinds,
  mapFirmwareKinds,
} from '@quorate/core/compute/firmware';
import { poolCalls } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import type { SomeVmSettings } from '@quorate/core/compute/vm-settings';
import { FILES } from '@quorate/qemu/arguments';
import { BACKUP_SOCKET } from '@quorate/qemu/backup-server';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { hasOvmf, hasSwtpm, writeUefiGuest } from '@quorate/qemu/testing/firmware';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startBackupService } from './backups';
import { createPoolService } from './pools/service';
import { attachConsole, findQemusUnder, openTestNode } from './testing/test-node';

const MIB = 2 ** 20;
const launcher = await createTestLauncher();

/** Starts a VM whose second disk contains `writtenSize` of data (such as "1M"), and prepares a pool for its backup. */
const setUp = async (writtenSize: string) => {
  const path = mkdtempSync(join(tmpdir(), 'quorate-copies-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  const node = await openTestNode({ launcher }, (context, vms) =>
    startBackupService(context, { qemu: installedQemu, launcher, pools: createPoolService(context), vms }),
  );
  const baseVm = node.createVm();
  const secondDisks = baseVm.spec.disks.map((disk) => ({ ...disk, volume: { ...disk.volume, name: 'second.qcow2' } }));
  execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', join(node.dir, 'local', 'second.qcow2'), '64G']);
  execFileSync('qemu-io', [
    '-f',
    'qcow2',
    '-c',
    `write -P 5 1M ${writtenSize}`,
    join(node.dir, 'local', 'second.qcow2'),
  ]);
  const vm = { ...baseVm, spec: { ...baseVm.spec, disks: [...baseVm.spec.disks, ...secondDisks] } };
  await node.call(vmCalls.start, vm);
  const terminal = await node.serial(vm);
  await terminal.waitFor(TINY_GREETING);
  const pool = { name: 'copies', type: 'dir', path } as const;
  const volumes = ['a.qcow2', 'b.qcow2'].map((name): Volume => ({ pool, name, format: 'qcow2' }));
  const takeBackup = (signal?: AbortSignal) =>
    node.call(poolCalls.mark, { pool }).then(() => node.call(backupCalls.take, { id: vm.id, volumes }, signal));
  const verifyBackup = (
    backupVolumes: readonly Volume[],
    settings?: SomeVmSettings,
    firmware: FirmwareVolumes = {},
  ) => {
    const sha256Of = ({ name }: Volume) =>
      createHash('sha256')
        .update(readFileSync(join(path, name)))
        .digest('hex');
    return node.call(backupCalls.prove, {
      cpus: 1,
      memoryBytes: (settings?.firmware === 'uefi' ? 128 : 16) * MIB,
      settings,
      ...Object.fromEntries(
        listFirmwareKinds(firmware).map((kind) => [
          kind,
          firmware[kind] && { volume: firmware[kind], sha256: sha256Of(firmware[kind]) },
        ]),
      ),
      disks: backupVolumes.map((volume) => ({ volume, sha256: sha256Of(volume) })),
    });
  };
  return {
    node,
    vm,
    terminal,
    path,
    volumes,
    takeBackup,
    verifyBackup,
    listPoolFiles: () => readdirSync(path).filter((name) => name !== '.quorate-pool'),
  };
};

describe.skipIf(installedQemu === null)('backup of a running VM', () => {
  it('copies all disks to compact standalone files, and the boot test accepts only a bootable, intact copy', async () => {
    const { node, path, verifyBackup, takeBackup, terminal, volumes } = await setUp('1M');
    expect(await takeBackup()).toEqual({ wasRunning: true, wasFrozen: false, virtualBytes: [MIB, 64 * 2 ** 30] });
    await terminal.type('C', 'count 1');

    execFileSync('qemu-io', ['-f', 'qcow2', '-r', '-c', 'read -P 5 1M 1M', join(path, 'b.qcow2')]);
    const before = volumes.map(({ name }) => readFileSync(join(path, name)));
    expect(before[1]?.length).toBeLessThan(16 * MIB);
    expect(await verifyBackup(volumes)).toMatchObject({
      isGood: true,
      consoleText: expect.stringContaining(TINY_GREETING),
    });
    expect(await verifyBackup(volumes.slice(1))).toMatchObject({
      isGood: false,
      words: expect.stringContaining('no bootable disk'),
    });
    expect(volumes.every(({ name }, index) => before[index]?.equals(readFileSync(join(path, name))))).toBe(true);
    writeFileSync(join(path, 'a.qcow2'), before[0]?.subarray(0, 200_000) ?? '');
    expect(await verifyBackup(volumes)).toMatchObject({ isGood: false, words: expect.stringContaining('disk 0') });
    expect([findQemusUnder(node.dir).length, readdirSync(join(node.dir, 'proofs'))]).toEqual([1, []]);
  });

  it.skipIf(!hasOvmf || !hasSwtpm)(
    'runs the boot test with the firmware and the profile of the VM',
    { timeout: 400_000 },
    async () => {
      const { node, path, verifyBackup, takeBackup, volumes } = await setUp('1M');
      await takeBackup();
      const disks = volumes.slice(0, 1);
      const sata = { hardwareVersion: 2, profile: 'windows' } as const;
      expect(await verifyBackup(disks, sata)).toMatchObject({ isGood: true });

      const pool = { name: 'copies', type: 'dir', path } as const;
      const firmware = mapFirmwareKinds(['firmwareVars', 'tpmState'], (name) => ({ pool, name, format: 'qcow2' }));
      // The test node finds a pool by its name, and the pool service by its path.
      symlinkSync(path, join(node.dir, pool.name));
      await node.call(firmwareCalls.create, { volumes: firmware });
      const uefi = { ...sata, firmware: 'uefi', tpm: true } as const;
      expect(await verifyBackup(disks, uefi, firmware)).toMatchObject({
        isGood: false,
        words: expect.stringContaining('no bootable disk'),
      });
      await writeUefiGuest(join(path, 'a.qcow2'));
      expect(await verifyBackup(disks, uefi, firmware)).toMatchObject({ isGood: true });
      expect(readdirSync(join(node.dir, 'proofs'))).toEqual([]);
    },
  );

  it('cancels a QEMU backup job that a previous agent left running', async () => {
    const { node, vm } = await setUp('1M');
    const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    onTestFinished(qmp.close);
    await qmp.run('blockdev-add', { driver: 'null-co', 'node-name': 'backup1', size: 64 * 2 ** 30 });
    await qmp.run('blockdev-backup', {
      'job-id': 'backup1',
      device: 'disk1',
      target: 'backup1',
      sync: 'full',
      speed: 1,
      'auto-dismiss': false,
    });
    await node.restart();

    await expect.poll(() => qmp.run('query-jobs')).toEqual([]);
    await expect.poll(async () => JSON.stringify(await qmp.run('query-named-block-nodes'))).not.toContain('backup1');
  });

  it('lets the guest keep writing when the agent stops, and the next agent removes the backup server', async () => {
    const { node, vm, takeBackup } = await setUp('1M');
    const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
    onTestFinished(qmp.close);
    void takeBackup().catch(() => undefined);
    await expect.poll(() => qmp.run('query-jobs'), { interval: 2 }).toHaveLength(2);
    await node.restart(async () => {
      const serial = await connectSocket(join(vm.dir, FILES.serial));
      await attachConsole(serial).type('CW', 'disk 1');
      serial.destroy();
    });
    await expect.poll(() => [findQemusUnder(node.dir).length, existsSync(join(vm.dir, 'backup'))]).toEqual([1, false]);
    expect((await node.status(vm))?.state).toBe('running');
  });

  it('leaves no files and keeps the guest running when the pool fills up or the backup is canceled', async ({
    skip,
  }) => {
    const { listPoolFiles, node, path, takeBackup, terminal, vm } = await setUp('40M');
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=20m', 'tmpfs', path]).status !== 0)
      skip('no tmpfs may be mounted');
    onTestFinished(() => void spawnSync('umount', ['-l', path]));
    await expect(takeBackup()).rejects.toMatchObject({
      code: 'POOL_FULL',
      message: expect.stringContaining('failed to copy a disk'),
    });
    expect(listPoolFiles()).toEqual([]);

    execFileSync('mount', ['-o', 'remount,size=100m', path]);
    const cancel = new AbortController();
    const cancelled = takeBackup(cancel.signal).catch(() => 'cancelled');
    await expect.poll(() => existsSync(join(vm.dir, BACKUP_SOCKET)), { interval: 2 }).toBe(true);
    cancel.abort();
    expect(await cancelled).toBe('cancelled');
    await expect.poll(listPoolFiles).toEqual([]);

    await terminal.type('CW', 'disk 1');
    await takeBackup();
    expect([listPoolFiles(), (await node.status(vm))?.state]).toEqual([['a.qcow2', 'b.qcow2'], 'running']);
  });
});
