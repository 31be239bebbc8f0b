// Tests every type of device with real QEMU processes. The files in `golden/` pin the released hardware versions.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { firmwareCalls, listMissingFirmwareKinds, nameFirmwareVolumes } from '@quorate/core/compute/firmware';
import type { VmNic, VmSpec, Volume } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import type { Launcher } from '@quorate/qemu/launcher';
import { hasOvmf, hasSwtpm } from '@quorate/qemu/testing/firmware';
import { createTestLauncher, installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startNetworkService } from '../../networks/service';
import { linkInMemory } from '../../testing/link-in-memory';
import { openTestNode, withoutNetworkService } from '../../testing/test-node';
import type { VmDeps } from '../deps';

const rawVolume = (name: string): Volume => ({ pool: { name: 'local', type: 'dir', path: null }, name, format: 'raw' });
const NIC: VmNic = {
  network: { name: 'default', type: 'overlay', bridge: null, cidr: '10.92.0.0/16', gateway: '10.92.0.1' },
  mac: '52:54:00:00:00:11',
  address: '10.92.0.7',
  forwards: [],
};
const ISO = { image: 'installer', volume: rawVolume('installer.iso') };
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

describe.skipIf(installedQemu === null || !hasOvmf || !hasSwtpm)('hardware version 2', () => {
  const data = { volume: rawVolume('data.raw'), sizeBytes: 2 ** 20, image: null, slot: 5, bus: 'sata' } as const;
  const everything: Partial<VmSpec> = {
    ...{ firmware: 'uefi', secureBoot: true, tpm: true, bootOrder: ['cdrom', 'disk', 'network'] },
    ...{ secondIso: ISO, seed: rawVolume('seed.raw'), nics: [{ ...NIC, slot: 2 }] },
  };

  it.each([
    { name: 'minimal', changes: {}, moreDisks: [], bootIso: undefined },
    { name: 'all-devices', changes: everything, moreDisks: [data], bootIso: ISO },
  ])('keeps the command line and the order of the steps: $name', async ({ name, changes, moreDisks, bootIso }) => {
    let command: readonly string[] = [];
    const { node, vm, steps } = await setUp(changes, {
      qemu: installedQemu && { ...installedQemu, accel: 'tcg', version: '10.0.0' },
      launch: async (request) => {
        command = request.command;
        return 0;
      },
    });
    const spec = { ...vm.spec, disks: [...vm.spec.disks, ...moreDisks] };
    await expect(node.call(vmCalls.start, { ...vm, spec, bootIso })).rejects.toMatchObject({ code: 'QEMU_FAILED' });
    const text = `${command.slice(1).join(' ').replaceAll(' -', '\n-')}\n\n${steps.join('\n')}\n`
      .replaceAll(node.dir, 'NODE')
      .replaceAll(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, 'UUID')
      .replaceAll(vm.id.slice(0, 8), 'ID')
      .replace(/(?<="firmware-code","driver":"file","filename":")[^"]+/, 'FIRMWARE');
    await expect(text).toMatchFileSnapshot(`golden/version-2-${name}.txt`);
  });
});
