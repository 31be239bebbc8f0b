/** Admits a new or changed resource to its project. Every write that needs more from a project calls this file. */

import { AppError } from '@quorate/core/errors/app-error';
import type { ProjectSpec } from '@quorate/core/projects/project';
import {
  addUsage,
  type DemandChange,
  findProjectViolations,
  getGrowth,
  getGrowthLimit,
  isAllowed,
  NO_USAGE,
  QUOTA_FIELDS,
} from '@quorate/core/projects/project-limits';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import type { Resources } from '../../../platform/resources/resource-store';
import type { Txn } from '../../../platform/store/txn';
import { requireProject } from '../definitions/project';
import { createVmsStore } from '../definitions/vm';
import { readUsage } from './usage';

type AdmissionRequest = DemandChange & {
  readonly project: string;
  /** The name of the VM that changes. The VM counts as `before`, whatever the cache contains. */
  readonly vm?: string;
  /** The allocation guard, if the caller has already read it. */
  readonly allocationGuard?: Txn | undefined;
};

/**
 * Checks that a project exists and that its limits allow a change.
 *
 * @returns The part of the caller's transaction that keeps the decision valid. It includes `allocationGuard`. After a
 *   conflict, the caller must call this function again.
 * @throws AppError `NOT_FOUND`, `PROJECT_RESTRICTED` or `QUOTA_EXCEEDED`.
 */
export const admitToProject = async (
  resources: Resources,
  { project: name, vm, allocationGuard, ...change }: AdmissionRequest,
  signal: AbortSignal,
): Promise<Txn> => {
  const { spec, unchanged } = await requireProject(resources, name, signal);
  let guard = allocationGuard;
  let used = NO_USAGE;
  if (
    QUOTA_FIELDS.some((field) => getGrowth(change, field) > 0 && Number.isFinite(getGrowthLimit({ name, spec }, field)))
  ) {
    // The guard is read before the usage, so any growth that the usage does not include fails the guard.
    guard ??= (await createVmsStore(resources).inventory(signal)).allocationGuard;
    used = (await readUsage(resources, signal, vm))(name);
    if (vm !== undefined) used = addUsage(used, change.before ?? {});
  }
  const [violation] = findProjectViolations({ name, spec, used }, [change]);
  if (violation === undefined) return { compares: [unchanged, ...(guard?.compares ?? [])], then: guard?.then ?? [] };
  const { code, message, hint, field } = violation;
  throw new AppError(code, { message, hint, data: { project: name, limit: field } });
};

/** Returns the pool for a request that names none: `local` if the project may use it, or else its first pool. */
export const getDefaultPool = ({ pools }: Pick<ProjectSpec, 'pools'>): string =>
  isAllowed(pools, LOCAL_POOL) ? LOCAL_POOL : (pools[0] ?? LOCAL_POOL);

/**
 * Returns the requested pool, or the project's default pool. This is for data that counts toward no quota.
 *
 * @throws AppError `NOT_FOUND` for the project, or `PROJECT_RESTRICTED`.
 */
export const requireAllowedPool = async (
  resources: Resources,
  { project, pool }: { readonly project: string; readonly pool: string | undefined },
  signal: AbortSignal,
): Promise<string> => {
  const chosen = pool ?? getDefaultPool((await requireProject(resources, project, signal)).spec);
  await admitToProject(resources, { project, after: { pools: [chosen] } }, signal);
  return chosen;
};
