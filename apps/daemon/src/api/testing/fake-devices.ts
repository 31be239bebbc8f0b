// In-memory fakes of the services for named devices and the hardware of hosts, for API and dashboard tests.

import { type Device, deviceKind } from '@quorate/core/api/devices';
import type { HostDevice } from '@quorate/core/hosts/devices';
import { findHardware, listMappings, requireUsableMappings } from '../../modules/hosts/devices/mappings';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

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
const HOST = { pciProblem: null, devices: HARDWARE };
const SAMPLE_SPEC: Device['spec'] = {
  type: 'pci',
  mappings: [0, 1, 2].map((index) => ({ node: `quorate-${index}`, address: '0000:02:00.0', id: '144d:a80a' })),
  projects: ['default'],
};

/** Every host has the same hardware. `hasSampleData` adds the device `ssd`. */
export const fakeDeviceServices = (hasSampleData = false): Pick<ApiServices, 'devices' | 'hostDevices'> => {
  const toParts = (spec: Device['spec']) => ({ spec, status: { available: spec.mappings.length, vms: [] } });
  const devices = createFakeResources(deviceKind, {
    initial: hasSampleData ? [buildResource(deviceKind, { name: 'ssd' }, toParts(SAMPLE_SPEC))] : [],
    describe: ({ name, spec }) => {
      for (const { node } of spec.mappings) {
        const mappings = listMappings(new Map([...getDefinitions(), [name, spec]]), node);
        requireUsableMappings({ added: mappings.filter(({ device }) => device === name), mappings }, HOST);
      }
      return toParts(spec);
    },
  });
  const getDefinitions = (): Map<string, Device['spec']> =>
    new Map(devices.all().map(({ metadata, spec }) => [metadata.name, spec]));
  const findName = (node: string, hardware: HostDevice) =>
    listMappings(getDefinitions(), node).find((mapping) => findHardware(mapping, HOST).includes(hardware))?.device;
  return {
    devices: devices.service,
    hostDevices: {
      list: async (name) => ({
        name,
        pciProblem: null,
        devices: HARDWARE.map((hardware) => ({ ...hardware, device: findName(name, hardware) ?? null })),
      }),
    },
  };
};
