/** Checks changes against the quota of a project and against the pools, bridges, VLANs and ports that it may use. Pure. */

import { isPortInRanges } from '../networks/load-balancer';
import { listNicVlans } from '../networks/nic-options';
import { advice, step, type Wording, withSteps } from '../steps/advice';
import { formatBytes } from '../text/format';
import { getSavedMemoryLimits } from '../vms/guest-memory';
import type { VmSnapshot, VmSpec } from '../vms/vm';
import { FIRST_DISK_SLOT, getAllDisks, getSnapshotSlots, type SlottedDisk } from '../vms/vm-disks';
import { createBudgetError, getBudget } from './budgets';
import { ALLOW_ALL, type ProjectSpec, type ProjectUsage, toQuotaLimits } from './project';

/** What one resource needs from its project. An absent field means none. */
export type ProjectDemand = Partial<ProjectUsage> & {
  readonly pools?: readonly string[];
  /** The names of bridge networks. */
  readonly bridges?: readonly string[];
  /** The tags and trunks that NICs set. The VLAN of a network is allowed together with the network. */
  readonly vlans?: readonly number[];
  readonly publishedPorts?: readonly number[];
};

/** The change of one resource. `before` is absent for a new resource, and `after` for a deleted one. */
export type DemandChange = { readonly before?: ProjectDemand | undefined; readonly after?: ProjectDemand | undefined };

export type ProjectViolation = {
  /** The index of the change that violates the limit. */
  readonly index: number;
  readonly field: keyof ProjectDemand;
  readonly code: 'QUOTA_EXCEEDED' | 'PROJECT_RESTRICTED';
  readonly message: string;
  readonly hint: Wording;
};

type LimitedProject = { readonly name: string; readonly spec: ProjectSpec; readonly used: ProjectUsage };

export const NO_USAGE: ProjectUsage = { vms: 0, cpus: 0, memoryBytes: 0, diskBytes: 0 };
export const QUOTA_FIELDS = ['vms', 'cpus', 'memoryBytes', 'diskBytes'] as const;
export const QUOTA_LABELS = { vms: 'VM count', cpus: 'vCPU', memoryBytes: 'memory', diskBytes: 'disk space' } as const;
const QUOTA_OPTIONS = { vms: '--vms', cpus: '--cpus', memoryBytes: '--memory', diskBytes: '--disk' } as const;
/** One trunk can have thousands of forbidden VLANs. */
const MAX_REPORTED_USES = 8;
const ALLOW_LISTS = [
  { field: 'pools', action: 'use storage pool', option: '--pools' },
  { field: 'bridges', action: 'use bridge network', option: '--bridges' },
  { field: 'vlans', action: 'use VLAN tag', option: '--vlans' },
  { field: 'publishedPorts', action: 'publish port', option: '--ports' },
] as const;

/** Formats an amount of a quota's resource as a count or as a size. */
export const formatQuotaAmount = (field: keyof ProjectUsage, amount: number): string =>
  field === 'vms' || field === 'cpus' ? String(amount) : formatBytes(amount);

/** Returns the sum of two amounts. */
export const addUsage = (total: ProjectUsage, added: Partial<ProjectUsage>): ProjectUsage => ({
  vms: total.vms + (added.vms ?? 0),
  cpus: total.cpus + (added.cpus ?? 0),
  memoryBytes: total.memoryBytes + (added.memoryBytes ?? 0),
  diskBytes: total.diskBytes + (added.diskBytes ?? 0),
});

/** Returns true if a project's list of names includes the name, or if its list of ranges includes the number. */
export const isAllowed = (allowed: readonly string[] | string, value: string | number): boolean =>
  typeof allowed === 'string'
    ? isPortInRanges(Number(value), allowed)
    : allowed.includes(ALLOW_ALL) || allowed.includes(String(value));

/**
 * Returns the most bytes that the snapshots of a disk can hold. The guest can overwrite the whole disk after each
 * snapshot. The saved memory counts with the first disk, and with its size limit until it has been written.
 */
export const getSnapshotBytes = (spec: VmSpec, { slot, sizeBytes }: SlottedDisk): number => {
  const getMemoryBytes = ({ hasMemory, memory }: VmSnapshot): number =>
    hasMemory && slot === FIRST_DISK_SLOT
      ? (memory?.storedBytes ?? getSavedMemoryLimits(spec.memoryBytes).maxBytes)
      : 0;
  return spec.snapshots
    .filter((snapshot) => getSnapshotSlots(snapshot).includes(slot))
    .reduce((sum, snapshot) => sum + sizeBytes + getMemoryBytes(snapshot), 0);
};

/** Returns what a VM counts toward a quota. Disks and snapshots count with their full size, also while detached. */
export const getVmUsage = (spec: VmSpec): ProjectUsage => ({
  vms: 1,
  cpus: spec.cpus,
  memoryBytes: spec.memoryBytes,
  diskBytes: getAllDisks(spec).reduce((sum, disk) => sum + disk.sizeBytes + getSnapshotBytes(spec, disk), 0),
});

/** Returns what a VM needs from its project. */
export const getVmDemand = (spec: VmSpec): Required<ProjectDemand> => ({
  ...getVmUsage(spec),
  pools: getAllDisks(spec).map(({ volume }) => volume.pool.name),
  bridges: spec.nics.flatMap(({ network }) => (network.type === 'bridge' ? [network.name] : [])),
  vlans: spec.nics.flatMap(listNicVlans),
  publishedPorts: spec.nics.flatMap(({ forwards }) => forwards.map(({ hostPort }) => hostPort)),
});

/** Returns by how much a change increases an amount. The result is negative for a decrease. */
export const getGrowth = ({ before, after }: DemandChange, field: keyof ProjectUsage): number =>
  (after?.[field] ?? 0) - (before?.[field] ?? 0);

/** Returns the most that a project may use under its quota and its budget, or infinity. */
export const getGrowthLimit = (project: Pick<LimitedProject, 'name' | 'spec'>, field: keyof ProjectUsage): number => {
  const quota = toQuotaLimits(project.spec.quota)[field] ?? Number.POSITIVE_INFINITY;
  return field === 'vms' ? Math.min(quota, getBudget(project, field)) : quota;
};

/** Lists the values that occur more often after the change, such as the pool of an added disk. */
const listAdded = ({ before, after }: DemandChange, field: (typeof ALLOW_LISTS)[number]['field']) => {
  const growth = new Map<string | number, number>();
  for (const value of after?.[field] ?? []) growth.set(value, (growth.get(value) ?? 0) + 1);
  for (const value of before?.[field] ?? []) growth.set(value, (growth.get(value) ?? 0) - 1);
  return [...growth].flatMap(([value, count]) => (count > 0 ? [value] : []));
};

/** Returns true if a change needs anything that the resource does not have yet. No other change can violate a limit. */
export const needsMore = (change: DemandChange): boolean =>
  QUOTA_FIELDS.some((field) => getGrowth(change, field) > 0) ||
  ALLOW_LISTS.some(({ field }) => listAdded(change, field).length > 0);

/**
 * Checks a set of changes in one project. A resource may keep what it already has, even if the project's limits were
 * lowered in the meantime. The check assumes that the changes that release quota are applied first.
 *
 * @param project - `used` includes the `before` of every change.
 * @returns The uses of a forbidden pool, bridge, VLAN or port, and for each quota the first change that exceeds it.
 */
export const findProjectViolations = (
  project: LimitedProject,
  changes: readonly DemandChange[],
): ProjectViolation[] => [
  ...changes.flatMap((change, index) => findForbiddenUses(project, change, index)),
  ...QUOTA_FIELDS.flatMap((field) => findExceededQuota(project, changes, field) ?? []),
];

const findForbiddenUses = ({ name, spec }: LimitedProject, change: DemandChange, index: number): ProjectViolation[] =>
  ALLOW_LISTS.flatMap(({ field, action, option }) =>
    listAdded(change, field)
      .filter((value) => !isAllowed(spec[field], value))
      .slice(0, MAX_REPORTED_USES)
      .map((value) => ({
        index,
        field,
        code: 'PROJECT_RESTRICTED' as const,
        message: `project ${name} is not allowed to ${action} ${value} (allowed: ${String(spec[field]) || 'none'})`,
        hint: advice`An administrator can allow this with ${step('edit-project', name, `${option} LIST`)}.`,
      })),
  );

const findExceededQuota = (
  { name, spec, used }: LimitedProject,
  changes: readonly DemandChange[],
  field: keyof ProjectUsage,
): ProjectViolation | null => {
  const quota = toQuotaLimits(spec.quota)[field];
  const limit = getGrowthLimit({ name, spec }, field);
  if (!Number.isFinite(limit)) return null;
  const growths = changes.map((change) => getGrowth(change, field));
  const required = growths.reduce((sum, growth) => sum + growth, used[field]);
  let total = growths.reduce((sum, growth) => sum + Math.min(growth, 0), used[field]);
  for (const [index, growth] of growths.entries()) {
    if (growth <= 0) continue;
    total += growth;
    if (total <= limit) continue;
    if (limit !== quota && field === 'vms') {
      const { message, hint, steps } = createBudgetError({ name, spec }, field, { required });
      return { index, field, code: 'QUOTA_EXCEEDED', message, hint: withSteps(hint, steps) };
    }
    return {
      index,
      field,
      code: 'QUOTA_EXCEEDED',
      message: `project ${name} would exceed its ${QUOTA_LABELS[field]} quota: ${formatQuotaAmount(field, required)} required in total, ${formatQuotaAmount(field, limit)} allowed`,
      hint: advice`Delete what the project no longer needs, or ask an administrator to run ${step('edit-project', name, `${QUOTA_OPTIONS[field]} LIMIT`)}.`,
    };
  }
  return null;
};
