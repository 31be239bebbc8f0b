// Tests how the libguestfs appliance is launched, without starting QEMU.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { detachedLauncher, type Launcher } from '../launcher';
import { HOST_ARCHITECTURE } from '../probe';
import { withAppliance } from './appliance';

const { signal } = new AbortController();

it('launches the appliance without a NIC, in a sandbox without a network', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-appliance-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const system = join(dir, `qemu-system-${HOST_ARCHITECTURE}`);
  for (const path of [system, join(dir, 'root')]) writeFileSync(path, '');
  const launch = vi.fn<Launcher['launch']>().mockRejectedValue(new Error('not launched'));
  const options: Parameters<typeof withAppliance>[0] = {
    qemu: { system, img: '', version: '7.2.22', accel: 'tcg' },
    launcher: { ...detachedLauncher(''), launch },
    tool: { create: ({ path }) => writeFile(path, '') },
    imageDir: dir,
    id: randomUUID(),
    dir,
    disks: [{ source: { driver: 'null-co' }, sizeBytes: 2 ** 20 }],
  };
  await expect(withAppliance(options, signal, async () => undefined)).rejects.toThrow('not launched');

  const launched = launch.mock.lastCall?.[0];
  const command = launched?.command ?? [];
  // QEMU adds a NIC with user networking unless it gets this option.
  expect(command).toContain('-nodefaults');
  expect(command.filter((argument) => /^--?(net|netdev|nic)$/.test(argument))).toEqual([]);
  const devices = command.filter((_, index) => command[index - 1] === '-device');
  expect(devices.map((device) => JSON.parse(device).driver)).toEqual([
    'virtio-rng-pci',
    'virtio-serial-pci',
    'virtio-scsi-pci',
    'virtserialport',
    'virtio-blk-pci',
    'scsi-hd',
  ]);
  expect([launched?.sandbox, launched?.spec.nics]).toEqual([{}, []]);
});
