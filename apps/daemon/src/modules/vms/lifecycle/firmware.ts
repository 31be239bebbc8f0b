/** Creates the volumes for a VM's UEFI variables and TPM state, in the jobs that create or edit the VM. */

import { volumeCalls } from '@quorate/core/storage/pool-calls';
import {
  FirmwareVolumeKindSchema,
  type FirmwareVolumes,
  firmwareCalls,
  listFirmwareKinds,
  listMissingFirmwareKinds,
  nameFirmwareVolumes,
} from '@quorate/core/vms/firmware';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { VmsDeps } from '../state/deps';
import { type CommittingTask, changeNode, hasChangedNode } from '../state/task-handler';
import { type TaskContext, updateTaskRecord } from '../state/tasks';

/** Creates the volumes that do not exist yet. */
export const createFirmwareVolumes = async (
  { call }: TaskContext,
  { arch }: VmSpec,
  volumes: FirmwareVolumes,
): Promise<void> => {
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
  await createFirmwareVolumes(task, spec, { firmwareVars: spec.firmwareVars, tpmState: spec.tpmState });
  return spec;
};

/** Creates the firmware volumes that an edited VM needs for the first time, and returns them. */
export const provideFirmwareForEdit = async (task: CommittingTask, spec: VmSpec): Promise<FirmwareVolumes> => {
  const kinds = listMissingFirmwareKinds(spec);
  for (const kind of kinds)
    await changeNode(task, () => createFirmwareVolumes(task, spec, nameFirmwareVolumes(spec, [kind])));
  return nameFirmwareVolumes(spec, kinds);
};

/** Undoes `provideFirmwareForEdit`. */
export const removeFirmwareOfEdit = async (task: TaskContext): Promise<undefined> => {
  if (!(await hasChangedNode(task))) return;
  const { spec } = task.record;
  const kinds = FirmwareVolumeKindSchema.options.filter((kind) => spec[kind] === undefined);
  for (const volume of Object.values(nameFirmwareVolumes(spec, kinds)))
    if (volume !== undefined) await task.call(volumeCalls.remove, { volume });
};

/** Copies the original's UEFI variables and TPM state to the volumes of the task's VM, which is its clone. */
export const cloneFirmware = async ({ record: { spec }, call }: TaskContext, { id }: VmSpec): Promise<void> => {
  const to = { firmwareVars: spec.firmwareVars, tpmState: spec.tpmState };
  if (listFirmwareKinds(to).length > 0) await call(firmwareCalls.copy, { id, to });
};
