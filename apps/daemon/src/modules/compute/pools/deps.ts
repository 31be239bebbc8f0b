/** The dependency types and the pool lookups that the files of the storage pool service share. */

import type { NodeLinks } from '@quorate/agent/client/links';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import { AppError } from '@quorate/core/errors/app-error';
import type { ServiceContext } from '../../../platform/context';
import type { FilesService } from '../../data/files/service';
import type { JobQueue } from '../../jobs/queue/service';
import type { PoolRecord, PoolsStore } from '../definitions/pool';
import type { VmsStore } from '../definitions/vm';
import type { VmBackupsStore } from '../definitions/vm-backup';
import type { NodesService } from '../nodes/service';

/** The part of the service context that the storage pool service uses. */
export type PoolsContext = Pick<
  ServiceContext,
  'clock' | 'clusterKey' | 'config' | 'etcd' | 'resources' | 'events' | 'gate' | 'logger' | 'proxySettings' | 'signal'
>;

/** The other services that the storage pool service uses. */
export type PoolsServiceDeps = {
  readonly links: NodeLinks;
  readonly nodes: NodesService['all'];
  readonly files: FilesService['internalApi'];
  readonly queue: Pick<JobQueue, 'jobFactory' | 'jobs'>;
};

export type PoolsDeps = PoolsContext &
  PoolsServiceDeps & { readonly store: PoolsStore; readonly vms: VmsStore; readonly backups: VmBackupsStore };

/** A pool that has a record, or the built-in local pool. */
export type KnownPool = Pick<PoolRecord, 'metadata' | 'place' | 'nodes' | 'isShared' | 'supportsLocks' | 'ceph'> & {
  readonly createdAt: string | null;
  readonly createdBy: string | null;
};

/** Lists all pools, with `local` first. Nodes that were removed from the cluster are left out. */
export const listPools = async ({ nodes, store }: PoolsDeps, signal: AbortSignal): Promise<readonly KnownPool[]> => {
  const [all, pools] = await Promise.all([nodes(signal), store.pools.read(signal)]);
  const names = all.map(({ name }) => name);
  const existing = new Set(names);
  return [
    {
      place: { name: LOCAL_POOL, type: 'dir', path: null },
      nodes: names,
      isShared: false,
      supportsLocks: null,
      createdAt: null,
      createdBy: null,
    },
    ...pools.all().map(({ value }) => ({ ...value, nodes: value.nodes.filter((node) => existing.has(node)) })),
  ];
};

/** Builds the `NOT_FOUND` error for a storage pool. */
export const poolNotFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `storage pool ${name} does not exist`,
    hint: 'Run "quorate pool list" to list the storage pools.',
    data: { name },
  });

/** Returns a pool by name. Throws `NOT_FOUND`. */
export const findPool = async (deps: PoolsDeps, name: string, signal: AbortSignal): Promise<KnownPool> =>
  (await listPools(deps, signal)).find(({ place }) => place.name === name) ?? Promise.reject(poolNotFoundError(name));

/**
 * One physical directory of a pool. `node` is null for a shared directory. `via` lists the nodes that can access it.
 */
export type Directory = { readonly node: string | null; readonly via: readonly string[] };

/** Returns a pool's directories: one for a shared pool, and otherwise one for each node. */
export const getDirectories = ({ isShared, nodes }: KnownPool): readonly Directory[] =>
  isShared && nodes.length > 0 ? [{ node: null, via: nodes }] : nodes.map((node) => ({ node, via: [node] }));

/**
 * Runs `query` on the directory's nodes, connected nodes first, until one succeeds. Throws the first error if all fail.
 */
export const queryDirectory = async <T>(
  { links }: PoolsDeps,
  { via }: Directory,
  query: (node: string) => Promise<T>,
): Promise<T> => {
  const linked = links.connectedNodes();
  const errors: unknown[] = [];
  for (const node of via.toSorted((a, b) => Number(linked.includes(b)) - Number(linked.includes(a)))) {
    try {
      return await query(node);
    } catch (error) {
      errors.push(error);
    }
  }
  throw errors[0];
};

/** Formats up to five names for a message, followed by the number of remaining names. */
export const formatNames = (names: readonly string[]): string =>
  names.slice(0, 5).join(', ') + (names.length > 5 ? ` and ${names.length - 5} more` : '');
