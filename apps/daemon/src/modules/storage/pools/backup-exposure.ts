/** Finds the VM backups that root can delete on nodes that are not trusted. See "Pools with backups" in DESIGN.md. */

import type { Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { advice, step, stepsOf } from '@quorate/core/steps/advice';
import { getVmBackupIndex } from '../../resources/definitions/vm-backup-index';
import { formatNames, getDirectories, type KnownPool, listPools, type PoolsDeps } from './deps';

type PoolAccess = Pick<KnownPool, 'place' | 'nodes' | 'isShared'>;
type Cluster = { readonly pools: readonly PoolAccess[]; readonly nodes: readonly NodeInfo[] };
/** A pool that holds backups, and the nodes that can delete some of them without being trusted. */
type Exposure = { readonly pool: string; readonly nodes: readonly string[] };

/**
 * Returns the nodes that are not trusted and have a pool's directory, in alphabetical order. A node also has the
 * directory through a shared pool that contains it.
 *
 * @param location - The pool's name, and the node whose directory is meant if the pool is not shared.
 */
export const findExposedNodes = (
  { pools, nodes }: Cluster,
  location: { readonly name: string; readonly node: string },
): string[] => {
  const pool = pools.find(({ place }) => place.name === location.name);
  if (pool === undefined) return [];
  const direct = getDirectories(pool).find(({ node }) => node === null || node === location.node)?.via ?? [];
  // Paths on different hosts are unrelated, so the two pools must have a node in common.
  const parents = pools
    .filter(({ place, isShared }) => isShared && pool.place.path?.startsWith(`${place.path}/`))
    .filter((parent) => parent.nodes.some((node) => direct.includes(node)));
  const names = new Set([...direct, ...parents.flatMap((parent) => parent.nodes)]);
  return nodes.flatMap((node) => (names.has(node.name) && !isTrustedNode(node) ? [node.name] : [])).sort();
};

/** Applies `findNodes` to each location with backups. Backups count in every phase, also in their recovery period. */
const listExposures = async (
  deps: PoolsDeps,
  findNodes: (location: Parameters<typeof findExposedNodes>[1]) => string[],
  signal: AbortSignal,
): Promise<Exposure[]> => {
  const entries = await getVmBackupIndex(deps.resources).list(signal);
  const locations = new Map(
    entries.flatMap(({ pool }) => (pool ? [[`${pool.name}@${pool.node}`, pool] as const] : [])),
  );
  const nodesByPool = new Map<string, Set<string>>();
  for (const location of locations.values())
    for (const node of findNodes(location))
      nodesByPool.set(location.name, (nodesByPool.get(location.name) ?? new Set<string>()).add(node));
  return [...nodesByPool].map(([pool, nodes]) => ({ pool, nodes: [...nodes].sort() }));
};

/** Returns what saving a new or changed pool would expose, without what is exposed already. */
export const findNewExposures = async (
  deps: PoolsDeps,
  changed: PoolAccess,
  signal: AbortSignal,
): Promise<Exposure[]> => {
  const [pools, nodes] = await Promise.all([listPools(deps, signal), deps.nodes(signal)]);
  const changedPools = [changed, ...pools.filter(({ place }) => place.name !== changed.place.name)];
  return listExposures(
    deps,
    (location) => {
      const before = findExposedNodes({ pools, nodes }, location);
      return findExposedNodes({ pools: changedPools, nodes }, location).filter((node) => !before.includes(node));
    },
    signal,
  );
};

/** Throws `BACKUP_LOCATION_UNTRUSTED` if a new or changed pool gives existing backups to a node that is not trusted. */
export const requireNoNewExposure = async (
  deps: PoolsDeps,
  changed: PoolAccess,
  signal: AbortSignal,
): Promise<void> => {
  const [exposure] = await findNewExposures(deps, changed, signal);
  if (exposure === undefined) return;
  const { pool, nodes } = exposure;
  const holder = pool === changed.place.name ? 'holds' : `contains the directory of storage pool ${pool}, which holds`;
  throw new AppError('BACKUP_LOCATION_UNTRUSTED', {
    message: `storage pool ${changed.place.name} ${holder} VM backups that root could delete on these hosts, which are not trusted: ${formatNames(nodes)}`,
    hint: advice`If a host may read and delete all backups, run ${nodes.length === 1 ? step('trust-host', nodes[0]) : step('trust-host', null, 'NAME')}. Otherwise, leave the host out of the pool, and do not export the directory to it. Alternatively, copy the backups to another destination with ${step('copy-vm-backup')}, delete the originals, and wait until their recovery period ends.`,
    data: { pool, nodes: [...nodes] },
  });
};

/** Describes an exposure that Quorate cannot prevent, or that exists already. */
export const toExposureWarning = ({ pool, nodes }: Exposure): Warning => {
  const text = advice`Root can delete the VM backups in storage pool ${pool} on these hosts, which are not trusted: ${formatNames(nodes)}. New backups there will fail. Copy the backups to another destination with ${step('copy-vm-backup')}, or run ${step('trust-host', null, 'NAME')}. For a shared pool, you can instead revoke the hosts' access on the file server and remove them from the pool.`;
  return { code: 'VM_BACKUP_REPOSITORY_EXPOSED', message: String(text), ...stepsOf(text) };
};

/** Returns a warning for each pool with exposed backups. `only` limits the result to one pool or to one node. */
export const warnAboutExposedBackups = async (
  deps: PoolsDeps,
  only: { readonly pool: string } | { readonly node: string },
  signal: AbortSignal,
): Promise<Warning[]> => {
  const [pools, nodes] = await Promise.all([listPools(deps, signal), deps.nodes(signal)]);
  return (await listExposures(deps, (location) => findExposedNodes({ pools, nodes }, location), signal))
    .filter((exposure) => ('pool' in only ? exposure.pool === only.pool : exposure.nodes.includes(only.node)))
    .map(toExposureWarning);
};
