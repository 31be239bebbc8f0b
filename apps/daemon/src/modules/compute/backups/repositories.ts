/** Finds, creates and opens the restic repositories. There is one for each project, location and lineage. */
import { createHash, randomBytes } from 'node:crypto';
import { withRemoteRepository } from '@quorate/agent/client/remote-repository';
import { findMissingCapabilities } from '@quorate/core/compute/capabilities';
import { getPoolCapabilities } from '@quorate/core/compute/pool-types';
import {
  type RepositoryAccess,
  type RepositoryDestination,
  type ResticSnapshot,
  repositoryCalls,
} from '@quorate/core/compute/repository-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import type { RepositoryRecord } from '../definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { claimLocation, getBucket, getPool, listNodesOfPool, locationExists, noAccessError } from './locations';
import { decryptPassword, encryptPassword, PASSWORD_PREFIX } from './manifest';

export type RepositoryAddress = Pick<RepositoryRecord, 'lineage' | 'place' | 'project'>;

/** A repository that may not exist yet, and the way to reach it. `destination` can contain secrets. */
export type LocatedRepository = RepositoryAddress & {
  readonly id: string;
  readonly url: string;
  readonly destination: Exclude<RepositoryDestination, { readonly kind: 'node' }>;
  /** The nodes that can access the repository without another node. */
  readonly directNodes: readonly string[];
  /** The node that runs the calls on the repository. */
  readonly node: string;
};
export type OpenRepository = LocatedRepository & { readonly access: RepositoryAccess };

/** Limits the memory that a compromised node can make a replica use. */
const MAX_LISTED_FILES = 200_000;

/** Returns the key for a project's side files. Throws a retryable `CLUSTER_KEY_MISSING`. */
export const getProjectKey = ({ clusterKey }: BackupsDeps, { project }: Pick<RepositoryAddress, 'project'>) => {
  const key = clusterKey();
  if (key !== null) return { key, project };
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'this replica does not have the cluster key yet',
    data: { isFinal: false },
  });
};

const resolveAddress = async (
  deps: BackupsDeps,
  { place, project, lineage }: RepositoryAddress,
  signal: AbortSignal,
) => {
  if (place.kind === 'object-store') {
    const bucket = await getBucket(deps, place.bucket, signal);
    const settings = await bucket.readSettings();
    const { bytesPerSecond } = await deps.policy.rules(signal);
    const prefix = `${bucket.folder}restic/${project}`;
    return {
      identity: place.bucket,
      url: `s3:${settings.endpoint.replace(/\/$/, '')}/${settings.bucket}/${prefix}`,
      destination: { kind: 's3', ...settings, prefix, bytesPerSecond } as const,
      directNodes: (await deps.nodes(signal)).map(({ name }) => name),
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
  /** A node that receives the password anyway. It runs the calls if it has direct access. */
  readonly preferredNode?: string | undefined;
};

/** Resolves an address with the current pools and object store. Throws `CONFLICT` or `NODE_UNSCHEDULABLE`. */
export const locateRepository = async (
  deps: BackupsDeps,
  { project, lineage, place, preferredNode }: RepositoryAddress & NodePreference,
  signal: AbortSignal,
): Promise<LocatedRepository> => {
  const address = { project, lineage, place };
  const { identity, ...resolved } = await resolveAddress(deps, address, signal);
  const direct = (await deps.nodes(signal)).filter(({ name }) => resolved.directNodes.includes(name));
  const connected = direct.filter(({ name }) => deps.links.connectedNodes().includes(name));
  const capable = connected.filter((node) => findMissingCapabilities(node, ['restic']) === null);
  const chosen = direct.find(({ name }) => name === preferredNode) ?? capable[0] ?? connected[0] ?? direct[0];
  if (chosen === undefined) throw noAccessError(place);
  const id = createHash('sha256')
    .update(JSON.stringify([project, lineage, identity]))
    .digest('hex')
    .slice(0, 12);
  return { ...address, ...resolved, id, node: chosen.name };
};

/** Returns the record of a repository. Throws `NOT_FOUND`. */
export const getRepository = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<RepositoryRecord> => {
  const found = await deps.repositories.get(id, signal);
  if (found !== null) return found.value;
  throw new AppError('NOT_FOUND', {
    message: `backup repository ${id} does not exist`,
    hint: 'Run "quorate vm backup repository list" to list the repositories.',
  });
};

/** Changes fields of a repository's record, if the record exists. */
export const updateRepository = async (
  deps: BackupsDeps,
  { id, change }: { readonly id: string; readonly change: (current: RepositoryRecord) => Partial<RepositoryRecord> },
  signal: AbortSignal,
): Promise<void> => {
  const { repositories } = deps;
  for (;;) {
    const found = await repositories.get(id, signal);
    if (found === null) return;
    const then = [repositories.put(id, { ...found.value, ...change(found.value) })];
    if ((await commit(deps, { compares: [repositories.unchanged(id, found.modRevision)], then }, { signal })).ok)
      return;
  }
};

/** Returns false for a repository of another lineage, or at a location that is no longer part of the cluster. */
export const isWritable = async (deps: BackupsDeps, { lineage, place }: RepositoryAddress, signal: AbortSignal) =>
  lineage === (await deps.suspension.lineage(signal)).lineage && locationExists(deps, place, signal);

const unknownKeyError = (url: string): AppError =>
  new AppError('DECRYPTION_FAILED', {
    message: `the password of the backup repository ${url} was not encrypted with a key of this cluster`,
    hint: 'Add the missing cluster key from a recovery kit to the file ca/cluster.key on the replicas.',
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
  { id, preferredNode }: { readonly id: string } & NodePreference,
  signal: AbortSignal,
): Promise<OpenRepository> => {
  const record = await getRepository(deps, id, signal);
  const located = await locateRepository(deps, { ...record, preferredNode }, signal);
  return { ...located, id, access: { destination: located.destination, password: getPassword(deps, record) } };
};

const readPages = async <T>(read: (after?: string) => Promise<{ items: readonly T[]; next: string | null }>) => {
  const all: T[] = [];
  for (let after: string | undefined; all.length <= MAX_LISTED_FILES; ) {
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
 * repository gets the password of the project's oldest repository, or a new password.
 */
const recordRepository = async (
  deps: BackupsDeps,
  { id, project, lineage, place, url, password }: LocatedRepository & { readonly password?: string },
  signal: AbortSignal,
): Promise<RepositoryRecord> => {
  const { repositories } = deps;
  const key = getProjectKey(deps, { project });
  for (;;) {
    const { records, noneAdded } = await repositories.listForInsert(signal);
    const found = await repositories.get(id, signal);
    if (found !== null) return found.value;
    const [projectPassword] = records
      .sort((a, b) => Number(a.createRevision - b.createRevision))
      .flatMap(({ value }) => (value.project === project ? (decryptPassword(value.password, key) ?? []) : []));
    const record: RepositoryRecord = {
      v: 1,
      id,
      project,
      lineage,
      place,
      url,
      password: encryptPassword(password ?? projectPassword ?? randomBytes(32).toString('hex'), key),
      createdAt: new Date(deps.clock.now()).toISOString(),
      sizeBytes: 0,
      prunedAt: null,
      lastCheck: null,
    };
    // Two repositories that are created concurrently must not both choose a new password.
    await commit(deps, { compares: [noneAdded], then: [repositories.put(id, record)] }, { signal });
  }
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
  const access = { destination, password: getPassword(deps, record) };
  // A new, empty repository must not hide that the listed backups are gone, or that a file system is not mounted.
  const create = !(await deps.index.listInRepository(id, signal)).some(({ phase }) => phase === 'kept');
  const { wasCreated } = await deps.links.call(
    { node, call: repositoryCalls.init },
    { repository: access, create },
    { signal },
  );
  deps.failpoint('vm-backup.repository-created');
  const projectKey = getProjectKey(deps, located);
  const password = encryptPassword(access.password, projectKey);
  // Each cluster key has its own file, so that a recovery kit from before a rotation still opens the repository.
  const name = PASSWORD_PREFIX + projectKey.key.keyId;
  await deps.links.call(
    { node, call: repositoryCalls.writeSideFile },
    { destination, name, text: password },
    { signal },
  );
  const change = () => ({ password, url, ...(wasCreated && { sizeBytes: 0, lastCheck: null }) });
  await updateRepository(deps, { id, change }, signal);
  return { ...located, access };
};

type NodeAccess = {
  readonly repository: OpenRepository;
  readonly node: string;
  /** What `node` may do if the repository is on another node. */
  readonly permission: 'read' | 'append';
  readonly run: Pick<JobRun, 'log' | 'signal'>;
};

/** Runs `use` with the access for a call to `node`. If necessary, that node is connected to the repository's node. */
export const withNodeAccess = async <T>(
  deps: BackupsDeps,
  { repository, node, permission, run }: NodeAccess,
  use: (access: RepositoryAccess) => Promise<T>,
): Promise<T> => {
  const { access, destination } = repository;
  if (destination.kind !== 'pool' || repository.directNodes.includes(node)) return use(access);
  const route = { client: node, server: repository.node, destination, permission, signal: run.signal, log: run.log };
  return withRemoteRepository(deps.links, route, (remote) => use({ ...access, destination: remote }));
};
