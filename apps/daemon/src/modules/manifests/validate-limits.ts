/** Checks the sum of a plan's changes against the quotas, and against the pools, bridges and ports of each project. */

import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { FieldPath, ManifestProblem } from '@quorate/core/api/manifests';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { listNicVlans } from '@quorate/core/networks/nic-options';
import { createBudgetError, getBudget, isCountedKind } from '@quorate/core/projects/budgets';
import {
  addUsage,
  findProjectViolations,
  formatQuotaAmount,
  getGrowth,
  getSnapshotBytes,
  NO_USAGE,
  type ProjectDemand,
  QUOTA_FIELDS,
  QUOTA_LABELS,
} from '@quorate/core/projects/project-limits';
import { toBytes } from '@quorate/core/resources/size';
import { stepsOf } from '@quorate/core/steps/advice';
import type { VmSpec } from '@quorate/core/vms/vm';
import { getDefaultSize } from '@quorate/core/vms/vm-defaults';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { getRecordTotals } from '../resources/admission/record-budgets';
import { getCountedUsage, readUsage } from '../resources/admission/usage';
import { getQuota, getUsedAmounts } from '../resources/admission/vm-quota';
import { createVmsStore } from '../resources/definitions/vm';
import { getMinDiskBytes } from '../vms/lifecycle/new-vm-image';
import { findProject } from './documents';
import type { Described, PlanContext } from './kind-handler';
import { findSpec } from './kinds/references';
import { findImage } from './kinds/vm-checks';
import { findDestroyedSlot, listDiskPools } from './kinds/vm-disks';
import { listChanged, type PlanItem } from './plan-resource';

type Paths = Partial<Record<keyof ProjectDemand, FieldPath>>;
type Change = ReturnType<typeof listChanges>[number];

const NICS = ['spec', 'nics'];
const PATHS: Partial<Record<ManifestKind, Paths>> = {
  VM: { cpus: ['spec', 'cpus'], memoryBytes: ['spec', 'memory'], bridges: NICS, vlans: NICS, publishedPorts: NICS },
  LoadBalancer: { publishedPorts: ['spec', 'published', 'port'] },
  Image: { pools: ['spec', 'pool'] },
  BackupPolicy: { pools: ['spec', 'destination', 'pool'] },
};

const getVmDemand = (vm: Described<'VM'>, context: PlanContext) => {
  const { cpus, memory, iso, disks = [], nics = [] } = vm.spec;
  const defaults = getDefaultSize(findImage(disks[0]?.image ?? iso, context));
  const sizes = disks.map(({ size, image: name }, index) => {
    const image = findImage(name, context);
    const emptyBytes = image === null ? getDefaultSize(null).diskBytes : 0;
    return toBytes(size) ?? Math.max((index === 0 ? defaults.diskBytes : emptyBytes) ?? 0, getMinDiskBytes(image));
  });
  return {
    vms: 1,
    cpus: cpus ?? defaults.cpus,
    memoryBytes: toBytes(memory) ?? defaults.memoryBytes,
    diskBytes: sizes.reduce((sum, bytes) => sum + bytes, 0),
    pools: listDiskPools(vm, context).filter((pool) => pool !== undefined),
    bridges: nics.map(({ network }) => network).filter((name) => findSpec(context, 'Network', name)?.type === 'bridge'),
    vlans: nics.flatMap(listNicVlans),
    publishedPorts: nics.flatMap(({ forwards = [] }) => forwards.map(({ hostPort }) => hostPort)),
  };
};

const listChanges = <Kind extends ManifestKind>(
  items: readonly PlanItem[],
  kind: Kind,
  getDemand: (resource: Described<Kind>) => ProjectDemand,
) =>
  listChanged(items, kind).map((item) => ({
    name: item.name,
    project: findProject(item),
    document: item.document,
    paths: PATHS[kind] as Paths | undefined,
    before: item.current && getDemand(item.current),
    after: item.desired && getDemand(item.desired),
  }));

/** A manifest does not describe snapshots. They remain after an update, and count with the new sizes of their disks. */
const getKeptSnapshotBytes = (spec: VmSpec, item: PlanItem<'VM'> | undefined): number => {
  if (item?.action !== 'update') return 0;
  return getAllDisks(spec).reduce((sum, disk) => {
    const size = item.desired?.spec.disks?.find(({ slot = 0 }) => slot === disk.slot)?.size;
    return sum + getSnapshotBytes(spec, { ...disk, sizeBytes: toBytes(size) ?? disk.sizeBytes });
  }, 0);
};

/** A VM's counted usage includes the disk space that a job of an earlier round has reserved. */
const listVmChanges = (items: readonly PlanItem[], context: PlanContext): Change[] => {
  const { cache } = createVmsStore(context.resources);
  const itemsByName = new Map(listChanged(items, 'VM').map((item) => [item.name, item]));
  return listChanges(items, 'VM', (vm) => getVmDemand(vm, context)).map((change) => {
    const record = cache.get(change.name)?.value;
    if (record === undefined) return change;
    const before = { ...change.before, ...getCountedUsage(record, cache) };
    const item = itemsByName.get(change.name);
    const diskBytes = (change.after?.diskBytes ?? 0) + getKeptSnapshotBytes(record.spec, item);
    const after = change.after && { ...change.after, diskBytes };
    if (item?.action !== 'update' || item.current?.spec.powerState !== 'running') return { ...change, before, after };
    // A running VM releases CPUs and memory only at its next restart.
    const cpus = Math.max(before.cpus, change.after?.cpus ?? 0);
    const memoryBytes = Math.max(before.memoryBytes, change.after?.memoryBytes ?? 0);
    return { ...change, before, after: { ...after, cpus, memoryBytes } };
  });
};

/**
 * Separates the deletion of a VM or of its disks from the rest of its change. An existing VM may exceed limits that
 * were lowered, but a new VM or disk may not, and that must be reported before the deletion.
 */
const splitAtDeletion = (change: Change, item: PlanItem<'VM'> | undefined): Change[] => {
  const split = (remaining: Change['after']) => [
    { ...change, after: remaining },
    { ...change, before: remaining },
  ];
  if (item?.action === 'replace') return split(undefined);
  const disks = item?.current?.spec.disks ?? [];
  const deleted = disks.filter(({ slot }) => item?.steps.some((step) => findDestroyedSlot(step) === (slot ?? 0)));
  if (deleted.length === 0) return [change];
  return split({
    ...change.before,
    diskBytes: deleted.reduce((bytes, { size }) => bytes - (toBytes(size) ?? 0), change.before?.diskBytes ?? 0),
    pools: disks.filter((disk) => !deleted.includes(disk)).flatMap(({ pool }) => pool ?? []),
  });
};

/** Reports the limits that the plan would exceed. A project in the manifest counts with its new limits. */
export const findLimitProblems = async (
  items: readonly PlanItem[],
  context: PlanContext,
): Promise<ManifestProblem[]> => {
  if (items.every(({ action }) => action === 'none')) return [];
  const getUsage = await readUsage(context.resources, context.signal);
  const vmItems = new Map(listChanged(items, 'VM').map((item) => [item.name, item]));
  const changes = [
    ...listVmChanges(items, context).flatMap((change) => splitAtDeletion(change, vmItems.get(change.name))),
    ...listChanges(items, 'LoadBalancer', ({ spec: { published } }) => ({
      publishedPorts: published ? [published.port] : [],
    })),
    ...listChanges(items, 'Image', ({ spec: { pool } }) => ({ pools: pool ? [pool] : [] })),
    ...listChanges(items, 'BackupPolicy', ({ spec: { destination } }) => ({
      pools: destination.pool ? [destination.pool] : [],
    })),
  ];
  const problems = [...new Set(changes.flatMap(({ project }) => project ?? []))].flatMap((name) => {
    const spec = findSpec(context, 'Project', name);
    if (spec === undefined) return [];
    const own = changes.filter(({ project }) => project === name);
    return findProjectViolations({ name, spec, used: getUsage(name) }, own).map(
      ({ index, field, hint, ...problem }) => ({
        ...problem,
        hint: String(hint),
        ...stepsOf(hint),
        document: own[index]?.document ?? null,
        path: own[index]?.paths?.[field] ?? ['spec'],
      }),
    );
  });
  return [...problems, ...(await findCountProblems(items, context)), ...findClusterQuotaProblems(changes, context)];
};

/**
 * These kinds are deleted before anything is created. The other kinds are deleted too late to free a budget.
 */
const DELETED_FIRST: readonly string[] = ['LoadBalancer'];

/** Reports, for each project and kind, the first new resource that exceeds the budget on their number. */
const findCountProblems = async (items: readonly PlanItem[], context: PlanContext): Promise<ManifestProblem[]> => {
  const budget = 'resourcesPerKind';
  const kinds = Object.values(RESOURCE_KINDS).filter(isCountedKind);
  const created = items.filter((item) => item.action === 'create' && kinds.some(({ kind }) => kind === item.kind));
  if (created.length === 0) return [];
  const totals = getRecordTotals(context.resources);
  await totals.sync(context.signal);
  const projects = [...new Set(created.flatMap((item) => findProject(item) ?? []))];
  return projects.flatMap((name) =>
    kinds.flatMap(({ kind, plural }) => {
      const spec = findSpec(context, 'Project', name);
      if (spec === undefined) return [];
      const isOwn = (item: PlanItem) => item.kind === kind && findProject(item) === name;
      const added = created.filter(isOwn);
      const freed = DELETED_FIRST.includes(kind) ? items.filter((item) => item.action === 'delete' && isOwn(item)) : [];
      const remaining = totals.count(name, plural) - freed.length;
      const excess = added[Math.max(0, getBudget({ name, spec }, budget) - remaining)];
      if (excess === undefined) return [];
      const { code, message, hint } = createBudgetError({ name, spec }, budget, { required: remaining + added.length });
      return { document: excess.document, path: ['metadata', 'name'], code, message, hint };
    }),
  );
};

const findClusterQuotaProblems = (
  changes: readonly Change[],
  { config, resources }: PlanContext,
): ManifestProblem[] => {
  const quota = getQuota(config);
  const { cache } = createVmsStore(resources);
  const used = getUsedAmounts(cache.all().map(({ value }) => value));
  const released = changes.reduce((sum, { before = {} }) => addUsage(sum, before), NO_USAGE);
  const requested = changes.reduce((sum, { after = {} }) => addUsage(sum, after), NO_USAGE);
  return QUOTA_FIELDS.flatMap((field) => {
    const growth = requested[field] - released[field];
    const last = changes.findLast((change) => getGrowth(change, field) > 0);
    if (quota[field] === 0 || last === undefined || used[field] + growth <= quota[field]) return [];
    return {
      document: last.document,
      path: last.paths?.[field] ?? ['spec'],
      code: 'QUOTA_EXCEEDED',
      message: `the manifest would exceed the cluster's ${QUOTA_LABELS[field]} quota of ${formatQuotaAmount(field, quota[field])}`,
      hint: 'Delete VMs, or ask an administrator to increase the vms.quota_* settings.',
    };
  });
};
