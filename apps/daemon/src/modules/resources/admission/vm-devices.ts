/** Checks the PCI and USB devices in the write of a VM's record, whichever operation has planned that write. */
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { assignDevices, requireUsableDevices } from '@quorate/core/placement/device-assignment';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { readDeviceDefinitions } from '../definitions/device';
import { createVmsStore, type VmRecord } from '../definitions/vm';

type VmWrite = {
  readonly before: VmRecord | undefined;
  readonly after: VmRecord;
  readonly allocationGuard?: Txn | undefined;
};

/**
 * Checks that the VM's project has a grant for each device, and that no other VM has the same hardware. A write that
 * changes neither the devices nor the VM's place always passes. If `allocationGuard` is outdated, a conflict over
 * hardware throws no error, so a caller that passes this guard must commit with the returned one.
 *
 * @returns The guard that the transaction must include in place of `allocationGuard`.
 * @throws AppError `PROJECT_RESTRICTED`, `INVALID_INPUT` or `IN_USE`.
 */
export const admitVmDevices = async (
  resources: Resources,
  { before, after, allocationGuard }: VmWrite,
  signal: AbortSignal,
): Promise<Txn | undefined> => {
  const { spec, node } = after;
  const toInputs = (record: VmRecord) => [record.node, record.spec.project, record.spec.ha, record.spec.devices];
  if (!spec.devices?.length || (before && isDeepStrictEqual(toInputs(before), toInputs(after)))) return allocationGuard;
  const store = createVmsStore(resources);
  const guard = allocationGuard ?? (await store.inventory(signal)).allocationGuard;
  const definitions = await readDeviceDefinitions(resources, signal);
  requireUsableDevices(spec, definitions);
  const [unreadable] = store.cache.unreadableWithProjects();
  const held = before?.node === node ? (before.spec.devices ?? []) : [];
  if (unreadable !== undefined && !spec.devices.every((device) => held.some((old) => isDeepStrictEqual(old, device)))) {
    const owner = unreadable.project === spec.project ? `VM ${unreadable.name}` : 'a VM of another project';
    throw new AppError('IN_USE', {
      message: `the devices for VM ${spec.name} may belong to ${owner}, whose record is unreadable`,
      hint: 'Upgrade all control plane hosts to the same version. If the record stays unreadable, report it as a bug.',
    });
  }
  const vms = store.cache.find('node', node).flatMap(({ value }) => (value.spec.id === spec.id ? [] : [value.spec]));
  const result = assignDevices(spec, { name: node, definitions, vms });
  if ('devices' in result) return guard;
  // Another request can have taken the hardware since the plan. The commit then fails, and the caller plans again.
  if (allocationGuard !== undefined && (await store.isGuardOutdated(guard, signal))) return guard;
  throw new AppError('IN_USE', { message: result.problem, hint: 'Stop the VM, and remove the device from it.' });
};
