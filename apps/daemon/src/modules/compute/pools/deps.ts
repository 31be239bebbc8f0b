/** What the parts of this room are given, and what all of them ask first: which pools there are, and on which nodes. */

import type { NodeLinks } from '@quorate/agent/client/links';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import { AppError } from '@quorate/core/errors/app-error';
import type { Here } from '../../../platform/context';
import type { FilesRoom } from '../../data/files/service';
import type { JobQueue } from '../../jobs/queue/service';
import type { VmBackupsStore } from '../backups/store';
import type { NodesRoom } from '../nodes/service';
import type { VmsStore } from '../vms/store';
import type { PoolRow, PoolsStore } from './store';

export type PoolsHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'events' | 'gate' | 'proxySettings' | 'signal'>;

/** The services that this feature uses. */
export type Neighbours = {
  readonly links: NodeLinks;
  readonly nodes: NodesRoom['all'];
  readonly files: FilesRoom['forRooms'];
  readonly queue: Pick<JobQueue, 'maker'>;
};

export type PoolsDeps = PoolsHere &
  Neighbours & { readonly store: PoolsStore; readonly vms: VmsStore; readonly backups: VmBackupsStore };

/** With a record, or built in. */
export type KnownPool = Pick<PoolRow, 'place' | 'nodes' | 'isShared' | 'locksHold'> & {
  readonly createdAt: string | null;
  readonly createdBy: string | null;
};

/** `local` first. A node that was removed has none of them any more. */
export const knownPools = async ({ nodes, store }: PoolsDeps, signal: AbortSignal): Promise<readonly KnownPool[]> => {
  const [all, records] = await Promise.all([nodes(signal), store.pools.all(signal)]);
  const names = all.map(({ name }) => name);
  return [
    {
      place: { name: LOCAL_POOL, type: 'dir', path: null },
      nodes: names,
      isShared: false,
      locksHold: null,
      createdAt: null,
      createdBy: null,
    },
    ...records.map(({ value }) => ({ ...value, nodes: value.nodes.filter((node) => names.includes(node)) })),
  ];
};

export const unknownPool = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `storage pool ${name} does not exist`,
    hint: 'Run "quorate pool list" to list the storage pools.',
    data: { name },
  });

/** Throws NOT_FOUND. */
export const findPool = async (deps: PoolsDeps, name: string, signal: AbortSignal): Promise<KnownPool> =>
  (await knownPools(deps, signal)).find(({ place }) => place.name === name) ?? Promise.reject(unknownPool(name));

/** One directory of a pool. `node` null: it is shared. `via`: the nodes that have it. */
export type Directory = { readonly node: string | null; readonly via: readonly string[] };

export const directoriesOf = ({ isShared, nodes }: KnownPool): readonly Directory[] =>
  isShared && nodes.length > 0 ? [{ node: null, via: nodes }] : nodes.map((node) => ({ node, via: [node] }));

/** What the first of its nodes answers that can, the linked ones first. Throws what the first of them did. */
export const askDirectory = async <T>(
  { links }: PoolsDeps,
  { via }: Directory,
  ask: (node: string) => Promise<T>,
): Promise<T> => {
  const linked = links.linked();
  const errors: unknown[] = [];
  for (const node of via.toSorted((a, b) => Number(linked.includes(b)) - Number(linked.includes(a)))) {
    try {
      return await ask(node);
    } catch (error) {
      errors.push(error);
    }
  }
  throw errors[0];
};

/** Some names, for a sentence. */
export const some = (names: readonly string[]): string =>
  names.slice(0, 5).join(', ') + (names.length > 5 ? ` and ${names.length - 5} more` : '');
