/** The dependency types and the pool lookups that the files of the storage pool service share. */

import type { NodeLinks } from '@quorate/agent/client/links';
import { poolKind } from '@quorate/core/api/pools';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import type { CephConnection } from '@quorate/core/storage/rbd';
import type { ReplicatedPool } from '@quorate/core/storage/stop';
import { lazy } from '@quorate/kit/lazy';
import type { ServiceContext } from '../../../platform/context';
import type { FilesService } from '../../data/files/service';
import type { JobQueue } from '../../jobs/service';
import type { NodesService } from '../../nodes/service';
import { getBuiltInFields, notFoundError } from '../../resources/api/writer';
import type { PoolRecord, PoolsStore } from '../../resources/definitions/pool';
import type { VmsStore } from '../../resources/definitions/vm';
import type { VmBackupsStore } from '../../resources/definitions/vm-backup';

export type PoolsContext = Pick<
  ServiceContext,
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'resources'
  | 'events'
  | 'gate'
  | 'generation'
  | 'logger'
  | 'proxySettings'
  | 'signal'
  | 'untilServing'
>;

/**
 * Returns a node's own key for the pool of the replicated storage, or null if the node must use the pool's stored key.
 * Throws `STORAGE_UNAVAILABLE` if Ceph must be asked and does not respond.
 */
export type ReadHostKey = (
  request: { readonly pool: Pick<PoolRecord, 'place' | 'ceph'>; readonly node: string },
  signal: AbortSignal,
) => Promise<Pick<CephConnection, 'user' | 'secret'> | null>;

export type PoolsServiceDeps = {
  readonly readHostKey: ReadHostKey;
  readonly links: NodeLinks;
  readonly nodes: NodesService['all'];
  /** Returns the pool of the replicated storage, or null if there is none. */
  readonly readReplicatedPool: (signal: AbortSignal) => Promise<ReplicatedPool | null>;
  readonly files: FilesService['internalApi'];
  readonly queue: Pick<JobQueue, 'jobFactory' | 'jobs'>;
};

export type PoolsDeps = PoolsContext &
  PoolsServiceDeps & { readonly store: PoolsStore; readonly vms: VmsStore; readonly backups: VmBackupsStore };

/** A pool that has a record, or the built-in local pool. */
export type KnownPool = Pick<PoolRecord, 'place' | 'nodes' | 'isShared' | 'supportsLocks' | 'ceph' | 'nfsSource'> &
  Partial<Pick<PoolRecord, 'createdAt' | 'isDefault'>>;

/** Returns the record of the built-in pool, which is not stored. `withCurrentNodes` adds its nodes. */
export const getLocalPoolRecord = lazy(
  (): PoolRecord => ({
    ...getBuiltInFields(poolKind, LOCAL_POOL),
    place: { name: LOCAL_POOL, type: 'dir', path: null },
    nodes: [],
    isShared: false,
    supportsLocks: null,
  }),
);

/**
 * Returns a function that removes from a pool the nodes that are no longer in the cluster, which its record still
 * lists. The pool `local` gets all nodes.
 */
export const withCurrentNodes = (nodes: readonly { readonly name: string }[]) => {
  const names = new Set(nodes.map(({ name }) => name));
  return (pool: PoolRecord): PoolRecord => ({
    ...pool,
    nodes: pool.place.name === LOCAL_POOL ? [...names] : pool.nodes.filter((node) => names.has(node)),
  });
};

/** Lists all pools with their current nodes, with `local` first. */
export const listPools = async ({ nodes, store }: PoolsDeps, signal: AbortSignal): Promise<readonly KnownPool[]> => {
  const [all, pools] = await Promise.all([nodes(signal), store.pools.read(signal)]);
  return [getLocalPoolRecord(), ...pools.all().map(({ value }) => value)].map(withCurrentNodes(all));
};

/** Returns a pool by name. Throws `NOT_FOUND`. */
export const findPool = async (deps: PoolsDeps, name: string, signal: AbortSignal): Promise<KnownPool> =>
  (await listPools(deps, signal)).find(({ place }) => place.name === name) ??
  Promise.reject(notFoundError(poolKind, name));

/**
 * One physical directory of a pool. `node` is null for a shared directory. `via` lists the nodes that can access it.
 */
export type Directory = { readonly node: string | null; readonly via: readonly string[] };

/** Returns a pool's directories: one for a shared pool, and otherwise one for each node. */
export const getDirectories = ({ isShared, nodes }: Pick<KnownPool, 'isShared' | 'nodes'>): readonly Directory[] =>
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
