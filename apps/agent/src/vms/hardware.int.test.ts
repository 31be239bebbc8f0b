// Tests hardware version 2 with real QEMU processes. On the tiny test guest's serial console, P panics and C counts.
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it } from 'vitest';
import { openTestNode } from '../testing/test-node';

const VERSION_2 = { hardwareVersion: 2, cpuModel: 'x86-64-v3' } as const;

describe.skipIf(installedQemu === null)('hardware version 2', () => {
  it.each(['linux', 'windows'] as const)('boots and shuts down with the profile %s', async (profile) => {
    const node = await openTestNode();
    const vm = await node.boot({ ...VERSION_2, profile });
    await vm.terminal.type('CW', 'disk 1');
    expect(await node.call(vmCalls.stop, { ...vm, waitMs: 40_000, isForced: false })).toMatchObject({
      state: 'stopped',
    });
  });
});
