/** Creates the volumes for a VM's UEFI variables and TPM state, in the jobs that create or edit the VM. */
import {
  type FirmwareVolumes,
  firmwareCalls,
  listFirmwareKinds,
  listMissingFirmwareKinds,
  nameFirmwareVolumes,
} from '@quorate/core/compute/firmware';
import type { VmSpec } from '@quorate/core/compute/vm';
import type { VmsDeps } from '../state/deps';
import { type TaskContext, updateTaskRecord } from '../state/tasks';

const createVolumes = async ({ call }: TaskContext, { arch }: VmSpec, volumes: FirmwareVolumes): Promise<void> => {
  if (listFirmwareKinds(volumes).length > 0) await call(firmwareCalls.create, { arch, volumes });
};

/**
 * Creates the firmware volumes that a new VM needs and that were not copied or restored, and returns the complete spec.
 * The record names the volumes first, so that they are deleted if the creation fails.
 */
export const provideFirmwareForNewVm = async (deps: VmsDeps, task: TaskContext, planned: VmSpec): Promise<VmSpec> => {
  const added = nameFirmwareVolumes(planned, listMissingFirmwareKinds(planned));
  const spec = { ...planned, ...added };
  if (listFirmwareKinds(added).length > 0)
    await updateTaskRecord(deps, { name: spec.name, run: task.run }, (current) => ({ ...current, spec }));
  await createVolumes(task, spec, { firmwareVars: spec.firmwareVars, tpmState: spec.tpmState });
  return spec;
};

/** Creates the firmware volumes that an edited VM needs for the first time, and returns the spec that names them. */
export const provideFirmwareForEdit = async (task: TaskContext, spec: VmSpec): Promise<VmSpec> => {
  const added = nameFirmwareVolumes(spec, listMissingFirmwareKinds(spec));
  await createVolumes(task, spec, added);
  return { ...spec, ...added };
};

/** Copies the original's UEFI variables and TPM state to the volumes of the task's VM, which is its clone. */
export const cloneFirmware = async ({ record: { spec }, call }: TaskContext, { id }: VmSpec): Promise<void> => {
  const to = { firmwareVars: spec.firmwareVars, tpmState: spec.tpmState };
  if (listFirmwareKinds(to).length > 0) await call(firmwareCalls.copy, { id, to });
};
