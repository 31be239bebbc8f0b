/** Chooses the hardware for the named devices of a VM, and describes what such a VM cannot do. */

import { AppError } from '../errors/app-error';
import { advice, step, stepsOf } from '../steps/advice';
import {
  type DeviceSelector,
  formatSelector,
  MAX_VM_DEVICES_PER_TYPE,
  nameDevices,
  PassthroughTypeSchema,
  type VmDevice,
} from '../vms/passthrough';

export type DeviceMapping = Omit<DeviceSelector, 'type'> & { readonly node: string };
/** The spec of a named device. */
export type DeviceDefinition = Pick<DeviceSelector, 'type'> & {
  readonly mappings: readonly DeviceMapping[];
  readonly projects: readonly string[];
};
export type DeviceDefinitions = ReadonlyMap<string, DeviceDefinition>;
/** A request by name accepts any free mapping. A `VmDevice` accepts only the hardware that it already has. */
export type DeviceRequest = VmDevice | { readonly name: string; readonly boot?: boolean | undefined };
type RequestingVm = {
  readonly name: string;
  readonly project: string;
  readonly devices?: readonly DeviceRequest[] | undefined;
};
type Node = {
  readonly name: string;
  readonly definitions: DeviceDefinitions;
  /** The VMs of the node, running or not. A VM with the requester's name is the requester. */
  readonly vms: Iterable<RequestingVm>;
};

const isAssigned = (device: DeviceRequest): device is VmDevice => 'id' in device;

/** Returns true if both select the same hardware in the same way. */
export const isSameHardware = (a: Omit<DeviceSelector, 'type'>, b: Omit<DeviceSelector, 'type'>): boolean =>
  a.id === b.id && a.address === b.address && a.serial === b.serial;

/** The text does not reveal whether a device exists that the project may not use. */
const findGrantProblem = ({ project, devices = [] }: RequestingVm, definitions: DeviceDefinitions) => {
  const denied = devices.find(({ name }) => !definitions.get(name)?.projects.includes(project));
  if (denied !== undefined)
    return {
      message: `device ${denied.name} does not exist or is not granted to project ${project}`,
      hint: advice`Run ${step('list-devices')}. An administrator can run ${step('edit-device', null, `DEVICE --grant ${project}`)}.`,
    };
  return null;
};

/**
 * Assigns hardware of one node to each request. A VM keeps the hardware that it has, because a disk holds its data.
 *
 * @returns The VM's devices in the order of the requests, or a sentence that says why the node is unsuitable.
 */
export const assignDevices = (vm: RequestingVm, node: Node): { devices: VmDevice[] } | { problem: string } => {
  const problem = findGrantProblem(vm, node.definitions);
  if (problem !== null) return { problem: problem.message };
  const taken: VmDevice[] = [];
  const held: VmDevice[] = [];
  for (const { name, devices = [] } of node.vms) (name === vm.name ? held : taken).push(...devices.filter(isAssigned));
  const devices: VmDevice[] = [];
  for (const request of vm.devices ?? []) {
    const { name, boot } = request;
    const { type, mappings } = node.definitions.get(name) as DeviceDefinition;
    const local = mappings.filter((mapping) => mapping.node === node.name);
    const free = local.filter((mapping) => ![...taken, ...devices].some((other) => isSameHardware(other, mapping)));
    const preferred = isAssigned(request) ? [request] : held.filter((device) => device.name === name);
    const [kept] = preferred.flatMap((device) => free.filter((mapping) => isSameHardware(mapping, device)));
    const chosen = isAssigned(request) ? kept : (kept ?? free[0]);
    if (chosen === undefined) return { problem: describeShortage(request, node.name, local.length) };
    const { node: _, ...selector } = chosen;
    devices.push({ name, type, ...selector, ...(boot && { boot }) });
  }
  return { devices };
};

const describeShortage = (request: DeviceRequest, node: string, count: number): string => {
  if (isAssigned(request))
    return `device ${request.name} no longer maps to ${formatSelector(request)} on ${node}, or another VM has reserved that hardware`;
  if (count === 0) return `${node} does not have device ${request.name}`;
  return `${node} has too few free devices named ${request.name} (${count} in total)`;
};

/**
 * Checks the requests that no node could satisfy.
 *
 * @throws AppError `PROJECT_RESTRICTED` without a grant, or `INVALID_INPUT` for an HA VM or too many devices.
 */
export const requireUsableDevices = (
  vm: RequestingVm & { readonly ha?: boolean | undefined },
  definitions: DeviceDefinitions,
): void => {
  const { name, project, devices = [], ha } = vm;
  const problem = findGrantProblem(vm, definitions);
  if (problem !== null)
    throw new AppError('PROJECT_RESTRICTED', {
      ...problem,
      data: { project, limit: 'devices' },
    });
  if (ha) requireNoDevicesForHa(`VM ${name}`, devices);
  for (const type of PassthroughTypeSchema.options)
    if (devices.filter((device) => definitions.get(device.name)?.type === type).length > MAX_VM_DEVICES_PER_TYPE)
      throw new AppError('INVALID_INPUT', {
        message: `a VM can have at most ${MAX_VM_DEVICES_PER_TYPE} ${type.toUpperCase()} devices`,
        hint: 'Request fewer devices. For more USB devices, pass through their PCI controller.',
      });
};

/** Throws `INVALID_INPUT` if an HA VM would have devices. `subject` names the VM in the message. */
export const requireNoDevicesForHa = (subject: string, devices: RequestingVm['devices'] = []): void => {
  if (devices.length === 0) return;
  throw new AppError('INVALID_INPUT', {
    message: `${subject} cannot have both high availability and ${nameDevices(devices)}, because hardware cannot fail over`,
    hint: 'Disable high availability, or use no devices.',
  });
};

/** What a VM with devices cannot do. The API, the CLI and the dashboard show this text when a device is added. */
export const PASSTHROUGH_LIMITS =
  'A VM with a device stays on its host. It cannot migrate, use high availability or save its memory in a snapshot, and it must be stopped for the maintenance or a reboot of the host. Snapshots, clones and backups do not contain the device or its data.';

/** Returns the warning for a clone or a restored VM whose original had devices. */
export const getOmittedDeviceWarnings = (devices: readonly { readonly name: string }[] | undefined, vm: string) => {
  const names = nameDevices(devices);
  if (names === null) return [];
  const message = advice`VM ${vm} does not get ${names} of the original, or any data on that hardware. To add a device, run ${step('edit-vm', vm, '--device NAME')}.`;
  return [{ code: 'DEVICES_OMITTED', message: String(message), ...stepsOf(message) }];
};
