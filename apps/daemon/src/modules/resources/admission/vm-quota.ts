/** The cluster-wide quota on the number of VMs and on their total CPUs, memory and disk space. */

import type { ListVmsOutput } from '@quorate/core/api/vms';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import {
  addUsage,
  formatQuotaAmount,
  getVmUsage,
  NO_USAGE,
  QUOTA_FIELDS,
  QUOTA_LABELS,
} from '@quorate/core/projects/project-limits';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getAllocatedDiskBytes } from '@quorate/core/vms/vm-disks';
import type { VmRecord, VmsStore } from '../definitions/vm';

type Amounts = ListVmsOutput['quota'];
type UsedAmounts = Amounts & { allocatedDiskBytes: number };

const SETTINGS = {
  vms: 'quota_count',
  cpus: 'quota_cpus',
  memoryBytes: 'quota_memory_bytes',
  diskBytes: 'quota_disk_bytes',
} as const;

/** Returns the size of a VM, including the disk space that its unfinished job has reserved. */
export const getRecordedUsage = ({ spec, task }: Pick<VmRecord, 'spec' | 'task'>): Amounts => {
  const usage = getVmUsage(spec);
  if (task?.isDone !== false) return usage;
  // The successor of a replaced VM has taken over its share.
  if (task.replaced !== undefined) return NO_USAGE;
  return { ...usage, diskBytes: Math.max(usage.diskBytes, task.reservedDiskBytes ?? 0) };
};

/** Returns the resources that count toward the quota, and the allocated disk space. */
export const getUsedAmounts = (records: readonly VmRecord[]): UsedAmounts => ({
  ...records.map(getRecordedUsage).reduce(addUsage, NO_USAGE),
  allocatedDiskBytes: records.reduce((sum, { spec }) => sum + getAllocatedDiskBytes(spec), 0),
});

/** Returns a function that returns `getUsedAmounts` for all cached VMs, from totals that follow each change. */
export const trackUsedAmounts = (store: Pick<VmsStore, 'cache' | 'subscribe'>): (() => UsedAmounts) => {
  const totals = getUsedAmounts(store.cache.all().map(({ value }) => value));
  store.subscribe(({ before, after }) => {
    const removed = getUsedAmounts(before === undefined ? [] : [before.value]);
    const added = getUsedAmounts(after === undefined ? [] : [after.value]);
    for (const resource of Object.keys(totals) as (keyof UsedAmounts)[])
      totals[resource] += added[resource] - removed[resource];
  });
  return () => ({ ...totals });
};

/** Returns the configured quota. A value of 0 means unlimited. */
export const getQuota = ({ vms }: Pick<Config, 'vms'>): Amounts => ({
  vms: vms.quota_count,
  cpus: vms.quota_cpus,
  memoryBytes: vms.quota_memory_bytes,
  diskBytes: vms.quota_disk_bytes,
});

/**
 * Checks a new or changed VM against the quota. A change that does not increase a resource always passes for that
 * resource. `used` includes the VM's `current` record, if it has one.
 *
 * @throws AppError `QUOTA_EXCEEDED` if the VM needs more of a resource than is left.
 */
export const requireQuota = (
  config: Pick<Config, 'vms'>,
  { used, current }: { readonly used: Amounts; readonly current: VmRecord | undefined },
  spec: VmSpec,
): void => {
  const quota = getQuota(config);
  const before = current === undefined ? NO_USAGE : getRecordedUsage(current);
  const requested = getVmUsage(spec);
  const after = addUsage(used, requested);
  for (const resource of QUOTA_FIELDS) after[resource] -= before[resource];
  for (const resource of QUOTA_FIELDS)
    if (quota[resource] > 0 && after[resource] > quota[resource] && requested[resource] > before[resource])
      throw new AppError('QUOTA_EXCEEDED', {
        message: `VM ${spec.name} would exceed the ${QUOTA_LABELS[resource]} quota: ${formatQuotaAmount(resource, after[resource])} required in total, ${formatQuotaAmount(resource, quota[resource])} allowed`,
        hint: `Delete a VM, or increase the configuration setting vms.${SETTINGS[resource]} on every control plane host.`,
        data: { needed: after[resource], quota: quota[resource] },
      });
};
