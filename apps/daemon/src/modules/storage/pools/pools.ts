/** The API operations on storage pools. */

import {
  type CreatePoolInput,
  type DeletePoolInput,
  type Pool,
  type PoolTask,
  type PoolVolumes,
  poolKind,
  type UpdatePoolInput,
} from '@quorate/core/api/pools';
import { getDeletedBackupsHint } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { type Fencing, findPoolFencing, toPoolMount } from '@quorate/core/storage/fencing';
import { findForeignSettings, POOL_TYPES } from '@quorate/core/storage/pool-types';
import { getOwnedVolumes } from '@quorate/core/vms/vm';
import type { Resource } from '../../../platform/resources/resource-store';
import type { AuditedMutationContext, Txn } from '../../../platform/store/txn';
import { createBasicResourceService } from '../../resources/api/service';
import { type RecordWrite, type ResourceWriter, requireReadable } from '../../resources/api/writer';
import {
  getPoolSpec,
  type PoolRecord,
  poolResource,
  type ScanRecord,
  toScanId,
} from '../../resources/definitions/pool';
import type { StoredVm } from '../../resources/definitions/vm';
import { buildVmJob, VM_JOB_RETRY } from '../../resources/vm-job';
import { requireNoNewExposure, warnAboutExposedBackups } from './backup-exposure';
import type { TestScope } from './controller';
import { POOL_CONTROLLERS } from './controllers';
import {
  findPool,
  formatNames,
  getLocalPoolRecord,
  type KnownPool,
  listPools,
  type PoolsDeps,
  withCurrentNodes,
} from './deps';
import { findImagesOnlyIn } from './image-copies';
import { warnAboutManagedPool } from './managed-pool';
import { unmarkPool } from './probe';
import { createSpaceCache, type PoolNodeStatus } from './space-cache';
import { readPoolContent } from './usage';

type WriteDeps = PoolsDeps & { readonly writer: ResourceWriter<PoolRecord> };

/** Set only by the services that provide the pool's storage, which mount its file system or run its Ceph cluster. */
type ManagedMount = Pick<PoolRecord, 'nfsSource' | 'ceph'>;

type Removal = { readonly name: string; readonly nodes: readonly string[] | null; readonly keepsBackups?: boolean };

const MAX_POOLS = 64;

const describeFencing = (pool: PoolRecord, statuses: readonly PoolNodeStatus[]): Fencing | undefined => {
  const mounts = new Map(statuses.map((status) => [status.node, toPoolMount(pool.place.name, status)]));
  return pool.isShared ? findPoolFencing(pool, (node) => mounts.get(node)) : undefined;
};

export const createPools = (deps: PoolsDeps) => {
  const { store } = deps;
  const { findHaProblem, getFreeBytes, readCurrent, readRecent } = createSpaceCache(deps);
  const { service, writer } = createBasicResourceService(deps, poolResource, {
    maxCount: MAX_POOLS,
    listBuiltIn: () => [getLocalPoolRecord()],
    prepareDescribe: async (pools, signal, operation) => {
      const [{ vms }, scans, nodes] = await Promise.all([
        deps.vms.inventory(signal),
        store.scans.all(signal),
        deps.nodes(signal),
      ]);
      const toCurrent = withCurrentNodes(nodes);
      const readSpace = operation === 'get' ? readCurrent : readRecent;
      const readNodes = async ({ name, value }: Resource<PoolRecord>) =>
        [name, await Promise.all(toCurrent(value).nodes.map((node) => readSpace(value.place, node)))] as const;
      const nodeStatuses = new Map(await Promise.all(pools.map(readNodes)));
      return ({ name, value }) => ({
        spec: getPoolSpec(toCurrent(value)),
        status: {
          cephFsid: value.ceph?.fsid,
          supportsLocks: value.supportsLocks,
          fencing: describeFencing(toCurrent(value), nodeStatuses.get(name) ?? []),
          nodes: nodeStatuses.get(name) ?? [],
          vms: listVmsUsingPool(name, vms).map((vm) => vm.value.spec.name),
          lastScan: summarizeScans(scans.flatMap((scan) => (scan.value.pool === name ? [scan.value] : []))),
        },
      });
    },
  });
  const writeDeps = { ...deps, writer };
  return {
    ...service,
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
    /** Asks the pool's nodes what fills the pool. Throws `NOT_FOUND`. */
    volumes: async (name: string, signal: AbortSignal): Promise<PoolVolumes> =>
      readPoolContent({ ...deps, readSpace: readCurrent }, await findPool(deps, name, signal), signal),
    /**
     * Creates a pool. Throws `CONFLICT`, `NOT_FOUND`, `QUOTA_EXCEEDED`, `BACKUP_LOCATION_UNTRUSTED`, and the errors of
     * its controller.
     */
    create: (input: CreatePoolInput, mutation: AuditedMutationContext, mount: ManagedMount = {}): Promise<Pool> =>
      create(writeDeps, { ...input, mount }, mutation).then(() => service.get(input.metadata.name, mutation.signal)),
    /**
     * Changes the nodes or Ceph settings of a pool, or whether it is the default. Throws `IN_USE`, `STALE_EDIT`,
     * `BACKUP_LOCATION_UNTRUSTED`, and the errors of the writer and of the pool's controller.
     */
    update: async (input: UpdatePoolInput, mutation: AuditedMutationContext, scope: TestScope = {}) => {
      await update({ ...writeDeps, ...scope }, input, mutation);
      const pool = await service.get(input.name, mutation.signal);
      const warnings = await warnAboutExposedBackups(deps, { pool: input.name }, mutation.signal);
      // Only the replicated storage itself names a node to test.
      if (pool.spec.ceph !== undefined && !('testedNode' in scope))
        warnings.push(...(await warnAboutManagedPool(deps, input, mutation.signal)));
      return { ...pool, ...(warnings.length > 0 && { warnings }) };
    },
    /** Deletes a pool and keeps its directory. Throws `NOT_FOUND`, `CONFIRMATION_REQUIRED` or `IN_USE`. */
    delete: (input: DeletePoolInput, mutation: AuditedMutationContext): Promise<{ name: string }> =>
      remove(writeDeps, input, mutation),
    checkDelete: (name: string, signal: AbortSignal): Promise<void> =>
      writer.checkDelete(name, signal, (current) => {
        requireReadable(poolKind, name, current);
        return requireUnused(deps, { name, nodes: null }, signal);
      }),
    /** Throws `IN_USE` if an update that removes the node from the pool would. */
    checkNodeRemoval: async ({ place, isShared }: KnownPool, node: string, signal: AbortSignal): Promise<void> => {
      await requireUnused(deps, { name: place.name, nodes: [node], keepsBackups: isShared }, signal);
    },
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

const summarizeScans = (scans: readonly ScanRecord[]): Pool['status']['lastScan'] => {
  const lastScanAt = scans.map((scan) => scan.at).sort()[scans.length - 1];
  return lastScanAt === undefined
    ? null
    : {
        at: lastScanAt,
        discovered: scans.flatMap(({ discovered }) => discovered).length,
        missing: scans.flatMap(({ missing }) => missing).length,
      };
};

/** Throws `NOT_FOUND` if one of the nodes does not exist. This runs before any of them is called. */
const requireNodes = async (deps: PoolsDeps, nodes: readonly string[], signal: AbortSignal): Promise<void> => {
  const all = await deps.nodes(deps.gate.pass(signal));
  const unknownNode = nodes.find((node) => !all.some(({ name }) => name === node));
  if (unknownNode !== undefined)
    throw new AppError('NOT_FOUND', {
      message: `host ${unknownNode} does not exist`,
      hint: advice`Run ${step('list-nodes')} to list the hosts.`,
    });
};

type DefaultChange = { readonly record: PoolRecord; readonly guard: Txn; readonly isDefault: boolean | undefined };

/**
 * Returns the write of a pool's record. If the pool becomes the default, the same transaction updates the previous
 * default pool. `guard` must include the allocation guard, so that concurrent requests cannot leave two defaults.
 */
const withDefault = async (
  { store }: PoolsDeps,
  { record, guard, isDefault }: DefaultChange,
  signal: AbortSignal,
): Promise<RecordWrite<PoolRecord>> => {
  if (!isDefault) return { ...guard, record: isDefault === undefined ? record : { ...record, isDefault: undefined } };
  const pools = await store.pools.read(signal);
  const previous = pools.all().filter(({ name, value }) => value.isDefault && name !== record.name);
  return {
    record: { ...record, isDefault },
    compares: [...guard.compares, ...previous.map(({ name, modRevision }) => store.pools.unchanged(name, modRevision))],
    then: [...guard.then, ...previous.map(({ value }) => store.pools.put({ ...value, isDefault: undefined }))],
  };
};

const create = async (
  deps: WriteDeps,
  { metadata, spec, mount }: CreatePoolInput & { readonly mount: ManagedMount },
  mutation: AuditedMutationContext,
) => {
  const { name } = metadata;
  const { type, path, nodes, shared, ceph } = spec;
  const controller = POOL_CONTROLLERS[type];
  const pool = { place: { name, type, path }, nodes, isShared: shared || POOL_TYPES[type].capabilities.isAlwaysShared };
  await requireNodes(deps, nodes, mutation.signal);
  // The plan does not run if an earlier attempt of the request has created the pool.
  let isNew = false;
  const { value } = await deps.writer.create(metadata, mutation, async (fields) => {
    await requireNoNewExposure(deps, pool, mutation.signal);
    const tested = await controller.create(deps, { ...pool, ...mount, settings: { ceph } }, mutation.signal);
    isNew = true;
    const record = { ...fields, ...pool, ...mount, ...tested };
    if (!spec.default) return { record };
    const { allocationGuard: guard } = await deps.vms.inventory(mutation.signal);
    return withDefault(deps, { record, guard, isDefault: true }, mutation.signal);
  });
  if (isNew) deps.events.record({ type: 'pool.created', subject: name, detail: controller.describe(value) });
};

/**
 * Throws `IN_USE` if the pool holds VM disks or backups on these nodes, or on any node if `nodes` is null. Returns the
 * allocation guard that keeps the check valid in a transaction.
 *
 * With `keepsBackups`, the backups do not count, because the remaining nodes of a shared pool have all of them.
 */
const requireUnused = async (deps: PoolsDeps, { name, nodes, keepsBackups }: Removal, signal: AbortSignal) => {
  const { vms, allocationGuard } = await deps.vms.inventory(signal);
  const users = listVmsUsingPool(name, vms).flatMap(({ value: { node, spec } }) =>
    nodes?.includes(node) === false ? [] : [spec.name],
  );
  if (users.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} contains the disks of ${formatNames(users)}`,
      data: { vms: users },
    });
  const backups = (await deps.backups.all(signal))
    .map(({ value }) => value)
    .filter(({ place }) => place.kind === 'node' && place.pool.name === name && nodes?.includes(place.node) !== false);
  if (backups.length > 0 && !keepsBackups) {
    const areDeleted = backups.every(({ phase }) => phase === 'deleted');
    const vmNames = formatNames([...new Set(backups.map(({ vm }) => vm.name))]);
    const hint = getDeletedBackupsHint(backups.map(({ recoverableUntilMs }) => recoverableUntilMs ?? 0));
    throw new AppError('IN_USE', {
      message: `storage pool ${name} contains ${areDeleted ? 'deleted backups' : 'backups'} of ${vmNames}`,
      hint: areDeleted ? hint : advice`Delete the backups first. ${hint}`,
    });
  }
  const images = await findImagesOnlyIn(
    deps,
    ({ pool, node }) => pool === name && (nodes === null || (node !== null && nodes.includes(node))),
    signal,
  );
  if (images.length > 0)
    throw new AppError('IN_USE', {
      message: `storage pool ${name} may contain the only copy of these images: ${formatNames(images)}`,
      hint: advice`Copy each image to another storage pool with ${step('copy-image')}, or delete it.`,
    });
  return allocationGuard;
};

/** Validates an update, and tests the changed pool on its nodes. */
const testUpdate = async (
  deps: PoolsDeps & TestScope,
  { pool, spec }: { readonly pool: Resource<PoolRecord>; readonly spec: UpdatePoolInput['spec'] },
  signal: AbortSignal,
) => {
  const { name, value: record, metadata } = pool;
  const { type } = record.place;
  const foreignType = findForeignSettings(type, spec);
  if (foreignType !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `storage pool ${name} is not a ${foreignType} pool, so it has no such settings`,
    });
  const nodes = spec.nodes ?? (await findPool(deps, name, signal)).nodes;
  const removedNodes = record.nodes.filter((node) => !nodes.includes(node));
  await requireNodes(deps, nodes, signal);
  await requireUnused(deps, { name, nodes: removedNodes, keepsBackups: record.isShared }, signal);
  await requireNoNewExposure(deps, { ...record, nodes }, signal);
  const request = { record, nodes, settings: { ceph: spec.ceph }, testedNode: deps.testedNode };
  const tested = await POOL_CONTROLLERS[type].edit(deps, request, signal);
  return { metadata, removedNodes, fields: { ...tested, nodes } };
};

const update = async (
  deps: WriteDeps & TestScope,
  input: UpdatePoolInput,
  mutation: AuditedMutationContext,
): Promise<void> => {
  const { name, spec } = input;
  const { signal } = mutation;
  let test: Awaited<ReturnType<typeof testUpdate>> | undefined;
  const { value } = await deps.writer.update(input, mutation, async (current) => {
    // The default can change while the pool's storage or one of its nodes is down.
    if (spec.default !== undefined && spec.nodes === undefined && spec.ceph === undefined) {
      const { allocationGuard: guard } = await deps.vms.inventory(signal);
      return withDefault(deps, { record: current.value, guard, isDefault: spec.default }, signal);
    }
    // The test is slow. It stays valid after a conflict, for example with new labels, unless the spec has changed.
    test ??= await testUpdate(deps, { pool: current, spec }, signal);
    const { metadata, removedNodes, fields } = test;
    if (current.metadata.id !== metadata.id || current.metadata.generation !== metadata.generation)
      throw new AppError('STALE_EDIT', { message: `storage pool ${name} was modified concurrently` });
    // The pool may have received its first backup during the test.
    await requireNoNewExposure(deps, { ...current.value, ...fields }, signal);
    const removal = { name, nodes: removedNodes, keepsBackups: current.value.isShared };
    const { compares, then } = await requireUnused(deps, removal, signal);
    const scans = removedNodes.map((node) => deps.store.scans.remove(toScanId({ pool: name, node })));
    const guard = { compares, then: [...then, ...scans] };
    return withDefault(deps, { record: { ...current.value, ...fields }, guard, isDefault: spec.default }, signal);
  });
  if (test === undefined) return;
  const controller = POOL_CONTROLLERS[value.place.type];
  deps.events.record({ type: 'pool.changed', subject: name, detail: controller.describe(value) });
  await controller.releaseNodes(deps, value, test.removedNodes);
};

const remove = async (
  deps: WriteDeps,
  { confirm, ...request }: DeletePoolInput,
  mutation: AuditedMutationContext,
): Promise<{ name: string }> => {
  const { name } = request;
  let deleted: PoolRecord | undefined;
  await deps.writer.delete(request, mutation, async (current) => {
    deleted = requireReadable(poolKind, name, current);
    const { compares, then } = await requireUnused(deps, { name, nodes: null }, mutation.signal);
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete storage pool ${name}, enter the pool name as confirmation`,
      });
    const scans = [null, ...deleted.nodes].map((node) => deps.store.scans.remove(toScanId({ pool: name, node })));
    return { compares, then: [...then, ...scans] };
  });
  if (deleted === undefined) return { name };
  const { place: location, nodes } = deleted;
  deps.events.record({
    type: 'pool.deleted',
    subject: name,
    detail: `The ${POOL_TYPES[location.type].nouns.path} ${location.path} and its contents were not deleted`,
  });
  // A suspended clone leaves the marker files alone, because the original cluster still uses the pool.
  if (deps.gate.isOpen()) await unmarkPool(deps, { pool: location, nodes });
  return { name };
};
