// Tests the agent's part of passthrough with a fake host service. `e2e/src/release/passthrough.e2e.ts` uses hardware.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { VmDevice } from '@quorate/core/vms/passthrough';
import type { VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { startFakeHost } from '@quorate/host/testing/fake-host';
import type { Launcher, LaunchOptions } from '@quorate/qemu/launcher';
import type { Qmp } from '@quorate/qemu/qmp';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openTestNode } from '../../testing/test-node';
import type { VmContext } from '../deps';
import { reconnectUsbDevices } from './passthrough';

const GPU: VmDevice = { name: 'gpu', type: 'pci', address: '0000:01:00', id: '10de:2204', boot: true };
const STICK: VmDevice = { name: 'stick', type: 'usb', id: '10c4:ea60' };
const launcher = await createTestLauncher();

const startHost = async () => {
  const host = await startFakeHost('n1');
  onTestFinished(host.close);
  const claimed = new Set<number>();
  const usb = { file: '/dev/bus/usb/001/002' as string | null };
  host.handlers.claimDevice = async ({ slot, selector }) => {
    if (selector.type === 'usb' && usb.file === null) throw new AppError('DEVICE_MISSING', { message: 'it is gone' });
    claimed.add(slot);
    if (selector.type === 'usb') return { functions: [], files: [String(usb.file)] };
    return { functions: ['0000:01:00.0', '0000:01:00.1'], files: ['/dev/vfio/9'] };
  };
  host.handlers.releaseDevices = async () => {
    claimed.clear();
    return {};
  };
  return { dir: host.dir, claimed, usb };
};

/** Gives QEMU emulated devices in the place of the host's, with the same addresses and boot indexes. */
const emulate = (argument: string): string => {
  if (!/"driver":"(vfio-pci|usb-host)"/.test(argument)) return argument;
  const { host, hostdevice: _, ...device } = JSON.parse(argument);
  return JSON.stringify(host ? { ...device, driver: 'e1000e', romfile: '' } : { ...device, driver: 'usb-tablet' });
};

describe.skipIf(installedQemu === null)('a VM with devices of its host', () => {
  const setUp = async () => {
    const host = await startHost();
    const launches: LaunchOptions[] = [];
    const launch: Launcher['launch'] = (request) => {
      launches.push(request);
      return launcher.launch({ ...request, command: request.command.map(emulate) });
    };
    const node = await openTestNode({ hostServiceDir: host.dir, launcher: { ...launcher, launch } });
    return { host, launches, node };
  };

  it('has them from its start until its process dies, also across a restart of the agent', async () => {
    const { host, launches, node } = await setUp();
    const vm = await node.boot({ devices: [GPU, STICK, GPU, STICK, GPU, STICK, GPU, STICK] });
    expect(launches[0]?.sandbox.hostDevices).toEqual(
      expect.arrayContaining(['/dev/vfio/vfio', '/dev/vfio/9', 'char-usb_device']),
    );
    expect(launches[0]?.command.join(' ')).toContain('"host":"0000:01:00.1","bus":"spare-port5","addr":"0.1"');
    await node.restart();
    await node.waitForState(vm, 'running');
    expect(host.claimed.size).toBe(8);
    process.kill(vm.pid, 'SIGKILL');
    await expect.poll(() => host.claimed.size).toBe(0);
  });

  it('does not start if the host rejects one device, and returns the others', async () => {
    const { host, launches, node } = await setUp();
    host.usb.file = null;
    await expect(node.call(vmCalls.start, node.createVm({ devices: [GPU, STICK] }))).rejects.toMatchObject({
      code: 'DEVICE_MISSING',
      message: expect.stringContaining('cannot use device stick'),
    });
    expect([launches.length, host.claimed.size]).toEqual([0, 0]);
  });
});

it('connects a USB device again after a replug, and leaves a connected device alone', async () => {
  const host = await startHost();
  let device: Readonly<Record<string, unknown>> | null = { id: 'host-usb1', hostdevice: join(host.dir, 'old') };
  const commands: Record<string, (args: Readonly<Record<string, unknown>>) => unknown> = {
    'qom-list': () => (device ? [{ name: device['id'] }] : []),
    'qom-get': ({ property }) => ({ attached: true, ...device })[String(property)],
    device_del: () => (device = null),
    device_add: (args) => (device = args),
  };
  const run: Qmp['run'] = async (command, args = {}) => commands[command]?.(args);
  const qmp = { run, until: (check: () => unknown) => check() } as unknown as Qmp;
  const context = { hostServiceDir: host.dir, launcher: { users: null } } as VmContext;
  const spec = { id: '12345678-0000-4000-8000-000000000000', name: 'web', devices: [GPU, STICK] } as VmSpec;
  const reconnect = () => reconnectUsbDevices({ context, spec, signal: new AbortController().signal }, qmp);

  host.usb.file = null;
  expect([await reconnect(), device]).toEqual(['cannot use device stick: it is gone', null]);
  host.usb.file = join(host.dir, 'new');
  writeFileSync(host.usb.file, '');
  expect([await reconnect(), device]).toMatchObject([null, { port: '1', hostdevice: host.usb.file }]);
  host.usb.file = null;
  expect(await reconnect()).toBeNull();
});
