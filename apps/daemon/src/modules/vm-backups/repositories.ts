/** Finds, creates and opens the restic repositories. There is one for each project, location and lineage. */

import { createHash, randomBytes } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { advice, step } from '@quorate/core/steps/advice';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import {
  type RepositoryDestination,
  type ResticSnapshot,
  repositoryCalls,
  type S3Destination,
} from '@quorate/core/vm-backups/repository-calls';
import type { RepositoryRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import {
  claimLocation,
  getBucketDestination,
  getPool,
  listNodesOfPool,
  locationExists,
  noAccessError,
} from './locations';
import { decryptPassword, encryptPassword, getPasswordFileName, PASSWORD_PREFIX } from './manifest';
import { chooseTrustedHost } from './trusted-hosts/choose-host';

export type RepositoryAddress = Pick<RepositoryRecord, 'lineage' | 'place' | 'project'>;

/** A repository that may not exist yet, and the way to reach it. `destination` can contain secrets. */
export type LocatedRepository = RepositoryAddress & {
  readonly id: string;
  readonly url: string;
  /** With `storageNode`, `node` lacks the pool, and `repository-links.ts` routes its calls. */
  readonly destination: Exclude<RepositoryDestination, { readonly kind: 'node' }> & { readonly storageNode?: string };
  /** The nodes that can access the repository without another host: those of its pool, or the trusted nodes. */
  readonly directNodes: readonly string[];
  /** The trusted host that runs the calls on the repository. It is a node or `THIS_REPLICA`. */
  readonly node: string;
};
/** The access for a trusted host. The node of a backup gets its access from `node-access.ts`. */
export type TrustedAccess = Pick<LocatedRepository, 'destination'> & {
  readonly password: string;
  readonly repositoryId: string;
};
export type OpenRepository = LocatedRepository & { readonly access: TrustedAccess };

/** Limits the memory that a compromised node can make a replica use. */
const MAX_LISTED_FILES = 200_000;

/** Returns the key for a project's side files. Throws a retryable `CLUSTER_KEY_MISSING`. */
export const getProjectKey = ({ clusterKey }: BackupsDeps, { project }: Pick<RepositoryAddress, 'project'>) => {
  const key = clusterKey();
  if (key !== null) return { key, project };
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'this host does not have the cluster key yet',
    data: { isFinal: false },
  });
};

type BucketOverride = {
  /** Replaces the configured object store. See `retained-bucket.ts`. */
  readonly bucket?: S3Destination | undefined;
};

const resolveAddress = async (
  deps: BackupsDeps,
  { place, project, lineage, bucket }: RepositoryAddress & BucketOverride,
  signal: AbortSignal,
) => {
  if (place.kind === 'object-store') {
    const destination = bucket ?? (await getBucketDestination(deps, { place: place.bucket, project }, signal));
    return {
      identity: place.bucket,
      url: `s3:${destination.endpoint.replace(/\/$/, '')}/${destination.bucket}/${destination.prefix}`,
      destination,
      directNodes: (await deps.nodes(signal)).filter(isTrustedNode).map(({ name }) => name),
    };
  }
  const directNodes = await listNodesOfPool(deps, place, signal);
  if (directNodes.length === 0) throw noAccessError(place);
  const { place: pool, isShared } = await getPool(deps, place.pool.name, signal);
  const name = [project, deps.ca().clusterId, lineage].filter((part) => part !== '').join('.');
  return {
    identity: isShared ? pool.name : `${pool.name}@${place.node}`,
    url: `${getPoolCapabilities(pool).storesFiles && pool.path !== null ? `${pool.path}/` : ''}restic/${name}`,
    destination: { kind: 'pool', pool, name } as const,
    directNodes,
  };
};

type NodePreference = {
  /** A node that receives the password anyway. It runs the calls if it is trusted and has direct access. */
  readonly preferredNode?: string | undefined;
};

/** Resolves an address with the current pools and object store. Throws `CONFLICT` or `NODE_UNSCHEDULABLE`. */
export const locateRepository = async (
  deps: BackupsDeps,
  { project, lineage, place, preferredNode, bucket }: RepositoryAddress & NodePreference & BucketOverride,
  signal: AbortSignal,
): Promise<LocatedRepository> => {
  const address = { project, lineage, place };
  const { identity, ...resolved } = await resolveAddress(deps, { ...address, bucket }, signal);
  const { directNodes } = resolved;
  const connected = deps.links.connectedNodes();
  const node = chooseTrustedHost(await deps.nodes(signal), {
    connected,
    direct: directNodes,
    preferred: preferredNode,
  });
  const storageNode = place.kind === 'node' && !directNodes.includes(node) ? directNodes[0] : undefined;
  const destination = { ...resolved.destination, ...(storageNode !== undefined && { storageNode }) };
  const id = createHash('sha256')
    .update(JSON.stringify([project, lineage, identity]))
    .digest('hex')
    .slice(0, 12);
  return { ...address, ...resolved, destination, id, node };
};

/** Returns the record of a repository. Throws `NOT_FOUND`. */
export const getRepository = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<RepositoryRecord> => {
  const found = await deps.repositories.get(id, signal);
  if (found !== null) return found.value;
  throw new AppError('NOT_FOUND', {
    message: `backup repository ${id} does not exist`,
    hint: advice`Run ${step('list-backup-repositories')} to list the repositories.`,
  });
};

/** Changes fields of a repository's record, if the record exists. */
export const updateRepository = async (
  deps: BackupsDeps,
  { id, change }: { readonly id: string; readonly change: (current: RepositoryRecord) => Partial<RepositoryRecord> },
  signal: AbortSignal,
): Promise<void> => {
  const { repositories } = deps;
  await repositories.modify(id, (found) => found && { value: { ...found, ...change(found) } }, { signal });
};

/** Returns false for a repository of another lineage, or at a location that is no longer part of the cluster. */
export const isWritable = async (deps: BackupsDeps, { lineage, place }: RepositoryAddress, signal: AbortSignal) =>
  lineage === (await deps.suspension.lineage(signal)).lineage && locationExists(deps, place, signal);

const unknownKeyError = (url: string): AppError =>
  new AppError('DECRYPTION_FAILED', {
    message: `the password of the backup repository ${url} was not encrypted with a key of this cluster`,
    hint: 'Add the missing cluster key from a recovery kit to the file ca/cluster.key on the control plane hosts.',
  });

/** Returns a repository's password. Throws `DECRYPTION_FAILED` or `CLUSTER_KEY_MISSING`. */
export const getPassword = (deps: BackupsDeps, record: RepositoryRecord): string => {
  const password = decryptPassword(record.password, getProjectKey(deps, record));
  if (password === null) throw unknownKeyError(record.url);
  return password;
};

/** Opens a repository that has a record. Throws the errors of `getRepository`, `locateRepository` and `getPassword`. */
export const openRepository = async (
  deps: BackupsDeps,
  { id, preferredNode, bucket }: { readonly id: string } & NodePreference & BucketOverride,
  signal: AbortSignal,
): Promise<OpenRepository> => {
  const record = await getRepository(deps, id, signal);
  const located = await locateRepository(deps, { ...record, preferredNode, bucket }, signal);
  const access = { destination: located.destination, password: getPassword(deps, record), repositoryId: id };
  return { ...located, id, access };
};

const readPages = async <T>(read: (after?: string) => Promise<{ items: readonly T[]; next: string | null }>) => {
  const all: T[] = [];
  for (let after: string | undefined; all.length <= MAX_LISTED_FILES;) {
    const { items, next } = await read(after);
    all.push(...items);
    if (next === null) return all;
    after = next;
  }
  throw new AppError('REPOSITORY_CORRUPT', {
    message: `the backup repository has more than ${MAX_LISTED_FILES} snapshots or manifests`,
  });
};

/** Reads the side files whose names start with `prefix`, and returns the results of `decode`. */
export const readSideFiles = <T>(
  { links }: BackupsDeps,
  { node, destination }: LocatedRepository,
  options: {
    readonly prefix: string;
    readonly decode: (file: { name: string; text: string }) => T;
    readonly signal: AbortSignal;
  },
): Promise<T[]> =>
  readPages(async (after) => {
    const { prefix, decode, signal } = options;
    const page = await links.call(
      { node, call: repositoryCalls.readSideFiles },
      { destination, prefix, after },
      { signal },
    );
    return { items: page.files.map(decode), next: page.next };
  });

/** Lists all restic snapshots of a repository. */
export const listSnapshots = (
  { links }: BackupsDeps,
  { node, access }: OpenRepository,
  signal: AbortSignal,
): Promise<ResticSnapshot[]> =>
  readPages(async (after) => {
    const page = await links.call({ node, call: repositoryCalls.snapshots }, { repository: access, after }, { signal });
    return { items: page.snapshots, next: page.next };
  });

/**
 * Creates a repository's record. If another job was faster, that job's record is returned. Without `password`, the
 * repository gets a new password, because a node that learns it must not be able to open another repository.
 */
const recordRepository = async (
  deps: BackupsDeps,
  { id, project, lineage, place, url, password }: LocatedRepository & { readonly password?: string },
  signal: AbortSignal,
): Promise<RepositoryRecord> => {
  const { repositories } = deps;
  const key = getProjectKey(deps, { project });
  const record: RepositoryRecord = {
    v: 1,
    id,
    project,
    lineage,
    place,
    url,
    password: encryptPassword(password ?? randomBytes(32).toString('hex'), key),
    keySalt: randomBytes(32).toString('hex'),
    createdAt: new Date(deps.clock.now()).toISOString(),
    sizeBytes: 0,
    prunedAt: null,
    lastCheck: null,
  };
  const { before } = await repositories.modify(id, (found) => (found === null ? { value: record } : null), { signal });
  return before ?? record;
};

/**
 * Returns a repository's record, and recreates a lost record from the password that is stored with the repository.
 *
 * @returns Null if there is neither a record nor a repository.
 * @throws AppError `DECRYPTION_FAILED` if no cluster key decrypts the stored password.
 */
export const discoverRepository = async (deps: BackupsDeps, located: LocatedRepository, signal: AbortSignal) => {
  const found = await deps.repositories.get(located.id, signal);
  if (found !== null) return found.value;
  const key = getProjectKey(deps, located);
  const passwords = await readSideFiles(deps, located, {
    prefix: PASSWORD_PREFIX,
    decode: ({ text }) => decryptPassword(text, key),
    signal,
  });
  if (passwords.length === 0) return null;
  const password = passwords.find((candidate) => candidate !== null);
  if (password === undefined) throw unknownKeyError(located.url);
  return recordRepository(deps, { ...located, password }, signal);
};

/**
 * Opens the current lineage's repository for writing, and creates it on first use. Afterward, the password is stored in
 * the record and next to the repository, encrypted with the current cluster key.
 *
 * @throws AppError The errors of `claimLocation`, `locateRepository` and the node call `repository.init`.
 */
export const prepareRepository = async (
  deps: BackupsDeps,
  request: Omit<RepositoryAddress, 'lineage'> & NodePreference,
  signal: AbortSignal,
): Promise<OpenRepository> => {
  await claimLocation(deps, request.place, signal);
  const { lineage } = await deps.suspension.lineage(signal);
  const located = await locateRepository(deps, { ...request, lineage }, signal);
  const { id, node, destination, url } = located;
  const record = (await discoverRepository(deps, located, signal)) ?? (await recordRepository(deps, located, signal));
  const initial = { destination, password: getPassword(deps, record), repositoryId: id };
  // A new, empty repository must not hide that the listed backups are gone, or that a file system is not mounted.
  const create = !(await deps.index.listInRepository(id, signal)).some(({ phase }) => phase === 'kept');
  const { wasCreated } = await deps.links.call(
    { node, call: repositoryCalls.init },
    { repository: initial, create, keySalt: record.keySalt },
    { signal },
  );
  deps.failpoint('vm-backup.repository-created');
  // The call may have found that the password has changed.
  const access = { ...initial, password: getPassword(deps, await getRepository(deps, id, signal)) };
  await storePasswordFile(deps, { ...located, access }, signal);
  const change = (current: RepositoryRecord) => ({
    password: encryptPassword(getPassword(deps, current), getProjectKey(deps, located)),
    url,
    ...(wasCreated && { sizeBytes: 0, lastCheck: null }),
  });
  await updateRepository(deps, { id, change }, signal);
  return { ...located, access };
};

/** Stores the password next to the repository, encrypted with the current cluster key. Returns the file's name. */
export const storePasswordFile = async (deps: BackupsDeps, repository: OpenRepository, signal: AbortSignal) => {
  const { node, destination, access } = repository;
  const key = getProjectKey(deps, repository);
  const name = getPasswordFileName(access.password, key);
  const decode = (file: { readonly text: string }) => decryptPassword(file.text, key);
  // A bucket with Object Lock would keep every rewritten version.
  if ((await readSideFiles(deps, repository, { prefix: name, decode, signal })).includes(access.password)) return name;
  const text = encryptPassword(access.password, key);
  await deps.links.call({ node, call: repositoryCalls.writeSideFile }, { destination, name, text }, { signal });
  return name;
};
