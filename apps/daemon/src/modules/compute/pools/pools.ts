/** The API operations on storage pools. */

import {
  type CreatePoolInput,
  type DeletePoolInput,
  type EditPoolInput,
  type GetPoolOutput,
  type ListPoolsOutput,
  LOCAL_POOL,
  type Pool,
  type PoolTask,
} from '@quorate/core/api/pools';
import { findForeignSettings, POOL_TYPES } from '@quorate/core/compute/pool-types';
import { getOwnedVolumes } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { type PoolRecord, type ScanRecord, toScanId } from '../definitions/pool';
import type { StoredVm } from '../definitions/vm';
import { buildVmJob, VM_JOB_RETRY } from '../vm-job';
import type { SavePool } from './controller';
import { POOL_CONTROLLERS } from './controllers';
import { findPool, formatNames, type KnownPool, listPools, type PoolsDeps, poolNotFoundError } from './deps';
import { findImagesOnlyIn } from './image-copies';
import { unmarkPool } from './probe';
import { listPoolVolumes } from './scan';
import { createSpaceCache, type ReadSpace } from './space-cache';

const MAX_POOLS = 64;
const LIST_TIMEOUT_MS = 5_000;

/** Creates the pool operations. */
export const createPools = (deps: PoolsDeps) => {
  const { store } = deps;
  const { findHaProblem, getFreeBytes, readCurrent, readRecent } = createSpaceCache(deps);
  const describe = async (pools: readonly KnownPool[], readSpace: ReadSpace, signal: AbortSignal): Promise<Pool[]> => {
    const [{ vms }, scans] = await Promise.all([deps.vms.inventory(signal), store.scans.all(signal)]);
    return Promise.all(
      pools.map(async ({ metadata, place: location, nodes, isShared, supportsLocks, ceph, createdAt, createdBy }) => ({
        ...location,
        ...(ceph && { ceph }),
        ...getLabelFields(metadata),
        ...{ isShared, supportsLocks: supportsLocks, createdAt, createdBy },
        nodes: await Promise.all(nodes.map((node) => readSpace(location, node))),
        vms: listVmsUsingPool(location.name, vms).map(({ value }) => value.spec.name),
        lastScan: summarizeScans(scans.flatMap(({ value }) => (value.pool === location.name ? [value] : []))),
      })),
    );
  };
  const show = async (name: string, signal: AbortSignal): Promise<Pool> =>
    (await describe([await findPool(deps, name, signal)], readCurrent, signal))[0] ??
    Promise.reject(poolNotFoundError(name));
  return {
    /** Returns a pool's cached free space on a node, or null if it is unknown. Waits if the value is missing or low. */
    getFreeBytes,
    /** Returns why one of the connected `nodes` cannot run HA VMs in the pool, or null. */
    findHaProblem: ({ place, nodes }: Pick<KnownPool, 'place' | 'nodes'>): Promise<string | null> => {
      const connected = new Set(deps.links.connectedNodes());
      return findHaProblem(
        place,
        nodes.filter((node) => connected.has(node)),
      );
    },
    /**
     * Lists the pools with their cached free space on every node. The call waits for a node only if its value is
     * missing or low.
     */
    usable: async (signal: AbortSignal) =>
      Promise.all(
        (await listPools(deps, signal)).map(async ({ place: location, isShared, supportsLocks, nodes }) => ({
          ...{ place: location, isShared, supportsLocks },
          nodes: await Promise.all(
            nodes.map(async (node) => ({ node, freeBytes: await getFreeBytes(location, node, signal) })),
          ),
        })),
      ),
    /** Lists the pools. The space on a node can be up to 10 seconds old. */
    list: async (signal: AbortSignal): Promise<ListPoolsOutput> => ({
      pools: await describe(await listPools(deps, signal), readRecent, signal),
    }),
    /** Returns a pool with its current volumes. Throws `NOT_FOUND`. */
    get: async (name: string, signal: AbortSignal): Promise<GetPoolOutput> => {
      const existingPool = await findPool(deps, name, signal);
      const [pool, listings] = await Promise.all([
        show(name, signal),
        listPoolVolumes(deps, { pool: existingPool, timeoutMs: LIST_TIMEOUT_MS }, signal),
      ]);
      return {
        pool,
        volumes: listings.flatMap(({ volumes }) => volumes),
        isComplete: listings.every(({ isComplete }) => isComplete),
      };
    },
    /** Creates a pool. Throws `CONFLICT`, `NOT_FOUND`, `QUOTA_EXCEEDED`, and the errors of its controller. */
    create: (input: CreatePoolInput, mutation: AuditedMutationContext): Promise<Pool> =>
      create(deps, input, mutation).then(() => show(input.name, mutation.signal)),
    /**
     * Changes the nodes or Ceph settings of a pool. Throws `NOT_FOUND`, `INVALID_INPUT`, `IN_USE`, `STALE_EDIT`, and the
     * errors of the pool's controller.
     */
    edit: (input: EditPoolInput, mutation: AuditedMutationContext): Promise<Pool> =>
      edit(deps, input, mutation).then(() => show(input.name, mutation.signal)),
    /** Deletes a pool and keeps its directory. Throws `NOT_FOUND`, `CONFIRMATION_REQUIRED` or `IN_USE`. */
    remove: (input: DeletePoolInput, mutation: AuditedMutationContext): Promise<{ name: string }> =>
      remove(deps, input, mutation),
    /** Enqueues a scan of the pool. Throws `NOT_FOUND`. */
    scan: async (name: string, { actor, audit, idempotency, signal }: AuditedMutationContext): Promise<PoolTask> => {
      await findPool(deps, name, signal);
      audit.change({ target: name });
      const options = { by: actor.name, idempotencyKey: idempotency.seed('scan').toString('hex'), signal };
      return {
        name,
        jobId: (
          await deps.queue.jobFactory.enqueue(
            { ...buildVmJob('storage-pool.scan', { pool: name }), retry: VM_JOB_RETRY },
            options,
          )
        ).job.id,
      };
    },
  };
};

const listVmsUsingPool = (pool: string, vms: readonly StoredVm[]): readonly StoredVm[] =>
  vms.filter(({ value: { spec } }) =>
    [...getOwnedVolumes(spec), spec.iso?.volume, spec.secondIso?.volume].some((volume) => volume?.pool.name === pool),
  );

const summarizeScans = (scans: readonly ScanRecord[]): Pool['lastScan'] => {
  const lastScanAt = scans.map((scan) => scan.at).sort()[scans.length - 1];
  return lastScanAt === undefined
    ? null
    : {
        at: lastScanAt,
        appeared: scans.flatMap(({ appeared }) => appeared).length,
        missing: scans.flatMap(({ missing }) => missing).length,
      };
};

/** Throws `NOT_FOUND` if one of the nodes does not exist. This runs before any of them is called. */
const requireNodes = async (deps: PoolsDeps, nodes: readonly string[], signal: AbortSignal): Promise<void> => {
  const all = await deps.nodes(deps.gate.pass(signal));
  const unknownNode = nodes.find((node) => !all.some(({ name }) => name === node));
  if (unknownNode !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `node ${unknownNode} does not exist`,
      hint: 'Run "quorate node list" to list the nodes.',
    });
};

const create = async (
  deps: PoolsDeps,
  { name, type, path, nodes, shared, ceph }: CreatePoolInput,
  { actor, audit, idempotency, signal }: AuditedMutationContext,
) => {
  const { store } = deps;
  const existsError = new AppError('CONFLICT', {
    message: `storage pool ${name} already exists`,
    hint: 'Choose a different name.',
  });
  await requireNodes(deps, nodes, signal);
  const others = await listPools(deps, signal);
  const same = others.find(({ place: location }) => location.name === name);
  audit.change({ target: name });
  if (same?.place.path === path && idempotency.isRetry) return;
  if (same !== undefined) throw existsError;
  if (others.length > MAX_POOLS)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${MAX_POOLS} storage pools has been reached`,
      hint: 'Delete a pool with "quorate pool delete NAME".',
    });
  const location = { name, type, path };
  const controller = POOL_CONTROLLERS[type];
  const isShared = shared || POOL_TYPES[type].capabilities.isAlwaysShared;
  const save: SavePool = async (supportsLocks, driverFields = {}) => {
    const record: PoolRecord = {
      v: 1,
      metadata: { createdBySet: actor.manifestSet },
      place: location,
      nodes,
      isShared,
      supportsLocks,
      ...driverFields,
      createdAt: new Date(deps.clock.now()).toISOString(),
      createdBy: actor.name,
    };
    if (
      !(
        await commit(deps, { compares: [store.pools.unchanged(name, 0n)], then: [store.pools.put(record)] }, { signal })
      ).ok
    )
      throw existsError;
    audit.change({ after: record });
    deps.events.record({ type: 'pool.created', subject: name, detail: controller.describe(record) });
  };
  await controller.create(deps, { place: location, nodes, isShared, settings: { ceph }, save }, signal);
};

const findEditablePool = async ({ store }: PoolsDeps, name: string, signal: AbortSignal) => {
  if (name === LOCAL_POOL)
    throw new AppError('INVALID_INPUT', {
      message: `storage pool ${name} is built into every node and cannot be changed or deleted`,
    });
  return store.pools.get(name, signal);
};

/**
 * Throws `IN_USE` if the pool holds VM disks or backups on these nodes, or on any node if `nodes` is null. Returns the
 * allocation guard that keeps the check valid in a transaction.
 */
const requireUnused = async (
  deps: PoolsDeps,
  { name, nodes }: { readonly name: string; readonly nodes: readonly string[] | null },
  signal: AbortSignal,
) => {
  const { vms, allocationGuard } = await deps.vms.inventory(signal);
  const users = listVmsUsingPool(name, vms).flatMap(({ value: { node, spec } }) =>
    nodes?.includes(node) === false ? [] : [spec.name],
  );
  if (users.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} contains the disks of ${formatNames(users)}`,
      data: { vms: users },
    });
  const backedUpVms = (await deps.backups.all(signal)).flatMap(({ value: { place: location, vm } }) =>
    location.kind === 'node' && location.pool.name === name && nodes?.includes(location.node) !== false
      ? [vm.name]
      : [],
  );
  if (backedUpVms.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} contains backups of ${formatNames([...new Set(backedUpVms)])}`,
    });
  const images = await findImagesOnlyIn(
    deps,
    ({ pool, node }) => pool === name && (nodes === null || (node !== null && nodes.includes(node))),
    signal,
  );
  if (images.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} may contain the only copy of these images: ${formatNames(images)}`,
      hint: 'Copy each image to another storage pool with "quorate image copy", or delete it.',
    });
  return allocationGuard;
};

const edit = async (
  deps: PoolsDeps,
  { name, ceph, ...input }: EditPoolInput,
  { audit, signal }: AuditedMutationContext,
): Promise<void> => {
  const { store } = deps;
  const found = await findEditablePool(deps, name, signal);
  if (found === null) throw poolNotFoundError(name);
  const before = found.value;
  const foreignType = findForeignSettings(before.place.type, { ceph });
  if (foreignType !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `storage pool ${name} is not a ${foreignType} pool, so it has no such settings`,
    });
  const controller = POOL_CONTROLLERS[before.place.type];
  const nodes = input.nodes ?? (await findPool(deps, name, signal)).nodes;
  const removedNodes = before.nodes.filter((node) => !nodes.includes(node));
  await requireNodes(deps, nodes, signal);
  await requireUnused(deps, { name, nodes: removedNodes }, signal);
  const save: SavePool = async (supportsLocks, driverFields = {}) => {
    // The record is read again, because its labels may have changed while the directory was tested.
    const current = await store.pools.get(name, signal);
    if (current?.createRevision !== found.createRevision || current.metadata.generation !== found.metadata.generation)
      throw new AppError('STALE_EDIT', { message: `storage pool ${name} was modified concurrently` });
    const record = { ...current.value, nodes, supportsLocks, ...driverFields };
    const allocationGuard = await requireUnused(deps, { name, nodes: removedNodes }, signal);
    const scans = removedNodes.map((node) => store.scans.remove(toScanId({ pool: name, node })));
    const txn = {
      compares: [store.pools.unchanged(name, current.modRevision), ...allocationGuard.compares],
      then: [...allocationGuard.then, store.pools.put(record), ...scans],
    };
    if (!(await commit(deps, txn, { signal })).ok) return save(supportsLocks, driverFields);
    audit.change({ target: name, before, after: record });
    deps.events.record({ type: 'pool.changed', subject: name, detail: controller.describe(record) });
  };
  await controller.edit(deps, { before, nodes, removedNodes, settings: { ceph }, save }, signal);
};

const remove = async (
  deps: PoolsDeps,
  { name, confirm }: DeletePoolInput,
  { audit, idempotency, signal }: AuditedMutationContext,
): Promise<{ name: string }> => {
  const { store } = deps;
  for (;;) {
    const found = await findEditablePool(deps, name, signal);
    if (found === null && idempotency.isRetry) return { name };
    if (found === null) throw poolNotFoundError(name);
    const { place: location, nodes } = found.value;
    const allocationGuard = await requireUnused(deps, { name, nodes: null }, signal);
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete storage pool ${name}, enter the pool name as confirmation`,
      });
    audit.change({ target: name, before: found.value });
    const scans = [null, ...nodes].map((node) => store.scans.remove(toScanId({ pool: name, node })));
    const txn = {
      compares: [store.pools.unchanged(name, found.modRevision), ...allocationGuard.compares],
      then: [...allocationGuard.then, ...store.pools.remove(name), ...scans],
    };
    if (!(await commit(deps, txn, { signal })).ok) continue;
    deps.events.record({
      type: 'pool.deleted',
      subject: name,
      detail: `The ${POOL_TYPES[location.type].nouns.path} ${location.path} and its contents were not deleted`,
    });
    // A suspended clone leaves the marker files alone, because the original cluster still uses the pool.
    if (deps.gate.isOpen()) await unmarkPool(deps, { pool: location, nodes });
    return { name };
  }
};
