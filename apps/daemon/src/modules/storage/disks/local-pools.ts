/**
 * Creates and deletes the pools on a host's own disks. These are direct calls and not jobs, so etcd holds nothing that
 * could erase a disk after a cluster restore.
 */

import type {
  CreateDiskPoolInput,
  DeleteDiskPoolInput,
  ReplaceDiskInput,
  WipeDisksInput,
} from '@quorate/core/api/host-disks';
import { poolKind } from '@quorate/core/api/pools';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getMountPoint } from '@quorate/core/hosts/disks';
import { advice, step } from '@quorate/core/steps/advice';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import { alreadyExistsError } from '../../resources/api/writer';
import { type DisksDeps, editNodes, findPool, refreshHosts, toStep, type WipeDeps } from './deps';

type Deps = DisksDeps & Pick<ServiceContext, 'events'>;

/**
 * Erases the disks, and registers their file system. If other nodes have such a pool of this name, the host joins it.
 *
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT`, `CONFLICT`, and the errors of the host and of the pool's test.
 */
export const createDiskPool = async (deps: Deps, input: CreateDiskPoolInput, mutation: AuditedMutationContext) => {
  const { name, pool, disks } = input;
  const { audit, idempotency, signal } = mutation;
  const path = getMountPoint(pool);
  audit.change({ target: name, after: { pool, disks } });
  if (findHost(await deps.listHosts(signal), name).node === null)
    throw new AppError('INVALID_INPUT', {
      message: `host ${name} does not run VMs, so it cannot have a storage pool`,
      hint: 'Run "sudo quorated node enable" on the host.',
    });
  const existing = await findPool(deps, pool, signal);
  const hasHost = existing?.nodes.includes(name) === true;
  // The new host of a replacement is a node of the pool, but does not have the file system yet.
  if (hasHost) await refreshHosts(deps, [name], signal);
  const mounts = (await deps.readRecords(signal)).get(name)?.report?.disks.mounts;
  const isDuplicate = hasHost && !idempotency.isRetry && (mounts?.some((mount) => mount.pool === pool) ?? true);
  if (existing && (existing.place.path !== path || existing.isShared || isDuplicate))
    throw alreadyExistsError(poolKind, pool);
  await deps.calls(name).call('createDiskPool', { pool, disks }, signal);
  await refreshHosts(deps, [name], signal);
  try {
    if (existing === undefined) {
      const request = poolKind.createSchema.parse({ metadata: { name: pool }, spec: { path, nodes: [name] } });
      await deps.pools.pools.create(request, toStep(mutation));
    } else if (!hasHost) await editNodes(deps, { pool, edit: (nodes) => [...nodes, name] }, mutation);
  } catch (cause) {
    const { code, message } = toAppError(cause);
    throw new AppError(code, {
      message: `the file system is mounted on ${name}, but its storage pool was not registered: ${message}`,
      hint: existing
        ? advice`Fix the cause, and add the host to storage pool ${pool} with ${step('edit-pool')}.`
        : advice`Fix the cause, and run ${step('create-pool', null, `${pool} --path ${path} --node ${name}`)}.`,
      cause,
    });
  }
  return { name, pool, path };
};

/** Starts the copy of a mirror to a new disk. Throws `NOT_FOUND`, and the errors of the host. */
export const replaceDisk = async (deps: Deps, input: ReplaceDiskInput, { audit, signal }: AuditedMutationContext) => {
  const { name, ...request } = input;
  const { pool, disk } = request;
  audit.change({ target: name, after: request });
  findHost(await deps.listHosts(signal), name);
  await deps.calls(name).call('replaceMirrorDisk', request, signal);
  deps.events.record({
    type: pool === null ? 'host.disk-replaced' : 'pool.disk-replaced',
    subject: pool ?? name,
    detail: `The ${pool === null ? 'system mirror' : 'mirror'} on ${name} is being copied to disk ${disk.id}`,
  });
  await refreshHosts(deps, [name], signal);
  return { name, pool, disk: disk.id };
};

/** Wipes disks that have old storage, so that a pool can use them. Throws `NOT_FOUND`, `STORAGE_AT_RISK` and the host's errors. */
export const wipeDisks = async (deps: WipeDeps, input: WipeDisksInput, { audit, signal }: AuditedMutationContext) => {
  const { name, ...request } = input;
  audit.change({ target: name, before: request, after: null });
  findHost(await deps.listHosts(signal), name);
  await deps.storageGuards.requireUnneededDisks(input, signal);
  await deps.calls(name).call('wipeDisks', request, signal);
  return { name, disks: request.disks.map(({ id }) => id) };
};

/** Asks the host whether it would erase the file system. Returns null if the host has none, or else its registered pool. */
const planErase = async (deps: Deps, { name, ...request }: DeleteDiskPoolInput, signal: AbortSignal) => {
  const path = getMountPoint(request.pool);
  findHost(await deps.listHosts(signal), name);
  const { wasPresent } = await deps.calls(name).call('deleteDiskPool', { ...request, dryRun: true }, signal);
  if (!wasPresent) return null;
  const users = (await deps.pools.known(signal)).filter(
    ({ place, nodes }) => nodes.includes(name) && `${place.path}/`.startsWith(`${path}/`),
  );
  const other = users.find(({ place }) => place.name !== request.pool);
  if (other !== undefined)
    throw new AppError('IN_USE', { message: `storage pool ${other.place.name} is also stored in ${path}` });
  return { registered: users[0] };
};

const noFileSystemError = ({ name, pool }: DeleteDiskPoolInput): AppError =>
  new AppError('NOT_FOUND', { message: `host ${name} has no file system for storage pool ${pool}` });

/** Fails as `deleteDiskPool` would fail now, without a change. */
export const checkDiskPoolDeletion = async (deps: Deps, input: DeleteDiskPoolInput, signal: AbortSignal) => {
  const { name, pool } = input;
  const plan = await planErase(deps, input, signal);
  if (plan === null) throw noFileSystemError(input);
  if (plan.registered?.nodes.length === 1) await deps.pools.pools.checkDelete(pool, signal);
  else if (plan.registered) await deps.pools.pools.checkNodeRemoval(plan.registered, name, signal);
  return { name, pool, path: getMountPoint(pool) };
};

/**
 * Removes the host from the pool, or deletes the pool if the host is its last node. Then erases the file system.
 *
 * @throws AppError `NOT_FOUND`, `IN_USE`, and the errors of the host.
 */
export const deleteDiskPool = async (deps: Deps, input: DeleteDiskPoolInput, mutation: AuditedMutationContext) => {
  const { name, ...request } = input;
  const { pool } = request;
  const { audit, idempotency, signal } = mutation;
  const path = getMountPoint(pool);
  audit.change({ target: name, before: request, after: null });
  const plan = await planErase(deps, input, signal);
  if (plan === null && idempotency.isRetry) return { name, pool, path };
  if (plan === null) throw noFileSystemError(input);
  const { registered } = plan;
  // Both changes fail while the pool has VM disks, backups or the only copy of an image on this node.
  if (registered?.nodes.length === 1) await deps.pools.pools.delete({ name: pool, confirm: pool }, toStep(mutation));
  else if (registered)
    await editNodes(deps, { pool, edit: (nodes) => nodes.filter((node) => node !== name) }, mutation);
  await deps.calls(name).call('deleteDiskPool', { ...request, dryRun: false }, signal);
  await refreshHosts(deps, [name], signal);
  return { name, pool, path };
};
