// Tests every type of device with real QEMU processes. The files in `golden/` pin the released hardware versions.
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DeviceType } from '@quorate/core/placement/devices';
import { firmwareCalls, listMissingFirmwareKinds, nameFirmwareVolumes } from '@quorate/core/vms/firmware';
import type { VmNic, VmSpec, Volume } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { FILES } from '@quorate/qemu/arguments';
import type { Launcher, LaunchOptions } from '@quorate/qemu/launcher';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { hasOvmf, hasSwtpm } from '@quorate/qemu/testing/firmware';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startNetworkService } from '../../networks/service';
import { linkInMemory } from '../../testing/link-in-memory';
import { openTestNode, withoutNetworkService } from '../../testing/test-node';
import type { VmDeps } from '../deps';

const rawVolume = (name: string): Volume => ({ pool: { name: 'local', type: 'dir', path: null }, name, format: 'raw' });
const NIC: VmNic = {
  network: {
    name: 'default',
    project: 'default',
    type: 'overlay',
    bridge: null,
    cidr: '10.92.0.0/16',
    gateway: '10.92.0.1',
  },
  mac: '52:54:00:00:00:11',
  address: '10.92.0.7',
  forwards: [],
};
const DATA_DISK = { volume: rawVolume('data.raw'), sizeBytes: 2 ** 20, image: null, slot: 5, bus: 'sata' } as const;
const ISO = { image: 'installer', volume: rawVolume('installer.iso') };

type DeviceCase = {
  /** The fields that add such a device to a VM with one disk, and those that remove it again. */
  readonly add: Partial<VmSpec>;
  readonly remove: Partial<VmSpec>;
  /** A command of QEMU's human monitor, and a text that its output contains if the process has the device. */
  readonly probe: readonly [string, string];
  /** What the sandbox must allow: the network access, and the number of writable files. */
  readonly sandbox: readonly [string, number];
  readonly isSupported?: boolean;
};
const CASES = {
  disk: { add: {}, remove: { disks: [] }, probe: ['info block', 'disk-device0'], sandbox: ['none', 1] },
  cdrom: { add: { iso: ISO }, remove: { iso: null }, probe: ['info block', 'installer.iso'], sandbox: ['none', 1] },
  seed: {
    add: { seed: rawVolume('seed.raw'), cloudInit: { hasUserData: false, hasNetworkConfig: false, changeId: '1' } },
    remove: { cloudInit: undefined },
    probe: ['info block', 'seed.raw'],
    sandbox: ['none', 1],
  },
  nic: { add: { nics: [NIC] }, remove: { nics: [] }, probe: ['info network', NIC.mac], sandbox: ['ip', 1] },
  uefi: {
    add: { firmware: 'uefi', memoryBytes: 128 * 2 ** 20 },
    remove: { firmware: 'bios' },
    probe: ['info block', 'efivars'],
    sandbox: ['none', 2],
    isSupported: hasOvmf,
  },
  tpm: {
    add: { tpm: true },
    remove: { tpm: false },
    probe: ['info tpm', 'tpm-crb'],
    sandbox: ['none', 1],
    isSupported: hasSwtpm,
  },
  // Passthrough needs hardware and cannot save its memory, so it has its own tests.
} satisfies Record<Exclude<DeviceType, 'passthrough'>, DeviceCase>;

const launcher = await createTestLauncher();

/** Creates a VM with the volumes that its spec names, on a node with user networking. `steps` lists the side effects. */
const setUp = async (changes: Partial<VmSpec>, overrides: Partial<VmDeps> & { launch?: Launcher['launch'] } = {}) => {
  const steps: string[] = [];
  const logged =
    <A extends unknown[], R>(step: string, run: (...args: A) => R) =>
    (...args: A): R => {
      steps.push(step);
      return run(...args);
    };
  const dir = mkdtempSync(join(tmpdir(), 'quorate-devices-'));
  const link = linkInMemory({ dir });
  onTestFinished(async () => {
    await link.close();
    rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  });
  const forwarding = { forward_address: '127.0.0.1', forward_ports: '18200-18299' };
  const networks = await startNetworkService(link.context, { ...withoutNetworkService(forwarding), launcher });
  const { launch = launcher.launch, ...deps } = overrides;
  const node = await openTestNode({
    ...deps,
    launcher: { ...launcher, launch: logged('start QEMU', launch), helper: logged('start helper', launcher.helper) },
    updateSeed: logged('update seed', async () => undefined),
    networks: {
      ...networks,
      connect: logged('connect NICs', networks.connect),
      release: logged('release NICs', networks.release),
    },
  });
  const created = node.createVm(changes);
  for (const name of ['installer.iso', 'seed.raw', 'data.raw'])
    writeFileSync(join(node.dir, 'local', name), Buffer.alloc(2 ** 20));
  const volumes = nameFirmwareVolumes(created.spec, listMissingFirmwareKinds(created.spec));
  await node.call(firmwareCalls.create, { volumes });
  return { node, steps, vm: { ...created, spec: { ...created.spec, ...volumes } } };
};

describe.skipIf(installedQemu === null).each(Object.entries<DeviceCase>(CASES))('the device type %s', (_, device) => {
  it.skipIf(device.isSupported === false)('starts, survives a snapshot with memory, and is released', async () => {
    const sandboxes: LaunchOptions['sandbox'][] = [];
    const { node, vm } = await setUp(device.add, {
      launch: (request) => {
        sandboxes.push(request.sandbox);
        return launcher.launch(request);
      },
    });
    const expectDevice = async (): Promise<void> => {
      const [command, expected] = device.probe;
      const qmp = openQmp(await connectSocket(join(vm.dir, FILES.spareMonitor)));
      expect(await qmp.run('human-monitor-command', { 'command-line': command }).finally(qmp.close)).toContain(
        expected,
      );
    };
    expect(await node.call(vmCalls.start, vm)).toMatchObject({ state: 'running', isRestartNeeded: false });
    expect([sandboxes[0]?.network, sandboxes[0]?.writablePaths?.length]).toEqual(device.sandbox);
    await expectDevice();

    await node.restart();
    await node.waitForState(vm, 'running');
    const spec = {
      ...vm.spec,
      snapshots: [await node.call(vmCalls.snapshot, { ...vm, name: 'first', hasMemory: true })],
    };
    await node.call(vmCalls.define, { ...vm, spec });
    const reverted = await node.call(vmCalls.revert, { ...vm, name: 'first', hasMemory: true });
    expect(reverted).toMatchObject({ state: 'running', detail: null, isRestartNeeded: false });
    await expectDevice();
    await node.call(vmCalls.deleteSnapshot, { ...vm, name: 'first' });

    // `vm.define` only stores the spec, so the process keeps the device.
    const edited = await node.call(vmCalls.define, { ...vm, spec: { ...vm.spec, ...device.remove } });
    expect(edited).toMatchObject({ isRestartNeeded: true });
    await node.call(vmCalls.stop, { ...vm, waitMs: 0, isForced: true });
    const kept = ['record.json', 'reserve', FILES.consoleLog, FILES.log];
    expect(readdirSync(vm.dir).filter((name) => !kept.includes(name))).toEqual([]);
  });
});

describe.skipIf(installedQemu === null)('the boot order', () => {
  it('gives a disk and a NIC different positions when a VM boots once from an ISO image', async () => {
    const { node, vm } = await setUp({ bootOrder: ['disk', 'network'], nics: [NIC] });
    expect(await node.call(vmCalls.start, { ...vm, bootIso: ISO })).toMatchObject({ state: 'running' });
  });
});

describe.skipIf(installedQemu === null || !hasOvmf || !hasSwtpm)('hardware version 2', () => {
  const everything: Partial<VmSpec> = {
    ...{ firmware: 'uefi', secureBoot: true, tpm: true, bootOrder: ['cdrom', 'disk', 'network'] },
    ...{ secondIso: ISO, seed: rawVolume('seed.raw'), nics: [{ ...NIC, slot: 2 }] },
  };

  it.each([
    { name: 'minimal', changes: {}, moreDisks: [], bootIso: undefined },
    { name: 'all-devices', changes: everything, moreDisks: [DATA_DISK], bootIso: ISO },
  ])('keeps the command line and the order of the steps: $name', async ({ name, changes, moreDisks, bootIso }) => {
    let command: readonly string[] = [];
    const { node, vm, steps } = await setUp(changes, {
      qemu: installedQemu && { ...installedQemu, accel: 'tcg', version: '10.0.0' },
      readDiskIo: async () => null,
      launch: async (request) => {
        command = request.command;
        return 0;
      },
    });
    const spec = { ...vm.spec, disks: [...vm.spec.disks, ...moreDisks] };
    await expect(node.call(vmCalls.start, { ...vm, spec, bootIso })).rejects.toMatchObject({ code: 'QEMU_FAILED' });
    const text = `${command.slice(1).join(' ').replaceAll(' -', '\n-')}\n\n${steps.join('\n')}\n`
      .replaceAll(node.dir, 'NODE')
      // Direct I/O depends on the host's file system, and the guest does not see it.
      .replaceAll(',"cache":{"direct":true}', '')
      .replaceAll(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, 'UUID')
      .replaceAll(vm.id.slice(0, 8), 'ID')
      .replace(/(?<="firmware-code","driver":"file","filename":")[^"]+/, 'FIRMWARE');
    await expect(text).toMatchFileSnapshot(`golden/version-2-${name}.txt`);
  });
});
