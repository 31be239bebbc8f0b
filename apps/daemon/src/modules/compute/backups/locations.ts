/** Chooses where a backup is stored, and finds the nodes that can access a location. */
import { poolKind } from '@quorate/core/api/pools';
import type { VmBackupDestination } from '@quorate/core/api/vm-backups';
import { findMissingCapabilities } from '@quorate/core/compute/capabilities';
import { isInService } from '@quorate/core/compute/node';
import { getPoolCapabilities } from '@quorate/core/compute/pool-types';
import type { S3Destination } from '@quorate/core/compute/repository-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { getDefaultPool, requireAllowedPool } from '../admission/admission';
import { requireProject } from '../definitions/project';
import type { BackupLocation, PoolBackupLocation } from '../definitions/vm-backup';
import { formatNames, type KnownPool } from '../pools/deps';
import { notFoundError } from '../resources/writer';
import { isTrustedNode } from '../trusted-hosts/choose-host';
import type { BackupsDeps } from './deps';

/** Describes a backup location for messages. */
export const describeLocation = (location: BackupLocation): string =>
  location.kind === 'node' ? `storage pool ${location.pool.name} on node ${location.node}` : 'the object store';

/** Returns a pool by name. Throws `NOT_FOUND`. */
export const getPool = async ({ pools }: BackupsDeps, name: string, signal: AbortSignal): Promise<KnownPool> =>
  (await pools.known(signal)).find(({ place }) => place.name === name) ?? Promise.reject(notFoundError(poolKind, name));

/** Returns a lineage's folder in the configured object store, or null if `place` is not in that object store. */
const findBucket = async ({ policy }: BackupsDeps, place: string, signal: AbortSignal) => {
  const bucket = await policy.bucket(signal);
  if (bucket === null) return null;
  const found = [bucket.current, ...bucket.former].find((entry) => entry.place === place);
  return found === undefined ? null : { ...bucket, folder: found.folder };
};

/** Like `findBucket`, but throws `CONFLICT`. */
export const getBucket = async (deps: BackupsDeps, place: string, signal: AbortSignal) => {
  const bucket = await findBucket(deps, place, signal);
  if (bucket !== null) return bucket;
  throw new AppError('CONFLICT', {
    message: `the backup location ${place} is not the object store configured on this replica`,
    hint: 'Check the object store settings with "quorate backup policy show".',
  });
};

/** Returns the address and the key of a project's repository in the configured object store. Throws `CONFLICT`. */
export const getBucketDestination = async (
  deps: BackupsDeps,
  { place, project }: { readonly place: string; readonly project: string },
  signal: AbortSignal,
): Promise<S3Destination> => {
  const bucket = await getBucket(deps, place, signal);
  const settings = await bucket.readSettings();
  const { bytesPerSecond } = await deps.policy.rules(signal);
  return { kind: 's3', ...settings, prefix: `${bucket.folder}restic/${project}`, bytesPerSecond };
};

/** Returns the nodes that have a location's directory. Root on each of them can delete the directory's files. */
export const findNodesOfLocation = (pools: readonly KnownPool[], location: PoolBackupLocation): string[] => {
  const pool = pools.find(({ place }) => place.name === location.pool.name);
  return pool?.nodes.filter((node) => pool.isShared || node === location.node) ?? [];
};

/** Returns the nodes that have a location's directory, with the connected nodes first. */
export const listNodesOfPool = async (deps: BackupsDeps, location: PoolBackupLocation, signal: AbortSignal) => {
  const nodes = findNodesOfLocation(await deps.pools.known(signal), location);
  const connected = new Set(deps.links.connectedNodes());
  return nodes.sort((a, b) => Number(connected.has(b)) - Number(connected.has(a)));
};

/** Returns false if the location's node, pool or object store is no longer part of the cluster. */
export const locationExists = async (deps: BackupsDeps, place: BackupLocation, signal: AbortSignal) =>
  place.kind === 'node'
    ? (await listNodesOfPool(deps, place, signal)).length > 0
    : (await findBucket(deps, place.bucket, signal)) !== null;

/** Builds the error for a location that no node has. */
export const noAccessError = (location: BackupLocation): AppError =>
  new AppError('NODE_UNSCHEDULABLE', {
    message: `no node of this cluster has access to ${describeLocation(location)}`,
    hint: 'Run "quorate node list" and "quorate pool list" to see the nodes and their storage pools.',
  });

/**
 * Verifies that the cluster may write to a location.
 *
 * @throws AppError `CLONE_SUSPENDED`, or `CONFLICT` if another cluster writes to the same folder of the object store.
 */
export const claimLocation = async (deps: BackupsDeps, place: BackupLocation, signal: AbortSignal): Promise<void> => {
  const pass = deps.gate.pass(signal);
  if (place.kind === 'node') return;
  const bucket = await getBucket(deps, place.bucket, signal);
  const objects = await bucket.open();
  await bucket.claim(objects, pass).finally(objects.close);
};

type LocationRequest = {
  readonly project: string;
  readonly destination: VmBackupDestination;
  /** The node of the data that is backed up. The default location is on another node. */
  readonly sourceNode: string | null;
  /** The pools of that data. A shared pool among them is not preferred, because it fails together with the data. */
  readonly sourcePools?: readonly string[];
};

/**
 * Chooses the node with the oldest repository, because backups are incremental and deduplicated only within one
 * repository. Without a repository, the node with the most free space is chosen. If another trusted node has the pool,
 * only trusted nodes are candidates, because a node can delete the repositories that it stores. A drained trusted
 * node is used only if none is in service.
 *
 * @throws AppError `NODE_UNSCHEDULABLE` if all of those trusted nodes are down.
 */
const chooseDefaultNode = async (
  deps: BackupsDeps,
  { pool, sourceNode }: { readonly pool: KnownPool; readonly sourceNode: string | null },
  signal: AbortSignal,
): Promise<string | undefined> => {
  const nodes = await deps.nodes(signal);
  if (nodes.length < 2) return undefined;
  const others = nodes.filter(({ name }) => name !== sourceNode && pool.nodes.includes(name));
  const trusted = others.filter(isTrustedNode);
  const inService = (trusted.length > 0 ? trusted : others).filter(isInService);
  const ready = inService.length > 0 ? inService : trusted.filter(({ isAlive }) => isAlive);
  if (ready.length === 0 && trusted.length < others.length && trusted.length > 0)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the trusted nodes that can store the backup are down: ${formatNames(trusted.map(({ name }) => name))}`,
      hint: 'Start one of them, or run "quorate node trust" for another node. You can use --node to store the backup on a node that is not trusted, but root on that node can then delete it.',
    });
  const capable = ready.filter((node) => findMissingCapabilities(node, ['restic']) === null);
  const candidates = (capable.length > 0 ? capable : ready).map(({ name }) => name);
  const established = (await deps.repositories.all(signal))
    .sort((a, b) => Number(a.createRevision - b.createRevision))
    .flatMap(({ value: { place } }) => (place.kind === 'node' && place.pool.name === pool.place.name ? place.node : []))
    .find((node) => candidates.includes(node));
  if (established !== undefined) return established;
  const measured = await Promise.all(
    candidates.map(async (node) => ({
      node,
      freeBytes: (await deps.pools.getFreeBytes(pool.place, node, signal)) ?? 0,
    })),
  );
  return measured.sort((a, b) => b.freeBytes - a.freeBytes)[0]?.node;
};

/** Returns the first of the project's pools that has a directory for the backup that only trusted nodes can access. */
const findTrustedPool = async (deps: BackupsDeps, request: LocationRequest, signal: AbortSignal) => {
  const { project, sourceNode, sourcePools = [] } = request;
  const { spec } = await requireProject(deps.resources, project, signal);
  const pools = await deps.pools.known(signal);
  const trusted = new Set((await deps.nodes(signal)).filter(isTrustedNode).map(({ name }) => name));
  const isSuitable = ({ place, isShared, nodes }: KnownPool): boolean =>
    getPoolCapabilities(place).storesFiles &&
    nodes.some((node) => trusted.has(node) && (isShared || node !== sourceNode)) &&
    (!isShared || (!sourcePools.includes(place.name) && nodes.every((node) => trusted.has(node))));
  return [getDefaultPool(spec), ...spec.pools].find((name) =>
    pools.some((pool) => pool.place.name === name && isSuitable(pool)),
  );
};

const choosePoolLocation = async (
  deps: BackupsDeps,
  request: LocationRequest,
  signal: AbortSignal,
): Promise<BackupLocation> => {
  const { destination, sourceNode, project } = request;
  const isNamed = destination.node !== undefined || destination.pool !== undefined;
  const preferred = isNamed ? destination.pool : await findTrustedPool(deps, request, signal);
  const name = await requireAllowedPool(deps.resources, { project, pool: preferred }, signal);
  const pool = await getPool(deps, name, signal);
  if (!getPoolCapabilities(pool.place).storesFiles)
    throw new AppError('INVALID_INPUT', {
      message: `storage pool ${name} cannot store VM backups, because it is not a directory pool`,
      hint: 'Specify a directory pool, or use the object store.',
    });
  const node =
    destination.node ?? (pool.isShared ? pool.nodes[0] : await chooseDefaultNode(deps, { pool, sourceNode }, signal));
  if (node === undefined)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `no ready node other than ${sourceNode ?? "the VM's own node"} has storage pool ${name}`,
      hint: `Add a node or configure an object store. You can use --node ${sourceNode ?? 'NODE'} to store the backup on the VM's own node, but the backup is then lost if that node fails.`,
    });
  if (pool.nodes.includes(node)) return { kind: 'node', node, pool: pool.place };
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `node ${node} does not exist or does not have storage pool ${name}`,
    hint: `Run "quorate pool show ${name}" to see the nodes of the pool.`,
  });
};

/**
 * Chooses where a backup is stored. The default is the object store if one is configured, and otherwise another node.
 *
 * @throws AppError `INVALID_INPUT`, `NOT_FOUND`, `PROJECT_RESTRICTED`, `CONFLICT` or `NODE_UNSCHEDULABLE`.
 */
export const chooseLocation = async (
  deps: BackupsDeps,
  request: LocationRequest,
  signal: AbortSignal,
): Promise<BackupLocation> => {
  const { to, node, pool } = request.destination;
  const isNamed = node !== undefined || pool !== undefined;
  if (to === 'object-store' && isNamed)
    throw new AppError('INVALID_INPUT', {
      message: 'a VM backup can be stored either in the object store or on a node, but not both',
    });
  const bucket = isNamed || to === 'node' ? null : await deps.policy.bucket(signal);
  if (bucket !== null) return { kind: 'object-store', bucket: bucket.current.place };
  if (to !== 'object-store') return choosePoolLocation(deps, request, signal);
  throw new AppError('CONFLICT', {
    message: 'no object store is configured for this cluster',
    hint: 'Configure an object store with "quorate backup policy set".',
  });
};
