/** Mounts an NFS export on all nodes as a shared pool. The pool's record names the export, for nodes that join later. */
import type { MountNfsInput, NfsOutput } from '@quorate/core/api/host-disks';
import { poolKind } from '@quorate/core/api/pools';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { getMountPoint } from '@quorate/core/hosts/disks';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { alreadyExistsError, notFoundError } from '../../resources/api/writer';
import type { KnownPool } from '../pools/deps';
import { withNodeName } from '../pools/probe';
import { type DisksDeps, editNodes, findPool, refreshHosts, toStep } from './deps';

type Skipped = NfsOutput['skipped'];
type NfsPool = KnownPool & { readonly nfsSource: string };

const OFFLINE = 'the host is offline';

const listNodes = async ({ listHosts }: DisksDeps, signal: AbortSignal) =>
  (await listHosts(signal)).flatMap(({ name, node }) => (node === null ? [] : [{ name, isAlive: node.isAlive }]));

export const listNfsPools = async ({ pools }: DisksDeps, signal: AbortSignal): Promise<NfsPool[]> =>
  (await pools.known(signal)).filter((pool): pool is NfsPool => pool.nfsSource !== undefined);

/**
 * Creates the pool, or mounts the export of an existing one wherever it is missing. If a reachable node cannot mount
 * the export of a new pool, or the pool fails its test, the new mounts are removed again.
 *
 * @throws AppError `CONFLICT`, `NODE_UNREACHABLE`, and the errors of the hosts and of the pool's test.
 */
export const mountNfs = async (deps: DisksDeps, input: MountNfsInput, mutation: AuditedMutationContext) => {
  const { pool: name, source } = input;
  mutation.audit.change({ target: name, after: { source } });
  const nodes = await listNodes(deps, mutation.signal);
  const online = nodes.flatMap(({ name: node, isAlive }) => (isAlive ? [node] : []));
  const existing = await findPool(deps, name, mutation.signal);
  if (existing !== undefined && existing.nfsSource !== source) throw alreadyExistsError(poolKind, name);
  const skipped = existing
    ? await extendPool(deps, { pool: { ...existing, nfsSource: source }, nodes: online }, mutation)
    : await createPool(deps, { ...input, nodes: online }, mutation);
  const offline = nodes.flatMap(({ name: node, isAlive }) => (isAlive ? [] : [{ node, reason: OFFLINE }]));
  return { pool: name, path: getMountPoint(name), skipped: [...skipped, ...offline] };
};

const createPool = async (
  deps: DisksDeps,
  { nodes, ...input }: MountNfsInput & { readonly nodes: readonly string[] },
  mutation: AuditedMutationContext,
): Promise<Skipped> => {
  const { pool, source } = input;
  const { signal } = mutation;
  const skipped: Skipped = [];
  const mounted: string[] = [];
  const newMounts: string[] = [];
  const mount = async (node: string): Promise<void> => {
    try {
      if ((await deps.calls(node).call('mountNfs', input, signal)).isNew) newMounts.push(node);
      mounted.push(node);
    } catch (error) {
      if (!isAppError(error, 'HOST_NOT_MANAGED')) throw error;
      skipped.push({ node, reason: error.message });
    }
  };
  try {
    const mounts = nodes.map((node) => withNodeName(node, mount(node)));
    await Promise.allSettled(mounts);
    await Promise.all(mounts);
    if (mounted.length === 0)
      throw new AppError('HOST_NOT_MANAGED', { message: 'no host is online and has the host service' });
    const spec = { path: getMountPoint(pool), nodes: mounted.toSorted(), shared: true };
    const request = poolKind.createSchema.parse({ metadata: { name: pool }, spec });
    await deps.pools.pools.create(request, toStep(mutation), { nfsSource: source });
    return skipped;
  } catch (error) {
    // The pool may exist despite the error, for example if a concurrent retry has created it.
    if ((await findPool(deps, pool, signal))?.nfsSource !== source)
      await Promise.allSettled(newMounts.map((node) => deps.calls(node).call('unmountNfs', { pool }, signal)));
    throw error;
  } finally {
    await refreshHosts(deps, mounted, signal);
  }
};

/** Mounts a pool's export on the nodes, and adds them to the pool. Returns the nodes for which that has failed. */
export const extendPool = async (
  deps: DisksDeps,
  { pool, nodes }: { readonly pool: NfsPool; readonly nodes: readonly string[] },
  mutation: AuditedMutationContext,
): Promise<Skipped> => {
  const { signal } = mutation;
  const { name } = pool.place;
  const skipped: Skipped = [];
  const skip = (node: string, error: unknown) => skipped.push({ node, reason: toAppError(error).message });
  const mounted: string[] = [];
  const mount = async (node: string): Promise<void> => {
    // This check comes first, because the mount alone gives the node access to the pool's backups.
    await deps.pools.requireNoNewExposure({ ...pool, nodes: [...pool.nodes, node] }, signal);
    await deps.calls(node).call('mountNfs', { pool: name, source: pool.nfsSource }, signal);
    mounted.push(node);
  };
  await Promise.all(nodes.map((node) => mount(node).catch((error: unknown) => skip(node, error))));
  const added = mounted.filter((node) => !pool.nodes.includes(node));
  if ((await findPool(deps, name, signal)) === undefined)
    await Promise.allSettled(mounted.map((node) => deps.calls(node).call('unmountNfs', { pool: name }, signal)));
  else if (added.length > 0)
    await editNodes(deps, { pool: name, edit: (current) => [...current, ...added] }, mutation).catch((error: unknown) =>
      added.map((node) => skip(node, error)),
    );
  await refreshHosts(deps, mounted, signal);
  return skipped;
};

/** Finds the managed nodes that lack a pool's mount or are not in the pool, except those that may not have its backups. */
export const findMissingMounts = async (
  deps: DisksDeps,
  signal: AbortSignal,
): Promise<PublishedFacts['HOST_NFS_NOT_MOUNTED']> => {
  const pools = await listNfsPools(deps, signal);
  if (pools.length === 0) return [];
  const [nodes, records] = await Promise.all([listNodes(deps, signal), deps.readRecords(signal)]);
  const missing = [];
  for (const pool of pools)
    for (const { name: host, isAlive } of nodes) {
      const { report, problem } = records.get(host) ?? {};
      if (!isAlive || !report || problem) continue;
      const mount = report.disks.mounts.find((candidate) => candidate.pool === pool.place.name);
      if (mount?.state === 'mounted' && pool.nodes.includes(host)) continue;
      const isAllowed = await deps.pools.requireNoNewExposure({ ...pool, nodes: [...pool.nodes, host] }, signal).then(
        () => true,
        (error: unknown) => (isAppError(error, 'BACKUP_LOCATION_UNTRUSTED') ? false : Promise.reject(error)),
      );
      if (isAllowed) missing.push({ host, pool: pool.place.name, source: pool.nfsSource });
    }
  return missing;
};

/**
 * Deletes the pool, and unmounts its export. The files stay on the server. Without a pool, removes leftover mounts.
 *
 * @throws AppError `NOT_FOUND`, or `IN_USE` while the pool has VM disks, backups or the only copy of an image.
 */
export const unmountNfs = async (deps: DisksDeps, pool: string, mutation: AuditedMutationContext) => {
  const { audit, idempotency, signal } = mutation;
  const path = getMountPoint(pool);
  const [pools, records] = await Promise.all([deps.pools.known(signal), deps.readRecords(signal)]);
  const source = pools.find(({ place }) => place.name === pool)?.nfsSource;
  audit.change({ target: pool, before: { source }, after: null });
  const hasMount = (host: string) =>
    records.get(host)?.report?.disks.mounts.some((mount) => mount.pool === pool && mount.kind === 'nfs') === true;
  const hosts = (await deps.listHosts(signal)).filter(({ name, node }) => hasMount(name) || (source && node));
  if (hosts.length === 0 && source === undefined && !idempotency.isRetry) throw notFoundError(poolKind, pool);
  const other = pools.find(
    ({ place, nodes, nfsSource }) =>
      nfsSource === undefined && `${place.path}/`.startsWith(`${path}/`) && nodes.some(hasMount),
  );
  if (other !== undefined)
    throw new AppError('IN_USE', { message: `storage pool ${other.place.name} is stored in ${path}` });
  if (source !== undefined) await deps.pools.pools.delete({ name: pool, confirm: pool }, toStep(mutation));
  const skipped: Skipped = [];
  const unmount = async ({ name: node, isOnline }: (typeof hosts)[number]): Promise<void> => {
    if (!isOnline) return void (hasMount(node) && skipped.push({ node, reason: OFFLINE }));
    try {
      await deps.calls(node).call('unmountNfs', { pool }, signal);
      await refreshHosts(deps, [node], signal);
    } catch (error) {
      if (hasMount(node) || !isAppError(error, 'HOST_NOT_MANAGED'))
        skipped.push({ node, reason: toAppError(error).message });
    }
  };
  await Promise.all(hosts.map(unmount));
  return { pool, path, skipped };
};
