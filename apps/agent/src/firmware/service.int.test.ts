// Tests UEFI and the TPM with real QEMU and swtpm processes. A TPM counts the boots of its guest, which shows which
// state a VM has.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  FIRMWARE_VARS_SLOT,
  firmwareCalls,
  listMissingFirmwareKinds,
  nameFirmwareVolumes,
} from '@quorate/core/vms/firmware';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { diskNode } from '@quorate/qemu/arguments';
import { withOfflineNode } from '@quorate/qemu/backup/restore-stream';
import { findUefiFirmware, listUefiFirmware } from '@quorate/qemu/firmware/descriptors';
import { findSwtpmProcess, TPM_DIR, TPM_STATE_DIR } from '@quorate/qemu/firmware/swtpm';
import type { Qmp } from '@quorate/qemu/qmp';
import { hasOvmf, hasSwtpm, readTpmBootCount, readUefiVariable, writeUefiGuest } from '@quorate/qemu/testing/firmware';
import { createTestLauncher, installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { describe, expect, it } from 'vitest';
import { openTestNode, signal } from '../testing/test-node';
import type { FirmwareService } from './service';

const EXTENDED = { tags: ['extended'], timeout: 240_000 };
const POLL = { timeout: 30_000 };
const UEFI = { firmware: 'uefi', memoryBytes: 128 * 2 ** 20 } as const;
/** The firmware accepts only the standard variables under its default GUID. */
const SETVAR = 'setvar Marker -guid 7c1f5a52-3d0e-4b7a-9c41-52b6e0a8d913';
const launcher = await createTestLauncher();

const setUp = async (settings: Partial<VmSpec>, beforeLaunch = (): void => undefined) => {
  const node = await openTestNode({ launcher, updateSeed: async () => beforeLaunch() });
  const created = node.createVm({ hardwareVersion: 2, ...settings });
  const volumes = nameFirmwareVolumes(created.spec, listMissingFirmwareKinds(created.spec));
  await node.call(firmwareCalls.create, { arch: settings.arch, volumes });
  const vm = { ...created, spec: { ...created.spec, ...volumes } };
  const tpmPath = join(node.dir, 'local', volumes.tpmState?.name ?? '');
  const readLog = () => readFileSync(join(vm.dir, 'console.log'), 'utf8');
  return {
    node,
    vm,
    tpmPath,
    varsPath: join(node.dir, 'local', volumes.firmwareVars?.name ?? ''),
    readLog,
    /** Starts the VM, waits until the new process has printed `expected`, and returns the process's PID. */
    boot: async (expected = TINY_GREETING, changes: Partial<VmSpec> = {}) => {
      if (existsSync(vm.dir)) writeFileSync(join(vm.dir, 'console.log'), '');
      const { pid } = await node.call(vmCalls.start, { ...vm, spec: { ...vm.spec, ...changes } });
      await expect.poll(readLog, { timeout: 60_000 }).toContain(expected);
      return pid ?? Number.NaN;
    },
    stop: () => node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true }),
    expectBootCount: (count: number) => expect.poll(() => readTpmBootCount(tpmPath), POLL).toBe(count),
  };
};

describe.skipIf(installedQemu === null || !hasSwtpm)('TPM', () => {
  it('saves the state while the VM runs, and keeps it across an agent restart and a crash', async () => {
    const { node, vm, boot, expectBootCount } = await setUp({ tpm: true });
    const pid = await boot();
    await expectBootCount(1);
    const swtpm = findSwtpmProcess(vm.dir);
    const uid = launcher.users?.forVm(vm.id) ?? process.getuid?.();
    expect(readFileSync(`/proc/${swtpm}/status`, 'utf8')).toContain(`Uid:\t${uid}\t${uid}`);
    expect(statSync(join(vm.dir, TPM_STATE_DIR, 'tpm2-00.permall')).mode & 0o777).toBe(0o666);

    await node.restart();
    await node.call(vmCalls.reset, vm);
    await expectBootCount(2);
    await node.restart(async () => {
      process.kill(pid, 'SIGKILL');
      await expect.poll(() => findSwtpmProcess(vm.dir), POLL).toBeUndefined();
    });
    expect(existsSync(join(vm.dir, TPM_DIR))).toBe(false);
    await boot();
    await expectBootCount(3);
  });

  it('reverts with snapshots, and keeps the state while it is turned off', EXTENDED, async () => {
    const { node, vm, boot, stop, expectBootCount } = await setUp({ tpm: true });
    await boot();
    const live = await node.call(vmCalls.snapshot, { ...vm, name: 'live', hasMemory: true });
    await stop();
    await boot();
    await stop();
    await node.call(vmCalls.snapshot, { ...vm, name: 'cold' });
    await boot(TINY_GREETING, { tpm: false });
    expect(findSwtpmProcess(vm.dir)).toBeUndefined();
    await stop();
    await boot(TINY_GREETING, { snapshots: [live] });
    await expectBootCount(3);

    await node.call(vmCalls.revert, { ...vm, name: 'cold', hasMemory: false });
    await expectBootCount(2);
    await node.call(vmCalls.revert, { ...vm, name: 'live', hasMemory: true });
    await expectBootCount(1);
    await node.call(vmCalls.reset, vm);
    await expectBootCount(2);
  });

  it('keeps its state if the disk cannot be reverted', EXTENDED, async () => {
    let beforeLaunch = (): void => undefined;
    const { node, vm, boot, stop, expectBootCount } = await setUp({ tpm: true }, () => beforeLaunch());
    await boot();
    const saved = await node.call(vmCalls.snapshot, { ...vm, name: 'live', hasMemory: true });
    await stop();
    // With memory that this node cannot load, the disk is reverted before the VM starts.
    await boot(TINY_GREETING, { snapshots: [{ ...saved, memory: saved.memory && { ...saved.memory, accel: 'kvm' } }] });
    await expectBootCount(2);
    // The trial start is the last step before the first change.
    beforeLaunch = () => void execFileSync(installedQemu?.img ?? '', ['snapshot', '-d', 'live', vm.disk]);
    await expect(node.call(vmCalls.revert, { ...vm, ...saved })).rejects.toThrow('partly reverted');
    await expectBootCount(2);
  });

  // The later run has epoch 2. The earlier run has the same epoch if its node failed before the first save.
  it.for([1, 2])('does not let a run with epoch %i overwrite a later run', EXTENDED, async (epoch) => {
    const { node, vm, boot, stop, tpmPath, expectBootCount } = await setUp({ tpm: true });
    const pid = await boot();
    await expectBootCount(1);
    // The node fails with a change that it has not saved. Its working copy is hidden while the VM runs elsewhere.
    await node.restart(async () => {
      process.kill(pid, 'SIGKILL');
      await expect.poll(() => findSwtpmProcess(vm.dir), POLL).toBeUndefined();
      const description = join(vm.dir, TPM_DIR, 'working-copy.json');
      writeFileSync(
        description,
        JSON.stringify({ ...JSON.parse(readFileSync(description, 'utf8')), epoch, savedSha256: null }),
      );
      renameSync(join(vm.dir, TPM_DIR), join(vm.dir, 'hidden'));
    });
    await boot();
    await stop();
    renameSync(join(vm.dir, 'hidden'), join(vm.dir, TPM_DIR));
    await node.call(vmCalls.snapshot, { ...vm, name: 'later' });
    expect(await readTpmBootCount(tpmPath)).toBe(2);
  });

  it('uses the saved state if a power failure has truncated the working copy', EXTENDED, async () => {
    const { node, vm, boot, expectBootCount } = await setUp({ tpm: true });
    const pid = await boot();
    await expectBootCount(1);
    await node.restart(async () => {
      process.kill(pid, 'SIGKILL');
      await expect.poll(() => findSwtpmProcess(vm.dir), POLL).toBeUndefined();
      const file = join(vm.dir, TPM_STATE_DIR, 'tpm2-00.permall');
      writeFileSync(file, readFileSync(file).subarray(0, 512));
    });
    await boot();
    await expectBootCount(2);
  });

  it('reports a lost emulator, and does not replace a lost volume with a new TPM', EXTENDED, async () => {
    const { node, vm, boot, stop, tpmPath, expectBootCount } = await setUp({ tpm: true });
    await boot();
    await expectBootCount(1);
    process.kill(findSwtpmProcess(vm.dir) ?? Number.NaN, 'SIGKILL');
    await expect.poll(async () => (await node.status(vm))?.detail, POLL).toContain('the TPM emulator has exited');
    await stop();
    renameSync(tpmPath, `${tpmPath}.lost`);
    await expect(boot()).rejects.toMatchObject({ code: 'POOL_UNUSABLE' });
  });

  it('stops the emulator if QEMU fails before it connects', async () => {
    const { vm, boot } = await setUp({ tpm: true, cpus: 100_000 });
    await expect(boot()).rejects.toMatchObject({ code: 'QEMU_FAILED' });
    expect([findSwtpmProcess(vm.dir), existsSync(join(vm.dir, TPM_DIR))]).toEqual([undefined, false]);
  });
});

describe.skipIf(installedQemu === null)('reading the variable store of a running VM', () => {
  const STORE_BYTES = 65_536;
  const createStore = async () => {
    let firmware: FirmwareService | undefined;
    const node = await openTestNode({}, async (_, vms) => {
      firmware = vms.firmware;
    });
    const pool = { name: 'local', type: 'dir', path: null } as const;
    const { spec } = node.createVm({ firmwareVars: { pool, name: 'vars.qcow2', format: 'qcow2' } });
    const { dir } = node;
    const path = join(dir, pool.name, 'vars.qcow2');
    execFileSync('qemu-img', ['create', '-q', '-f', 'qcow2', path, String(STORE_BYTES)]);
    const emulator = { system: installedQemu?.system ?? '', searchPath: TEST_SEARCH_PATH, dir };
    return {
      path,
      read: async (qmp: Qmp) => firmware?.read({ spec, dir, qmp }, 'firmwareVars'),
      withProcess: (nodeArgs: readonly string[], use: (qmp: Qmp) => Promise<void>) =>
        withOfflineNode({ ...emulator, nodeArgs }, use, signal),
    };
  };

  it('fails if QEMU cannot flush the store, and then returns the latest content', async () => {
    const { path, read, withProcess } = await createStore();
    const name = diskNode(FIRMWARE_VARS_SLOT);
    const fault = { event: 'flush_to_os', iotype: 'write', errno: 28, once: true };
    const file = { driver: 'blkdebug', image: { driver: 'file', filename: path }, 'inject-error': [fault] };
    await withProcess(['-blockdev', JSON.stringify({ 'node-name': name, driver: 'qcow2', file })], async (qmp) => {
      await qmp.run('human-monitor-command', { 'command-line': `qemu-io ${name} "write -P 9 0 64k"` });
      await expect(read(qmp)).rejects.toMatchObject({ code: 'POOL_FULL' });
      expect((await read(qmp))?.equals(Buffer.alloc(STORE_BYTES, 9))).toBe(true);
    });
  });

  it('reads a store that the process has not opened', async () => {
    const { read, withProcess } = await createStore();
    await withProcess([], async (qmp) => {
      expect(await read(qmp)).toHaveLength(STORE_BYTES);
    });
  });
});

describe.skipIf(installedQemu === null || !hasOvmf || !hasSwtpm)('UEFI', () => {
  it('boots an unsigned guest with a TPM only while Secure Boot is off', EXTENDED, async () => {
    const { vm, boot, stop, readLog, expectBootCount } = await setUp({ ...UEFI, tpm: true });
    await writeUefiGuest(vm.disk);
    await boot();
    await expectBootCount(1);
    await stop();
    await boot('Access Denied', { secureBoot: true });
    expect(readLog()).not.toContain(TINY_GREETING);
  });

  it('keeps variables across a crash, and reverts them with snapshots', EXTENDED, async () => {
    const { node, vm, boot, varsPath } = await setUp(UEFI);
    const readMarker = async () => (await readUefiVariable(varsPath, 'Marker'))?.toString('hex');
    await node.call(vmCalls.define, vm);
    await node.call(vmCalls.snapshot, { ...vm, name: 'cold' });
    const pid = await boot('to skip');
    const terminal = await node.serial(vm);
    const setMarker = async (value: string) => {
      await terminal.type(`${SETVAR} -nv -bs =${value}\r`, '\r\n');
      await expect.poll(readMarker, POLL).toBe(value);
    };
    await terminal.type(' ', 'Shell>');
    await setMarker('01');
    const live = await node.call(vmCalls.snapshot, { ...vm, name: 'live', hasMemory: true });
    await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, snapshots: [live] } });
    await setMarker('02');
    process.kill(pid, 'SIGKILL');
    await node.waitForState(vm, 'crashed');
    expect(await readMarker()).toBe('02');

    await node.call(vmCalls.revert, { ...vm, name: 'live', hasMemory: true });
    expect(await readMarker()).toBe('01');
    await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'live' });
    await node.call(vmCalls.revert, { ...vm, name: 'cold', hasMemory: false });
    expect(await readMarker()).toBeUndefined();
  });

  const hasArmFirmware = findUefiFirmware(listUefiFirmware(), { arch: 'aarch64', secureBoot: false }) !== undefined;
  it.skipIf(!hasArmFirmware)('starts the firmware of an aarch64 VM with a TPM', EXTENDED, async () => {
    const { boot, expectBootCount } = await setUp({ ...UEFI, arch: 'aarch64', emulate: true, tpm: true });
    await boot('BdsDxe:');
    await expectBootCount(1);
  });
});
