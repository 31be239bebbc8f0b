/** Applies the budgets on a project's share of each storage pool. See ../../projects/DESIGN.md. */
import type { NodeLinks } from '@quorate/agent/client/links';
import type { AppError } from '@quorate/core/errors/app-error';
import { type BudgetedProject, createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { poolCalls } from '@quorate/core/storage/pool-calls';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { formatBytes } from '@quorate/core/text/format';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { memoizeByObject } from '@quorate/kit/memoize';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { createProjectsStore } from '../definitions/project';
import { createVmsStore, type PoolUse, type VmRecord } from '../definitions/vm';
import type { BudgetUsageReader } from './budget-usage';
import { listRecordedUse, readDirectories, readPoolUse } from './pool-use';
import { getCachedProject, readBudgetedProject } from './record-budgets';

type Links = Pick<NodeLinks, 'call'>;
type Deps = { readonly resources: Resources; readonly links: Links };
type Place = Pick<PoolUse, 'node' | 'pool'>;
type Growth = {
  readonly project: string;
  /** What is added. An entry of 0 bytes checks that the directory can take the project's images. */
  readonly added?: readonly PoolUse[];
  /** The size of a new image, which is checked in all directories that the project uses. */
  readonly addedImageBytes?: number;
  /** The allocation guard, if the caller has already read it. */
  readonly allocationGuard?: Txn | undefined;
};

const SIZE_MAX_AGE_MS = 30_000;
const SIZE_TIMEOUT_MS = 3_000;
const SHARE_BUDGETS = ['poolPercent', 'localPoolPercent'] as const;

/** Returns the name of the budget that applies to a pool. */
export const getShareBudget = ({ name }: Place['pool']): (typeof SHARE_BUDGETS)[number] =>
  name === LOCAL_POOL ? 'localPoolPercent' : 'poolPercent';

/** Returns a replica's cache of the sizes of pools. A size stays known while its node does not respond. */
const getPoolSizes = memoizeByObject((links: Links) => {
  const sizes = new Map<string, number>();
  const requests = new Map<string, { readonly atMs: number; readonly done: Promise<void> }>();
  const toKey = ({ pool, node }: Place): string => `${pool.name} ${node} ${pool.path}`;
  const refresh = (place: Place): Promise<void> => {
    const { pool, node } = place;
    const latest = requests.get(toKey(place));
    if (latest !== undefined && systemClock.monotonic() - latest.atMs < SIZE_MAX_AGE_MS) return latest.done;
    const options = { signal: withTimeout(undefined, SIZE_TIMEOUT_MS) };
    const done = links.call({ node, call: poolCalls.space }, { pool }, options).then(
      ({ totalBytes }) => {
        // Some FUSE file systems do not report a size.
        if (totalBytes > 0) sizes.set(toKey(place), totalBytes);
      },
      () => undefined,
    );
    requests.set(toKey(place), { atMs: systemClock.monotonic(), done });
    return done;
  };
  /** Returns the last known size in bytes, and refreshes an old value in the background. */
  const peek = (place: Place): number | undefined => {
    void refresh(place);
    return sizes.get(toKey(place));
  };
  /** Like `peek`, but waits for the node if the size is not known. */
  const read = async (place: Place, signal: AbortSignal): Promise<number | undefined> =>
    peek(place) ?? raceAbort(refresh(place), signal).then(() => sizes.get(toKey(place)));
  return { peek, read };
});

/** Returns null if the project's share of every pool is unlimited. */
const readLimitedProject = async ({ resources }: Deps, name: string, signal: AbortSignal) => {
  const project = await readBudgetedProject(resources, name, signal);
  return SHARE_BUDGETS.some((budget) => Number.isFinite(getBudget(project, budget))) ? project : null;
};

/** Returns what the project would occupy in each affected directory whose size is known. */
const measureShares = async (
  { resources, links }: Deps,
  { project, added = [], addedImageBytes = 0 }: Omit<Growth, 'project'> & { readonly project: BudgetedProject },
  signal: AbortSignal,
) => {
  const [{ sum, isShared }, getUse] = await Promise.all([
    readDirectories(resources, signal),
    readPoolUse(resources, signal),
  ]);
  const { directories, imageBytes } = getUse(project.name);
  const inUse = addedImageBytes > 0 ? [...directories.values()].map((use) => ({ ...use, bytes: 0 })) : [];
  const measure = async ([key, use]: [string, PoolUse]) => {
    const percent = getBudget(project, getShareBudget(use.pool));
    const totalBytes = Number.isFinite(percent) ? await getPoolSizes(links).read(use, signal) : undefined;
    if (totalBytes === undefined) return [];
    const requiredBytes = (directories.get(key)?.bytes ?? 0) + use.bytes + imageBytes + addedImageBytes;
    const leftBytes = Math.floor((totalBytes * percent) / 100) - requiredBytes;
    return [{ pool: use.pool, node: use.node, isShared: isShared(use), totalBytes, requiredBytes, leftBytes }];
  };
  return (await Promise.all([...sum([...inUse, ...added])].map(measure))).flat();
};

/**
 * Checks that a project stays within its share of each pool.
 *
 * @returns The allocation guard that the write must include. It can be undefined if the project's share is unlimited.
 * @throws AppError `QUOTA_EXCEEDED`.
 */
export const requirePoolShare = async (deps: Deps, growth: Growth, signal: AbortSignal): Promise<Txn | undefined> => {
  const project = await readLimitedProject(deps, growth.project, signal);
  if (project === null) return growth.allocationGuard;
  // The guard is read before the usage, so any growth that the usage does not include fails the guard.
  const guard = growth.allocationGuard ?? (await createVmsStore(deps.resources).inventory(signal)).allocationGuard;
  const exceeded = (await measureShares(deps, { ...growth, project }, signal)).find(({ leftBytes }) => leftBytes < 0);
  if (exceeded === undefined) return guard;
  const { pool, node, isShared, requiredBytes, totalBytes } = exceeded;
  const place = `storage pool ${pool.name}${isShared ? '' : ` on host ${node}`}`;
  throw createBudgetError(project, getShareBudget(pool), {
    required: Math.ceil((100 * requiredBytes) / totalBytes),
    remedy: `The project's disks, snapshots, images and backups could grow to ${formatBytes(requiredBytes)} in ${place}, whose size is ${formatBytes(totalBytes)}. Delete some of them, or use another host or pool.`,
  });
};

/** Like `requirePoolShare`, for the write of a VM's record. It reads nothing unless the VM's use of pools changes. */
export const admitVmPoolUse = async (
  deps: Deps,
  write: {
    readonly before: VmRecord | undefined;
    readonly after: VmRecord;
    /** What the task that starts with this write reserves. */
    readonly reserved?: readonly PoolUse[] | undefined;
    readonly allocationGuard?: Txn | undefined;
  },
  signal: AbortSignal,
): Promise<Txn | undefined> => {
  const { before, after, reserved = [], allocationGuard } = write;
  const { project } = after.spec;
  const current = before === undefined ? [] : listRecordedUse(before);
  const planned = [...listRecordedUse(after), reserved];
  const known = new Set(current.map((uses) => JSON.stringify(uses)));
  if (planned.every((uses) => uses.length === 0 || known.has(JSON.stringify(uses)))) return allocationGuard;
  if ((await readLimitedProject(deps, project, signal)) === null) return allocationGuard;
  const { getLargest } = await readDirectories(deps.resources, signal);
  const counted = getLargest(current);
  const added = [...getLargest(planned)]
    .map(([key, use]) => ({ ...use, bytes: use.bytes - (counted.get(key)?.bytes ?? 0) }))
    .filter(({ bytes }) => bytes > 0);
  return added.length === 0 ? allocationGuard : requirePoolShare(deps, { project, added, allocationGuard }, signal);
};

/** Returns the bytes that a project may still write to a directory, or undefined if there is no known limit. */
export const findRemainingShare = async (
  deps: Deps,
  { project: name, pool, node }: Place & { readonly project: string },
  signal: AbortSignal,
): Promise<number | undefined> => {
  const project = await readLimitedProject(deps, name, signal);
  if (project === null) return undefined;
  const [share] = await measureShares(deps, { project, added: [{ pool, node, bytes: 0 }] }, signal);
  return share && Math.max(0, Math.floor(share.leftBytes));
};

/** Builds the error for a write that a node has stopped at the result of `findRemainingShare`. */
export const remainingShareError = (
  { resources }: Pick<Deps, 'resources'>,
  { project, pool, node, bytes }: PoolUse & { readonly project: string },
): AppError =>
  createBudgetError(getCachedProject(resources, project), getShareBudget(pool), {
    remedy: `The operation requires more than the ${formatBytes(bytes)} that the project has left in storage pool ${pool.name} on host ${node}.`,
  });

/** Returns the nodes on which the project already has data, and on which new disks would exceed its share. */
export const listNodesWithoutShare = async (
  deps: Deps,
  { project: name, disks }: { readonly project: string; readonly disks: readonly Omit<PoolUse, 'node'>[] },
  signal: AbortSignal,
): Promise<string[]> => {
  const project = await readLimitedProject(deps, name, signal);
  if (project === null) return [];
  const [{ isShared }, getUse] = await Promise.all([
    readDirectories(deps.resources, signal),
    readPoolUse(deps.resources, signal),
  ]);
  const added = [...getUse(name).directories.values()]
    .filter((use) => !isShared(use))
    .flatMap(({ pool, node }) => disks.flatMap((disk) => (disk.pool.name === pool.name ? { ...disk, node } : [])));
  if (added.length === 0) return [];
  const shares = await measureShares(deps, { project, added }, signal);
  return shares.flatMap(({ node, leftBytes }) => (leftBytes < 0 ? node : []));
};

/** Creates the reader of each limited project's largest share of a pool. The reader waits for no node. */
export const createPoolShareReader =
  (links: Links): BudgetUsageReader =>
  async (resources, signal) => {
    if ((await createProjectsStore(resources).read(signal)).all().length === 0) return () => ({});
    const getUse = await readPoolUse(resources, signal);
    return (project) => {
      const cached = getCachedProject(resources, project);
      const limited = SHARE_BUDGETS.filter((budget) => Number.isFinite(getBudget(cached, budget)));
      if (limited.length === 0) return {};
      const { directories, imageBytes } = getUse(project);
      const toPercent = (use: PoolUse): number =>
        (100 * (use.bytes + imageBytes)) / (getPoolSizes(links).peek(use) ?? Number.POSITIVE_INFINITY);
      return Object.fromEntries(
        limited.map((budget) => {
          const uses = [...directories.values()].filter(({ pool }) => getShareBudget(pool) === budget);
          return [budget, Math.ceil(Math.max(0, ...uses.map(toPercent)))];
        }),
      );
    };
  };
