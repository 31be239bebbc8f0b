/** What all machines may take together. */
import type { ListVmsOutput } from '@quorate/core/api/vms';
import type { VmSpec } from '@quorate/core/compute/vm';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { VmRow, VmsLook } from './store';

type Amounts = ListVmsOutput['used'];

const SETTINGS = {
  vms: 'quota_count',
  cpus: 'quota_cpus',
  memoryBytes: 'quota_memory_bytes',
  diskBytes: 'quota_disk_bytes',
} as const;
const WORDS = { vms: 'VM count', cpus: 'vCPU', memoryBytes: 'memory', diskBytes: 'disk space' } as const;

const show = (what: keyof Amounts, amount: number): string =>
  what === 'vms' || what === 'cpus' ? String(amount) : formatBytes(amount);

const amountsOf = (specs: readonly VmSpec[]): Amounts => {
  const sum = (of: (spec: VmSpec) => number) => specs.reduce((total, spec) => total + of(spec), 0);
  const diskBytes = sum(({ disks }) => disks.reduce((total, { sizeBytes }) => total + sizeBytes, 0));
  return {
    vms: specs.length,
    cpus: sum(({ cpus }) => cpus),
    memoryBytes: sum(({ memoryBytes }) => memoryBytes),
    diskBytes,
  };
};

const countedSpecs = (rows: readonly VmRow[]): readonly VmSpec[] =>
  rows.filter(({ isAdopted }) => isAdopted !== true).map(({ spec }) => spec);

/** The resources that count toward the quota. Adopted VMs are left out, so that a node cannot use up the quota. */
export const usedAmounts = (rows: readonly VmRow[]): Amounts => amountsOf(countedSpecs(rows));

/** Whether `spec` needs more CPUs, memory or disk space than `recorded`. */
export const isLarger = (spec: VmSpec, recorded: VmSpec): boolean => {
  const now = amountsOf([spec]);
  const before = amountsOf([recorded]);
  return now.cpus > before.cpus || now.memoryBytes > before.memoryBytes || now.diskBytes > before.diskBytes;
};

export const quotaOf = ({ vms }: Pick<Config, 'vms'>): Amounts => ({
  vms: vms.quota_count,
  cpus: vms.quota_cpus,
  memoryBytes: vms.quota_memory_bytes,
  diskBytes: vms.quota_disk_bytes,
});

/** Throws QUOTA_EXCEEDED when this machine, new or changed, takes more of something than is left. What takes no more than before always passes. */
export const requireQuota = (config: Pick<Config, 'vms'>, { vms }: VmsLook, spec: VmSpec): void => {
  // An adopted VM that is being changed counts on both sides, so that it can always be made smaller.
  const specs = countedSpecs(
    vms.map(({ value }) => (value.spec.id === spec.id ? { ...value, isAdopted: false } : value)),
  );
  const before = amountsOf(specs);
  const after = amountsOf([...specs.filter(({ id }) => id !== spec.id), spec]);
  const quota = quotaOf(config);
  for (const what of ['vms', 'cpus', 'memoryBytes', 'diskBytes'] as const)
    if (quota[what] > 0 && after[what] > Math.max(quota[what], before[what]))
      throw new AppError('QUOTA_EXCEEDED', {
        message: `VM ${spec.name} would exceed the ${WORDS[what]} quota: ${show(what, after[what])} required in total, ${show(what, quota[what])} allowed`,
        hint: `Delete a VM, or increase the configuration setting vms.${SETTINGS[what]} on every replica.`,
        data: { needed: after[what], quota: quota[what] },
      });
};
