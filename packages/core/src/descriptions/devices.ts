/** Describes PCI and USB devices, so that the CLI and the dashboard use the same words. */
import type { HostDevice } from '../hosts/devices';

/** Says whether VMs can use a host's hardware, in lowercase. */
export const describeDeviceState = ({ problem, vm }: Pick<HostDevice, 'problem' | 'vm'>): string => {
  if (vm !== null) return `in use by VM ${vm}`;
  return problem === null ? 'available' : `unavailable: ${problem}`;
};

/** Lists the devices of a VM, such as "gpu, ssd (boot)". Returns null if there are none. */
export const describeVmDevices = (
  devices: readonly { readonly name: string; readonly boot?: boolean | undefined }[] = [],
): string | null => devices.map(({ name, boot }) => (boot ? `${name} (boot)` : name)).join(', ') || null;
