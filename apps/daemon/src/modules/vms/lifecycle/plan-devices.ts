/** Plans the PCI and USB devices of a new or edited VM. */
import type { Warning } from '@quorate/core/api/warnings';
import { type DeviceRequest, isSameHardware, PASSTHROUGH_LIMITS } from '@quorate/core/placement/device-assignment';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { VmRecord } from '../../resources/definitions/vm';
import type { PlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { requireStopped } from '../state/queries';

type Edit = Pick<PlacementState, 'planDevices'> & {
  readonly record: VmRecord;
  /** The complete new list, or undefined to keep the current one. */
  readonly requests: readonly DeviceRequest[] | undefined;
};

/** Returns the devices after an edit. Throws like `planDevices`, or `VM_STATE` if a running VM would lose hardware. */
export const planEditedDevices = async (
  deps: VmsDeps,
  { record, requests, planDevices }: Edit,
  signal: AbortSignal,
): Promise<VmSpec['devices']> => {
  const { spec, node } = record;
  if (requests === undefined) return spec.devices;
  const devices = planDevices({ name: spec.name, project: spec.project, devices: requests }, node);
  // The process would keep the hardware, while the cluster gives it to another VM or revokes its grant.
  const removed = spec.devices?.find((device) => !devices?.some((other) => isSameHardware(device, other)));
  if (removed !== undefined) await requireStopped(deps, { record, to: `remove device ${removed.name}` }, signal);
  return devices;
};

/** Returns the warning for a VM that gets its first device. */
export const getDeviceWarnings = (before: VmSpec['devices'], after: VmSpec['devices']): Warning[] =>
  after?.length && !before?.length ? [{ code: 'VM_HAS_DEVICES', message: PASSTHROUGH_LIMITS }] : [];
