/**
 * Checks the number and the size of a project's records against its budgets. The totals follow the watch caches, so
 * they cannot drift, and they include the writes of jobs and of other replicas.
 */

import type { ResourceKind } from '@quorate/core/api/resources';
import { type BudgetedProject, createBudgetError, getBudget, isCountedKind } from '@quorate/core/projects/budgets';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { MINUTE_MS } from '@quorate/core/units';
import type { Compare } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { WrittenBytes } from '../../../platform/budgets/write-budgets';
import type { Resource, Resources } from '../../../platform/resources/resource-store';
import { keysForResource } from '../../../platform/store/keys';
import { isDefaultNetwork } from '../definitions/network';
import { createProjectsStore } from '../definitions/project';
import { RESOURCE_DEFINITIONS } from '../definitions/resources';
import { getVmBackupIndex } from '../definitions/vm-backup-index';

/** The fields of a record that the totals need. */
type Measured = { readonly project: string; readonly bytes: number };
type Totals = { readonly counts: Map<string, number>; bytes: number; readonly writesByMinute: Map<number, number> };

const BACKUPS = 'vm-backups';
/** Writes are remembered for as long as `changeBytes` counts them. */
const REMEMBERED_MINUTES = 60;
/** A record may always grow by this much, so that a full project can still change a number or turn off a setting. */
const FREE_GROWTH_BYTES = 64;

/** Returns the size of a value in a record. */
export const measureBytes = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/** Returns a project from the cache. An unknown or unreadable project has the default budgets. */
export const getCachedProject = (resources: Resources, name: string): BudgetedProject => ({
  name,
  spec: createProjectsStore(resources).cache.get(name)?.value.spec ?? { budgets: {} },
});

/** Like `getCachedProject`, but includes every acknowledged change of the project. */
export const readBudgetedProject = (resources: Resources, name: string, signal: AbortSignal) =>
  createProjectsStore(resources)
    .read(signal)
    .then(() => getCachedProject(resources, name));

/** Returns the totals of a replica. They are complete once `sync` has resolved. */
export const getRecordTotals = memoizeByObject((resources: Resources) => {
  const byProject = new Map<string, Totals>();
  const getTotals = (project: string): Totals => {
    const totals = byProject.get(project) ?? { counts: new Map(), bytes: 0, writesByMinute: new Map() };
    byProject.set(project, totals);
    return totals;
  };
  const add = (plural: string, record: Measured | undefined, sign: 1 | -1): void => {
    if (record === undefined) return;
    const totals = getTotals(record.project);
    totals.counts.set(plural, (totals.counts.get(plural) ?? 0) + sign);
    totals.bytes += sign * record.bytes;
  };
  /** The first load of a cache reports all records, which are not new writes. */
  let isLoaded = false;
  const follow = (plural: string, before: Measured | undefined, after: Measured | undefined): void => {
    add(plural, before, -1);
    add(plural, after, 1);
    if (after === undefined || !isLoaded) return;
    const { writesByMinute } = getTotals(after.project);
    const minute = Math.floor(systemClock.now() / MINUTE_MS);
    writesByMinute.set(minute, (writesByMinute.get(minute) ?? 0) + after.bytes);
    for (const earlier of writesByMinute.keys())
      if (earlier < minute - REMEMBERED_MINUTES) writesByMinute.delete(earlier);
  };
  const stores = RESOURCE_DEFINITIONS.filter(({ kind }) => kind.scope === 'project').map((definition) => {
    const store = resources.of(definition);
    const { plural } = definition.kind;
    const measure = (resource: Resource<unknown> | undefined): Measured | undefined =>
      resource === undefined || (plural === 'networks' && isDefaultNetwork(resource.name))
        ? undefined
        : { project: resource.metadata.project ?? DEFAULT_PROJECT, bytes: measureBytes(resource.value) };
    for (const resource of store.cache.all()) add(plural, measure(resource), 1);
    store.subscribe(({ before, after }) => {
      if (before !== after) follow(plural, measure(before), measure(after));
    });
    return store;
  });
  const backups = getVmBackupIndex(resources);
  const ifBudgeted = (entry: (Measured & { readonly isBudgeted: boolean }) | undefined) =>
    entry?.isBudgeted ? entry : undefined;
  const existing = backups.subscribe(({ before, after }) => follow(BACKUPS, ifBudgeted(before), ifBudgeted(after)));
  for (const entry of existing) add(BACKUPS, ifBudgeted(entry), 1);

  return {
    /** Resolves when the totals and the cache of projects include every acknowledged write. */
    sync: async (signal: AbortSignal): Promise<void> => {
      const reads = [createProjectsStore(resources), ...stores].map((store) => store.read(signal));
      await Promise.all([...reads, backups.sync(signal)]);
      isLoaded = true;
    },
    /** Counts a project's records of one kind, such as `security-groups`, without its default network. */
    count: (project: string, plural: string): number => byProject.get(project)?.counts.get(plural) ?? 0,
    getBytes: (project: string): number => byProject.get(project)?.bytes ?? 0,
    /** Returns the writes that this replica has seen in about the last hour, summed by minute. */
    listWrites: (project: string): WrittenBytes[] =>
      [...(byProject.get(project)?.writesByMinute ?? [])].map(([minute, bytes]) => ({
        atMs: minute * MINUTE_MS,
        bytes,
      })),
  };
});

/**
 * Checks that a project may store more bytes in its records. Concurrent requests can exceed the budget slightly.
 *
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const requireRecordBytes = async (
  resources: Resources,
  { project: name, growthBytes }: { readonly project: string; readonly growthBytes: number },
  signal: AbortSignal,
): Promise<void> => {
  if (growthBytes <= FREE_GROWTH_BYTES) return;
  const project = await readBudgetedProject(resources, name, signal);
  const limit = getBudget(project, 'recordBytes');
  if (!Number.isFinite(limit)) return;
  const totals = getRecordTotals(resources);
  await totals.sync(signal);
  const required = totals.getBytes(name) + growthBytes;
  if (required > limit) throw createBudgetError(project, 'recordBytes', { required });
};

/**
 * Checks that a project may have one more resource of a kind. `admitToProject` checks the number of VMs.
 *
 * @returns The comparisons that fail if another resource of the kind is created before the caller's write.
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const requireRecordCount = async (
  resources: Resources,
  { project: name, kind }: { readonly project: string; readonly kind: ResourceKind },
  signal: AbortSignal,
): Promise<Compare[]> => {
  const budget = 'resourcesPerKind';
  if (!isCountedKind(kind)) return [];
  const project = await readBudgetedProject(resources, name, signal);
  if (!Number.isFinite(getBudget(project, budget))) return [];
  const revision = createProjectsStore(resources).cache.revision();
  const totals = getRecordTotals(resources);
  await totals.sync(signal);
  const required = totals.count(name, kind.plural) + 1;
  if (required > getBudget(project, budget))
    throw createBudgetError(project, budget, { required, remedy: `Delete an unused ${kind.noun}.` });
  return [{ kind: 'none-created-after', prefix: keysForResource(kind.plural).prefix, revision }];
};
