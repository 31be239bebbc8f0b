/** Chooses where a backup is stored, and finds the nodes that can access a location. */

import { poolKind } from '@quorate/core/api/pools';
import type { VmBackupDestination } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { isInService } from '@quorate/core/nodes/node';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { findMissingCapabilities } from '@quorate/core/placement/capabilities';
import { advice, step } from '@quorate/core/steps/advice';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { S3Destination } from '@quorate/core/vm-backups/repository-calls';
import { getDefaultPool, requireAllowedPool } from '../resources/admission/admission';
import { notFoundError } from '../resources/api/writer';
import { requireProject } from '../resources/definitions/project';
import type { VmRecord } from '../resources/definitions/vm';
import type { BackupLocation, PoolBackupLocation } from '../resources/definitions/vm-backup';
import { findExposedNodes } from '../storage/pools/backup-exposure';
import { formatNames, type KnownPool } from '../storage/pools/deps';
import type { BackupsDeps } from './deps';

/** Describes a backup location for messages. */
export const describeLocation = (location: BackupLocation): string =>
  location.kind === 'node' ? `storage pool ${location.pool.name} on host ${location.node}` : 'the object store';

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
    message: `the backup location ${place} is not the object store configured on this host`,
    hint: advice`Check the object store settings with ${step('show-cluster-backup-policy')}.`,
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
const findNodesOfLocation = (pools: readonly KnownPool[], location: PoolBackupLocation): string[] => {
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
    message: `no host of this cluster has access to ${describeLocation(location)}`,
    hint: advice`Run ${step('list-nodes')} and ${step('list-pools')} to see the hosts and their storage pools.`,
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
  /** The node of the data that is backed up. The default location is on another node if possible. */
  readonly sourceNode: string | null;
  /** The pools of that data. A shared pool among them is not preferred, because it fails together with the data. */
  readonly sourcePools?: readonly string[];
};

const untrustedError = ({ place, isShared }: KnownPool, untrusted: readonly string[]): AppError => {
  const trust = untrusted.length === 1 ? step('trust-host', untrusted[0]) : step('trust-host', null, 'NAME');
  const restrict = advice`restrict the pool to trusted hosts with ${step('edit-pool', place.name, '--node NAME')}, or `;
  return new AppError('BACKUP_LOCATION_UNTRUSTED', {
    message: `storage pool ${place.name} cannot store the backup, because root could delete it on these hosts, which are not trusted: ${formatNames(untrusted)}`,
    hint: advice`If a host may read and delete all backups, an administrator can run ${trust}. Otherwise, ${isShared ? restrict : ''}use the object store or a pool on a trusted host.`,
    data: { pool: place.name, nodes: [...untrusted] },
  });
};

/**
 * Chooses a trusted node of a pool that is not shared. The source node is chosen only if it is the only trusted node.
 * The node with the oldest repository comes first, because backups are incremental and deduplicated only within one
 * repository. Without a repository, the node with the most free space is chosen. A drained node is used only if none
 * is in service.
 *
 * @returns Undefined if the pool has no nodes.
 * @throws AppError `BACKUP_LOCATION_UNTRUSTED` if no node is trusted, or `NODE_UNSCHEDULABLE` during an outage.
 */
const chooseDefaultNode = async (
  deps: BackupsDeps,
  { pool, sourceNode }: { readonly pool: KnownPool; readonly sourceNode: string | null },
  signal: AbortSignal,
): Promise<string | undefined> => {
  if (pool.nodes.length === 0) return undefined;
  const trusted = (await deps.nodes(signal)).filter((node) => pool.nodes.includes(node.name) && isTrustedNode(node));
  if (trusted.length === 0) throw untrustedError(pool, pool.nodes);
  const others = trusted.filter(({ name }) => name !== sourceNode);
  if (others.length === 0) return trusted[0]?.name;
  const inService = others.filter(isInService);
  const ready = inService.length > 0 ? inService : others.filter(({ isAlive }) => isAlive);
  if (ready.length === 0)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `the trusted hosts that can store the backup are down: ${formatNames(others.map(({ name }) => name))}`,
      hint: advice`Start one of them, run ${step('trust-host')} for another host, or configure an object store.`,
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

/**
 * Returns the first of the project's pools that has a directory that only trusted nodes can access. A directory that
 * fails together with the source data is the last choice.
 */
const findTrustedPool = async (deps: BackupsDeps, request: LocationRequest, signal: AbortSignal) => {
  const { project, sourceNode, sourcePools = [] } = request;
  const { spec } = await requireProject(deps.resources, project, signal);
  const pools = await deps.pools.known(signal);
  const trusted = new Set((await deps.nodes(signal)).filter(isTrustedNode).map(({ name }) => name));
  const isTrusted = (node: string): boolean => trusted.has(node);
  const candidates = [getDefaultPool(spec), ...spec.pools]
    .flatMap((name) => pools.filter(({ place }) => place.name === name && getPoolCapabilities(place).storesFiles))
    .filter(({ isShared, nodes }) => nodes.some(isTrusted) && (!isShared || nodes.every(isTrusted)));
  const isIndependent = ({ place, isShared, nodes }: KnownPool): boolean =>
    isShared ? !sourcePools.includes(place.name) : nodes.some((node) => isTrusted(node) && node !== sourceNode);
  return (candidates.find(isIndependent) ?? candidates[0])?.place.name;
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
  if (node === undefined || !pool.nodes.includes(node))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `${node === undefined ? 'no host has' : `host ${node} does not exist or does not have`} storage pool ${name}`,
      hint: advice`Run ${step('show-pool', name)} to see the hosts of the pool.`,
    });
  const [pools, nodes] = await Promise.all([deps.pools.known(signal), deps.nodes(signal)]);
  const untrusted = findExposedNodes({ pools, nodes }, { name, node });
  if (untrusted.length > 0) throw untrustedError(pool, untrusted);
  return { kind: 'node', node, pool: pool.place };
};

/**
 * Chooses where a backup is stored. The default is the object store if one is configured, and otherwise a trusted node.
 * Every backup and every copy gets its location here, so none is stored in a directory of a node that is not trusted.
 *
 * @throws AppError `BACKUP_LOCATION_UNTRUSTED`, `INVALID_INPUT`, `NOT_FOUND`, `PROJECT_RESTRICTED`, `CONFLICT` or
 *   `NODE_UNSCHEDULABLE`.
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
      message: 'a VM backup can be stored either in the object store or on a host, but not both',
    });
  const bucket = isNamed || to === 'node' ? null : await deps.policy.bucket(signal);
  if (bucket !== null) return { kind: 'object-store', bucket: bucket.current.place };
  if (to !== 'object-store') return choosePoolLocation(deps, request, signal);
  throw new AppError('CONFLICT', {
    message: 'no object store is configured for this cluster',
    hint: advice`Configure an object store with ${step('edit-cluster-backup-policy')}.`,
  });
};

/** Chooses where a backup of a VM is stored. Throws the errors of `chooseLocation`. */
export const chooseVmLocation = (
  deps: BackupsDeps,
  { vm: { node, spec }, destination }: { readonly vm: VmRecord; readonly destination: VmBackupDestination },
  signal: AbortSignal,
): Promise<BackupLocation> => {
  const sourcePools = spec.disks.map(({ volume }) => volume.pool.name);
  return chooseLocation(deps, { destination, sourceNode: node, sourcePools, project: spec.project }, signal);
};
