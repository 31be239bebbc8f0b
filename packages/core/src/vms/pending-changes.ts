import { toSize } from '../resources/size';
import type { VmStatus } from './vm';
import { formatVmSetting, getVmSettings, type SomeVmSettings, VM_SETTING_ENTRIES } from './vm-settings';

/** A value that waits for a reboot. `field` is its name in the API's spec, and `running` is the process's value. */
export type PendingChange = {
  readonly field: string;
  readonly label: string;
  readonly running: unknown;
  readonly next: unknown;
};

/**
 * Lists the differences between a VM's spec and its process in vCPUs, memory and settings. A node does not report how
 * disks, NICs and devices differ, so a VM can need a restart although this list is empty.
 *
 * @param running - The field `running` of the VM's status.
 */
export const listPendingChanges = (
  spec: SomeVmSettings & { readonly cpus: number; readonly memory: string },
  running: VmStatus['running'],
): PendingChange[] => {
  if (running === undefined) return [];
  const runningSettings = getVmSettings(running);
  const nextSettings = getVmSettings(spec);
  return [
    { field: 'cpus', label: 'vCPUs', running: running.cpus, next: spec.cpus },
    { field: 'memory', label: 'Memory', running: toSize(running.memoryBytes), next: spec.memory },
    ...VM_SETTING_ENTRIES.filter(([, { needsRestart }]) => needsRestart).map(([field, { label }]) => ({
      field,
      label,
      running: runningSettings[field],
      next: nextSettings[field],
    })),
  ].filter((change) => formatVmSetting(change.running) !== formatVmSetting(change.next));
};
