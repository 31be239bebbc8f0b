// Tests how `quorate host device` names hardware, against the daemon's admin socket with stub services.

import { AppError } from '@quorate/core/errors/app-error';
import type { HostDevice } from '@quorate/core/hosts/devices';
import type { ApiServices } from '@quorate/daemon/platform/rpc/services';
import { beforeEach, expect, it, vi } from 'vitest';
import { useStubReplica } from './testing/stub-replica';

const FREE = { type: 'pci', problem: null, vm: null } as const;

const HARDWARE: HostDevice[] = [
  {
    ...FREE,
    ...{ address: '0000:00:17.0', id: '8086:a352', description: 'Intel SATA controller', driver: 'ahci' },
    ...{ iommuGroup: 4, problem: 'has the disk /dev/sda, which holds the operating system' },
  },
  { ...FREE, address: '0000:01:00.0', id: '10de:2204', description: 'NVIDIA GA102', driver: 'nouveau', iommuGroup: 9 },
  { ...FREE, address: '0000:01:00.1', id: '10de:1aef', description: 'NVIDIA GA102 Audio', driver: null, iommuGroup: 9 },
  {
    ...FREE,
    address: '0000:02:00.0',
    id: '144d:a80a',
    description: 'Samsung NVMe SSD',
    driver: 'nvme',
    iommuGroup: 10,
  },
  {
    ...FREE,
    ...{ type: 'usb', address: '1-2', id: '10c4:ea60', serial: '0a41', description: 'Zigbee stick' },
    ...{ driver: 'cp210x', iommuGroup: 3 },
  },
];

const replica = useStubReplica();
const create = vi.fn<ApiServices['devices']['create']>(() =>
  Promise.reject(new AppError('CONFLICT', { message: 'recorded' })),
);
beforeEach(() => {
  create.mockClear();
  const list: ApiServices['hostDevices']['list'] = async (name) => ({
    name,
    pciProblem: null,
    devices: HARDWARE.map((device) => ({ ...device, device: null })),
  });
  replica.services = { devices: { create }, hostDevices: { list } };
});

it('names hardware with the IDs that its host reports', async () => {
  await replica.run('host device create gpu --map n1=01:00 --grant default');
  await replica.run('host device create stick --map n1=10C4:EA60');
  expect(create.mock.calls.map(([{ spec }]) => spec)).toMatchObject([
    { type: 'pci', mappings: [{ node: 'n1', address: '0000:01:00', id: '10de:2204' }], projects: ['default'] },
    { type: 'usb', mappings: [{ node: 'n1', id: '10c4:ea60' }] },
  ]);
  expect((await replica.run('host show n1 --devices')).out).toMatch(
    /unavailable: has the disk.*0000:01:00\.1 +10de:1aef +9 /s,
  );
});

it.each([
  ['--map n1=09:00.0', 'has no PCI device 0000:09:00.0'],
  ['--map n1=01:00 --map n1=1-2', 'cannot combine PCI and USB'],
  ['--map gpu', 'must be NODE=HARDWARE'],
])('rejects %s', async (options, message) => {
  expect((await replica.run(`host device create a ${options}`)).err).toContain(message);
});
