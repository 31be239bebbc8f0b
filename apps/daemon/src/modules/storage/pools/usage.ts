/** Reports what fills a storage pool: its volumes, its backup repositories, and the split of its space. */
import type { Pool, PoolUsage, PoolVolumes } from '@quorate/core/api/pools';
import { splitSpace } from '@quorate/core/descriptions/pool-usage';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { createRepositoriesStore } from '../../resources/definitions/vm-backup';
import type { KnownPool, PoolsDeps } from './deps';
import { listPoolVolumes } from './scan';

type UsageDeps = PoolsDeps & {
  readonly readSpace: (pool: PoolLocation, node: string) => Promise<Pool['status']['nodes'][number]>;
};

const LIST_TIMEOUT_MS = 5_000;

/** Asks the pool's nodes for its volumes and space. The sizes of backup repositories come from their records. */
export const readPoolContent = async (deps: UsageDeps, pool: KnownPool, signal: AbortSignal): Promise<PoolVolumes> => {
  const [listings, statuses, repositoryRecords, { vms }] = await Promise.all([
    listPoolVolumes(deps, { pool, timeoutMs: LIST_TIMEOUT_MS, withSnapshots: true }, signal),
    Promise.all(pool.nodes.map((node) => deps.readSpace(pool.place, node))),
    createRepositoriesStore(deps.etcd).all(signal),
    deps.vms.inventory(signal),
  ]);
  const memoryVolumes = new Set(
    vms.flatMap(({ value }) => value.spec.snapshots ?? []).flatMap(({ memory }) => memory?.volumeName ?? []),
  );
  const repositories = repositoryRecords.flatMap(({ value: { id, project, place, sizeBytes } }) =>
    place.kind === 'node' && place.pool.name === pool.place.name && (pool.isShared || pool.nodes.includes(place.node))
      ? [{ id, project, sizeBytes, node: pool.isShared ? null : place.node }]
      : [],
  );
  const directories = listings.map(({ node, isComplete, error, volumes: found }) => {
    const volumes = found.map((volume) =>
      memoryVolumes.has(volume.name) ? { ...volume, snapshotBytes: volume.sizeBytes } : volume,
    );
    const status = statuses.find((entry) => entry.state === 'ready' && (node === null || entry.node === node));
    const { totalBytes = null, freeBytes = null } = status ?? {};
    const content = { volumes, repositories: repositories.filter((repository) => repository.node === node) };
    const isKnown = error === null && totalBytes !== null && freeBytes !== null;
    const usage: PoolUsage = { node, space: isKnown ? splitSpace(content, { totalBytes, freeBytes }) : null };
    return { volumes, usage, isComplete };
  });
  return {
    volumes: directories.flatMap(({ volumes }) => volumes),
    repositories,
    usage: directories.map(({ usage }) => usage),
    isComplete: directories.every(({ isComplete }) => isComplete),
  };
};
