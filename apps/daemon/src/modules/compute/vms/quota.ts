/** The cluster-wide quota on the number of VMs and on their total CPUs, memory and disk space. */
import type { ListVmsOutput } from '@quorate/core/api/vms';
import type { VmSpec } from '@quorate/core/compute/vm';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { VmInventory, VmRecord, VmsStore } from './store';

type Amounts = ListVmsOutput['used'];

const SETTINGS = {
  vms: 'quota_count',
  cpus: 'quota_cpus',
  memoryBytes: 'quota_memory_bytes',
  diskBytes: 'quota_disk_bytes',
} as const;
const LABELS = { vms: 'VM count', cpus: 'vCPU', memoryBytes: 'memory', diskBytes: 'disk space' } as const;

const formatAmount = (resource: keyof Amounts, amount: number): string =>
  resource === 'vms' || resource === 'cpus' ? String(amount) : formatBytes(amount);

const sumAmounts = (specs: readonly VmSpec[]): Amounts => {
  const total = { vms: specs.length, cpus: 0, memoryBytes: 0, diskBytes: 0 };
  for (const { cpus, memoryBytes, disks, unusedDisks = [] } of specs) {
    total.cpus += cpus;
    total.memoryBytes += memoryBytes;
    for (const { sizeBytes } of [...disks, ...unusedDisks]) total.diskBytes += sizeBytes;
  }
  return total;
};

const countedSpecs = (records: readonly VmRecord[]): readonly VmSpec[] =>
  records.filter(({ isAdopted }) => isAdopted !== true).map(({ spec }) => spec);

/**
 * Returns the resources that count toward the quota. Adopted VMs, whose size a node reported, are left out, so that a
 * node cannot use up the quota.
 */
export const getUsedAmounts = (records: readonly VmRecord[]): Amounts => sumAmounts(countedSpecs(records));

/** Returns a function that returns `getUsedAmounts` for all cached VMs, from totals that follow each change. */
export const trackUsedAmounts = (store: Pick<VmsStore, 'cache' | 'subscribe'>): (() => Amounts) => {
  const totals = getUsedAmounts(store.cache.all().map(({ value }) => value));
  store.subscribe(({ before, after }) => {
    const removed = getUsedAmounts(before === undefined ? [] : [before.value]);
    const added = getUsedAmounts(after === undefined ? [] : [after.value]);
    for (const resource of Object.keys(totals) as (keyof Amounts)[])
      totals[resource] += added[resource] - removed[resource];
  });
  return () => ({ ...totals });
};

/** Whether `spec` needs more CPUs, memory or disk space than `recorded`. */
export const isLarger = (spec: VmSpec, recorded: VmSpec): boolean => {
  const after = sumAmounts([spec]);
  const before = sumAmounts([recorded]);
  return after.cpus > before.cpus || after.memoryBytes > before.memoryBytes || after.diskBytes > before.diskBytes;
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
 * resource.
 *
 * @throws AppError `QUOTA_EXCEEDED` if the VM needs more of a resource than is left.
 */
export const requireQuota = (config: Pick<Config, 'vms'>, { vms }: VmInventory, spec: VmSpec): void => {
  const quota = getQuota(config);
  // Most clusters only limit the number of VMs, which needs no sum while the cluster is below the limit.
  const hasSizeQuota = quota.cpus > 0 || quota.memoryBytes > 0 || quota.diskBytes > 0;
  if (!hasSizeQuota && (quota.vms === 0 || vms.length < quota.vms)) return;
  // An adopted VM that is being changed counts on both sides, so that it can always be made smaller.
  const others: VmSpec[] = [];
  const current: VmSpec[] = [];
  for (const { value } of vms)
    if (value.spec.id === spec.id) current.push(value.spec);
    else if (value.isAdopted !== true) others.push(value.spec);
  const before = sumAmounts(current);
  const requested = sumAmounts([spec]);
  const after = sumAmounts(others.concat(spec));
  for (const resource of ['vms', 'cpus', 'memoryBytes', 'diskBytes'] as const)
    if (quota[resource] > 0 && after[resource] > quota[resource] && requested[resource] > before[resource])
      throw new AppError('QUOTA_EXCEEDED', {
        message: `VM ${spec.name} would exceed the ${LABELS[resource]} quota: ${formatAmount(resource, after[resource])} required in total, ${formatAmount(resource, quota[resource])} allowed`,
        hint: `Delete a VM, or increase the configuration setting vms.${SETTINGS[resource]} on every replica.`,
        data: { needed: after[resource], quota: quota[resource] },
      });
};
