/** Manages the named PCI and USB devices, and lists the hardware of hosts. See DESIGN.md. */

import type { Consequence } from '@quorate/core/api/consequences';
import { deviceKind, MAX_DEVICES } from '@quorate/core/api/devices';
import type { ListHostDevicesOutput } from '@quorate/core/api/host-devices';
import { toWarning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import { type DeviceDefinition, type DeviceMapping, isSameHardware } from '@quorate/core/placement/device-assignment';
import { advice, step } from '@quorate/core/steps/advice';
import { formatSelector } from '@quorate/core/vms/passthrough';
import type { Compare } from '@quorate/etcd/api';
import { requireConsent } from '../../../platform/consent/consent';
import type { HostCalls } from '../../nodes/host-service/calls';
import { findHost, type ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import { createResourceService } from '../../resources/api/service';
import type { WriterContext } from '../../resources/api/writer';
import { deviceResource, readDeviceDefinitions } from '../../resources/definitions/device';
import { requireProject } from '../../resources/definitions/project';
import { createVmsStore, type VmInventory, type VmRecord } from '../../resources/definitions/vm';
import { formatNames } from '../../storage/pools/deps';
import { findHardware, listExposedData, listMappings, requireUsableMappings } from './mappings';

type DevicesDeps = {
  readonly calls: HostCalls;
  readonly listHosts: ListClusterHosts;
  /** Stores a host's current report, so that the health check knows hardware that was just connected. */
  readonly refresh: (host: string, signal: AbortSignal) => Promise<unknown>;
};
type Change = { readonly name: string; readonly before: DeviceDefinition | undefined; readonly spec: DeviceDefinition };

const isSameMapping = (a: DeviceMapping, b: DeviceMapping): boolean => a.node === b.node && isSameHardware(a, b);

/** Lists the hardware that VMs have reserved under a device's name. */
const listReservations = (vms: readonly { readonly value: VmRecord }[], device: string) =>
  vms.flatMap(({ value: { spec, node } }) =>
    (spec.devices ?? [])
      .filter(({ name }) => name === device)
      .map((hardware) => ({ vm: spec.name, project: spec.project, mapping: { ...hardware, node } })),
  );
type Reservation = ReturnType<typeof listReservations>[number];

const requireUnreserved = (action: string, reservations: readonly Reservation[]): void => {
  const names = [...new Set(reservations.map(({ vm }) => vm))];
  if (names.length === 0) return;
  throw new AppError('IN_USE', {
    message: `cannot ${action}, because it is used by ${names.length === 1 ? 'VM' : 'the VMs'} ${formatNames(names)}`,
    hint: advice`Stop each VM and remove the device first, for example with ${step('edit-vm', names[0], '--device none')}.`,
  });
};

/** An unreadable record may have any mapping, and only the mapping then protects that VM's disks from being erased. */
const requireReadableVms = (action: string, { unreadable: [vm] }: VmInventory): void => {
  if (vm === undefined) return;
  throw new AppError('IN_USE', {
    message: `cannot ${action}, because it may be used by VM ${vm}, whose record is unreadable`,
    hint: 'Upgrade all control plane hosts to the same version. If the record stays unreadable, report it as a bug.',
  });
};

/** Rejects a change that takes hardware or a grant from a VM. */
const requireReservationsKept = ({ name, before, spec }: Change, inventory: VmInventory): void => {
  if (before === undefined) return;
  const reservations = listReservations(inventory.vms, name);
  if (before.type !== spec.type)
    throw new AppError('INVALID_INPUT', {
      message: `the type of device ${name} cannot be changed`,
      hint: 'Create another device.',
    });
  for (const project of before.projects.filter((granted) => !spec.projects.includes(granted)))
    requireUnreserved(
      `revoke device ${name} from project ${project}`,
      reservations.filter((reservation) => reservation.project === project),
    );
  for (const mapping of before.mappings.filter((old) => !spec.mappings.some((kept) => isSameMapping(kept, old)))) {
    const action = `remove ${formatSelector(mapping)} on ${mapping.node} from device ${name}`;
    const users = reservations.filter((reservation) => isSameMapping(reservation.mapping, mapping));
    requireUnreserved(action, users);
    requireReadableVms(action, inventory);
  }
};

/** Predicts the consequences of a save, without a write. If a host cannot be asked, the save itself fails. */
const createPrediction =
  ({ resources }: WriterContext, calls: HostCalls) =>
  async (name: string, spec: DeviceDefinition, signal: AbortSignal): Promise<Consequence[]> => {
    const before = (await readDeviceDefinitions(resources, signal)).get(name)?.mappings ?? [];
    const mappings = spec.mappings.filter((mapping) => !before.some((old) => isSameMapping(old, mapping)));
    const added = new Map([[name, { ...spec, mappings }]]);
    const inspect = async (node: string) =>
      listExposedData(listMappings(added, node), await calls(node).call('listDevices', {}, signal));
    const results = await Promise.allSettled([...new Set(mappings.map(({ node }) => node))].map(inspect));
    return results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []));
  };

/** Creates the API services. Their mutations also throw the errors of a call to a host with a new mapping. */
export const createDevicesServices = (context: WriterContext, { calls, listHosts, refresh }: DevicesDeps) => {
  const { resources } = context;
  const vms = createVmsStore(resources);

  /** Tells a host to record the disks of its mappings. `withReservations` replaces the empty list with those mappings. */
  const recordDisks = (node: string, signal: AbortSignal) =>
    calls(node).call('recordDeviceDisks', { reserved: [] }, signal);

  /**
   * Runs a write, and then sends the mappings to each node whose mappings have changed. The write has succeeded by then,
   * so errors are ignored. The start of a VM records the disks too.
   */
  const withRecordedDisks = async <Result>(name: string, write: () => Promise<Result>, signal: AbortSignal) => {
    const readMappings = async () => (await readDeviceDefinitions(resources, signal)).get(name)?.mappings ?? [];
    const before = await readMappings();
    const result = await write();
    const after = await readMappings().catch(() => before);
    const changed = [...before, ...after].filter(
      (mapping) => ![before, after].every((list) => list.some((other) => isSameMapping(other, mapping))),
    );
    const nodes = [...new Set(changed.map(({ node }) => node))];
    await Promise.allSettled(nodes.map((node) => recordDisks(node, signal).then(() => refresh(node, signal))));
    return result;
  };

  /** A node whose mappings have no additions is not called, so a grant can be revoked while that node is down. */
  const checkHardware = async ({ name, before, spec }: Change, signal: AbortSignal): Promise<Consequence[]> => {
    const consequences: Consequence[] = [];
    const isNew = (mapping: DeviceMapping) => {
      const count = (list: readonly DeviceMapping[] = []) => list.filter((other) => isSameMapping(other, mapping));
      return count(spec.mappings).length > count(before?.mappings).length;
    };
    const definitions = new Map([...(await readDeviceDefinitions(resources, signal)), [name, spec]]);
    for (const node of new Set(spec.mappings.filter(isNew).map((mapping) => mapping.node))) {
      if (findHost(await listHosts(signal), node).node === null)
        throw new AppError('INVALID_INPUT', {
          message: `host ${node} is not set up to run VMs`,
          hint: 'Run "sudo quorated node enable" on that host.',
        });
      const mappings = listMappings(definitions, node);
      const added = mappings.filter((mapping) => mapping.device === name && isNew(mapping));
      // The host may have missed the removal of an earlier mapping with the same address.
      await recordDisks(node, signal);
      const host = await calls(node).call('listDevices', {}, signal);
      requireUsableMappings({ added, mappings }, host);
      consequences.push(...listExposedData(added, host));
      await refresh(node, signal);
    }
    return consequences;
  };

  const service = createResourceService(context, deviceResource, {
    maxCount: MAX_DEVICES,
    prepareDescribe: async (_, signal) => {
      const users = (await vms.read(signal)).all().filter(({ value }) => value.spec.devices?.length);
      return ({ name, value: { spec } }) => {
        const reserved = listReservations(users, name).map(({ vm, mapping }) => {
          const index = spec.mappings.findIndex((candidate) => isSameMapping(candidate, mapping));
          return { name: vm, node: mapping.node, mapping: index < 0 ? null : index };
        });
        const available = spec.mappings.filter((_entry, index) => !reserved.some(({ mapping }) => mapping === index));
        return { status: { available: available.length, vms: reserved } };
      };
    },
    planSave: async ({ fields, current }, mutation) => {
      const { signal } = mutation;
      const { name, spec } = fields;
      const change = { name, before: current?.value.spec, spec };
      const inventory = await vms.inventory(signal);
      const { allocationGuard } = inventory;
      requireReservationsKept(change, inventory);
      const granted: Compare[] = [];
      for (const project of spec.projects.filter((entry) => !change.before?.projects.includes(entry)))
        granted.push((await requireProject(resources, project, signal)).unchanged);
      await requireConsent(mutation, { consequences: await checkHardware(change, signal) });
      return { record: fields, compares: [...allocationGuard.compares, ...granted], then: allocationGuard.then };
    },
    requireUnused: async (name, signal) => {
      const inventory = await vms.inventory(signal);
      requireUnreserved(`delete device ${name}`, listReservations(inventory.vms, name));
      requireReadableVms(`delete device ${name}`, inventory);
      return inventory.allocationGuard;
    },
    findWarnings: ({ metadata: { name }, spec }) => {
      const message = advice`No project may use this ${deviceKind.noun} yet. Run ${step('edit-device', name, '--grant PROJECT')}.`;
      return spec.projects.length === 0 ? [toWarning('DEVICE_NOT_GRANTED', message)] : [];
    },
  });

  const devices: typeof service = {
    ...service,
    create: (input, mutation) =>
      withRecordedDisks(input.metadata.name, () => service.create(input, mutation), mutation.signal),
    update: (input, mutation) => withRecordedDisks(input.name, () => service.update(input, mutation), mutation.signal),
    delete: (input, mutation) => withRecordedDisks(input.name, () => service.delete(input, mutation), mutation.signal),
  };

  const list = async (name: string, signal: AbortSignal): Promise<ListHostDevicesOutput> => {
    findHost(await listHosts(signal), name);
    const host = await calls(name).call('listDevices', {}, signal);
    const names = new Map(
      listMappings(await readDeviceDefinitions(resources, signal), name).flatMap((mapping) =>
        findHardware(mapping, host).map((hardware) => [hardware, mapping.device] as const),
      ),
    );
    return { name, ...host, devices: host.devices.map((entry) => ({ ...entry, device: names.get(entry) ?? null })) };
  };
  return { devices, hostDevices: { list, listConsequences: createPrediction(context, calls) } };
};
export type DevicesServices = ReturnType<typeof createDevicesServices>;
