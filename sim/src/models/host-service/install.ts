/**
 * The host service on a simulated host. Its socket and its topics for the system, updates and Ceph are the real code.
 * It reports a fixed network and fixed devices, and the other operations have no model.
 */
import { mkdir } from 'node:fs/promises';
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import { HOST_CALLS } from '@quorate/core/api/host-service';
import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import type { HostDevice } from '@quorate/core/hosts/devices';
import type { CephPlatform } from '@quorate/host/service/ceph/local';
import { createCeph } from '@quorate/host/service/ceph/service';
import { serveHostCalls } from '@quorate/host/service/socket';
import { createSystem } from '@quorate/host/service/system';
import { startUpdates } from '@quorate/host/service/updates';
import { untilAborted } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import unit from '../../../../deploy/quorate-host.service';
import { listenForStop } from '../../cluster/daemon';
import type { Server } from '../../cluster/server';
import { Service } from '../../cluster/service';
import type { Process } from '../../kernel/host';
import { unmodeled } from '../../node/unmodeled';
import { createTimelineLogger } from '../../timeline';
import { installBmc } from '../bmc';
import { Apt } from './apt';
import { createCephRuntime, listDisks } from './ceph-runtime';
import { Systemd } from './systemd';

type OperatingSystem = { readonly apt: Apt; readonly systemd: Systemd };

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

const operatingSystems = new WeakMap<Server, OperatingSystem>();

export const installHostService = (server: Server): void => {
  installBmc(server);
  const apt = new Apt(server);
  const systemd = new Systemd(server, (self) => apt.runScript(self));
  const runtime = createCephRuntime(server, systemd, apt);
  const service = new Service(server, { argv: ['/usr/bin/quorate-host'], unit }, (self) => serve(self, runtime));
  systemd.services.set('quorate-host', service);
  service.start();
  server.configure({ host: { service_dir: HOST_SERVICE_DIRS.run } });
  operatingSystems.set(server, { apt, systemd });
};

/** Returns the models that `installHostService` has put on a host. */
export const getOperatingSystem = (server: Server): OperatingSystem => {
  const found = operatingSystems.get(server);
  if (found === undefined) throw new Error(`${server.name} has no host service`);
  return found;
};

const serve = async (self: Process, runtime: CephPlatform): Promise<void> => {
  const signal = listenForStop(self);
  const { run: runDir, state: stateDir } = HOST_SERVICE_DIRS;
  const context = { runDir, stateDir, run: exec, logger: createTimelineLogger(), signal };
  await mkdir(runDir, { recursive: true });
  const system = await createSystem(context);
  const updates = await startUpdates(context);
  const ceph = createCeph(runtime, context);
  const rejections = Object.keys(HOST_CALLS).map((name) => [
    name,
    () => Promise.reject(unmodeled(`the host service's operation ${name}`)),
  ]);
  const stop = await serveHostCalls(runDir, {
    ...Object.fromEntries(rejections),
    ...ceph.handlers,
    ...system.handlers,
    ...updates.handlers,
    listDevices: async () => ({ pciProblem: null, devices: HARDWARE }),
    recordDeviceDisks: async () => ({}),
    listDisks: async () => ({ disks: await listDisks(), mounts: [], missingPackages: [] }),
    observe: async () => ({
      ...exampleHostReport(self.host.name),
      ...(await ceph.observe().then((membership) => membership && { ceph: membership })),
      system: await system.observe(),
      updates: await updates.observe(),
    }),
  });
  await untilAborted(signal);
  await stop();
};
