/** Lists the firmware capabilities that this node reports to the scheduler. */
import type { Capability } from '@quorate/core/placement/capabilities';
import { GUEST_ARCHITECTURES } from '@quorate/core/vms/vm-settings';
import { findUefiFirmware, type UefiFirmware } from '@quorate/qemu/firmware/descriptors';
import { findSwtpm } from '@quorate/qemu/firmware/swtpm';

/** Returns the capabilities of the installed packages. */
export const listFirmwareCapabilities = (installed: readonly UefiFirmware[], searchPath: string): Capability[] => {
  const capabilities: Capability[] = GUEST_ARCHITECTURES.filter(
    (arch) => findUefiFirmware(installed, { arch, secureBoot: false }) !== undefined,
  ).map((arch) => `uefi-${arch}` as const);
  if (findUefiFirmware(installed, { arch: 'x86_64', secureBoot: true }) !== undefined) capabilities.push('secure-boot');
  if (findSwtpm(searchPath) !== undefined) capabilities.push('tpm');
  return capabilities;
};
