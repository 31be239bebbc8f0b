// Tests that errors and statuses keep the reason that a real QEMU gave.
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { detachedLauncher } from '@quorate/qemu/launcher';
import type { Qemu } from '@quorate/qemu/probe';
import { installedQemu, TEST_SEARCH_PATH } from '@quorate/qemu/testing/installed';
import { describe, expect, it } from 'vitest';
import { openTestNode } from '../testing/test-node';

/** Starts a node that passes each argument of QEMU through `edit`. */
const openNodeWith = (edit: (argument: string) => string) => {
  const launcher = detachedLauncher(TEST_SEARCH_PATH);
  return openTestNode({
    launcher: { ...launcher, launch: (run) => launcher.launch({ ...run, command: run.command.map(edit) }) },
  });
};

describe.skipIf(installedQemu === null)("QEMU's reasons", () => {
  it('reports why a disk write failed, also when it fails again after a resume', async () => {
    const node = await openNodeWith((argument) => {
      if (!argument.includes('"node-name":"disk0"')) return argument;
      const disk = JSON.parse(argument);
      const file = { driver: 'blkdebug', image: disk.file, 'inject-error': [{ event: 'l2_alloc_write', errno: 13 }] };
      return JSON.stringify({ ...disk, file });
    });
    const vm = await node.boot();
    await vm.terminal.type('W');
    await node.waitForState(vm, 'io-error');
    expect((await node.status(vm))?.detail).toMatch(/^I\/O error on volume .*: Permission denied$/);
    await expect(node.call(vmCalls.resume, vm)).rejects.toThrow(/was paused again: .*Permission denied/);
  });

  it('keeps the warning that explains a failed start', async () => {
    const node = await openNodeWith((argument) => (argument === 'max' ? 'qemu64,avx512f=on,enforce=on' : argument));
    await expect(node.call(vmCalls.start, node.createVm())).rejects.toThrow(/avx512f.*requested features/);
  });

  it('starts a VM if the host lacks a flag that is not part of the CPU level', async () => {
    const node = await openNodeWith((argument) => argument.replace(/^qemu64,/, 'qemu64,avx512f=on,'));
    const vm = node.createVm({ hardwareVersion: 2, cpuModel: 'x86-64-v2' });
    expect(await node.call(vmCalls.start, vm)).toMatchObject({ state: 'running' });
  });

  it('reports that an emulated VM needs a restart when KVM has started to work', async () => {
    const qemu = { ...(installedQemu as Qemu) };
    const node = await openTestNode({ qemu });
    const vm = node.createVm();
    expect(await node.call(vmCalls.start, vm)).toMatchObject({ isRestartNeeded: false });
    qemu.accel = 'kvm';
    expect(await node.status(vm)).toMatchObject({ isRestartNeeded: true });
  });
});
