/**
 * Turns this host into a single-member cluster with the data of a snapshot. The new data is first restored and verified
 * in a staging directory, without changing the existing data. Writing `restoring.json` is the commit point: after it,
 * either this process or the next start completes the restore.
 */
import { mkdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { maxRevision, revisionBump } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';
import { readRevision } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { restoreStoredSnapshot, type SnapshotDecodeDeps } from '@quorate/etcd/stored-snapshot';
import {
  ignoreMissing,
  pathExists,
  readFileIfExists,
  removeFile,
  syncDirectory,
  writeFileAtomic,
} from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import { chooseSetAsideFolder, setAside, setAsideFolderName } from '@quorate/kit/set-aside';
import { listKeyIds, readClusterKey } from '@quorate/pki/cluster-key';
import * as z from 'zod';
import {
  cleanUpRestoredData,
  dropEncryptedData,
  type RestoredFacts,
  readRestoredFacts,
  startLineage,
} from './after-restore';
import { hasWriteAheadLog } from './boot-facts';
import { type Identity, IdentitySchema, readIdentity, writeIdentity } from './identity';
import { installStagedKeys, type KitKeys, listKeyFiles, requireNoOtherKeys, stageKeys, toKitError } from './kit-keys';
import { type KeyFiles, requireMatchingKeys } from './restored-keys';

/** The paths that a restore reads and writes. */
export type RestorePaths = KeyFiles & { readonly dataDir: string; readonly etcdDir: string; readonly pkiDir: string };

export type FreshRestoreDeps = {
  readonly paths: RestorePaths;
  readonly tools: { readonly etcd: string; readonly etcdutl: string };
  /** The `PATH` for child processes. */
  readonly path: string;
  /** The dependencies for decoding a compressed or encrypted snapshot. */
  readonly stored: SnapshotDecodeDeps;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  readonly failpoint: Failpoint;
  readonly report: (line: string) => void;
};

export type FreshRestoreOptions = {
  readonly file: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly clusterToken: string;
  /** The generation of the original cluster, as far as the backup manifest records it. */
  readonly generation: number;
  /** Whether to move existing data to `set-aside/` instead of failing. */
  readonly replacesData: boolean;
  /** Whether to stop at the commit point, because this host's etcd is still running. */
  readonly installsAtNextStart?: boolean;
  /** The CA and the cluster key from a recovery kit, or null to use the files on disk. */
  readonly keys: KitKeys | null;
  /** Whether to drop the encrypted data if the cluster key that encrypted it is not available. */
  readonly dropsEncrypted: boolean;
  /** The time of the snapshot in ISO 8601 format, or null if it is unknown. */
  readonly takenAt: string | null;
  /**
   * The user who confirmed that the new cluster replaces the original cluster. If null, the new cluster is treated as a
   * clone and is suspended.
   */
  readonly takeoverConfirmedBy: string | null;
  /** The revision of the snapshot or a lower bound for it, if known. */
  readonly revision?: string | null;
  /** The highest revision that the original cluster is known to have reached, not counting the data on this host. */
  readonly reached?: bigint;
  /**
   * Applies the changes made after the snapshot to the restored data, before any other step. `after` is the revision of
   * the snapshot.
   */
  readonly replay?: (onto: { readonly etcd: EtcdClient; readonly after: bigint }, signal: AbortSignal) => Promise<void>;
  /** Applies the revocations in this host's existing data to the restored data, and stores the review. */
  readonly review?: (staged: StagedData, signal: AbortSignal) => Promise<void>;
};

/** Restored data that no replica has served yet. */
export type StagedData = {
  readonly etcd: EtcdClient;
  readonly clusterId: string;
  /** The highest generation that a replica has reported in this data. */
  readonly generation: number;
  /** The revision of the snapshot, and the revision at which the restored data starts. */
  readonly snapshotRevision: bigint;
  readonly firstRevision: bigint;
};

/** The result of a restore. `setAside` is the directory with the previous data, or null if there was none. */
export type FreshRestoreResult = {
  readonly generation: number;
  readonly revision: string;
  readonly setAside: string | null;
};

/**
 * Restores a snapshot onto this host. The caller must hold the lock on the data directory.
 *
 * @throws AppError `CONFLICT` if data exists and `replacesData` is false.
 * @throws AppError `CA_MISSING`, `CA_KEY_MISSING`, `CA_DIVERGED`, `CLUSTER_KEY_INVALID` or `CLUSTER_KEY_DIVERGED` if a
 *   key file is missing or does not match the snapshot.
 * @throws AppError `SNAPSHOT_CORRUPT`, `SNAPSHOT_KEY_UNKNOWN` or `NO_SPACE` if the snapshot cannot be restored.
 */
export const restoreFresh = async (
  deps: FreshRestoreDeps,
  options: FreshRestoreOptions,
  signal: AbortSignal,
): Promise<FreshRestoreResult> => {
  const { paths, failpoint, report } = deps;
  await finishRestore(deps);
  const oldIdentity = await readIdentity(paths.dataDir);
  await checkRestoreTarget(paths, options);
  const staged = stagedEtcdDir(paths);
  await mkdir(stagingDir(paths), { recursive: true, mode: 0o700 });
  try {
    report(`restoring ${options.file}`);
    const { file, name, peerUrl } = options;
    const clusterToken = `${options.clusterToken}-${setAsideFolderName(deps.clock.now())}`;
    const tools = { ...deps.stored, etcdutl: { binary: deps.tools.etcdutl, path: deps.path } };
    // A missing or corrupt local database counts as revision 0.
    const localRevision = await readRevision(databaseFilePath(paths.etcdDir)).catch(() => 0n);
    const bumpRevision = revisionBump({
      reached: maxRevision([localRevision, options.reached ?? 0n]),
      snapshot: options.revision ?? null,
    });
    await restoreStoredSnapshot(tools, { file, dataDir: staged, name, peerUrl, clusterToken, bumpRevision }, signal);
    const after = (await readRevision(databaseFilePath(staged))) - bumpRevision;
    const files = options.keys === null ? paths : await stageKeys(stagedKeysDir(paths), options.keys);
    const { clusterId, generation, revision } = await prepareStagedData(
      deps,
      { ...options, files, oldIdentity, after, firstRevision: after + bumpRevision },
      signal,
    );
    const identity: Identity = {
      v: 1,
      clusterId,
      memberName: name,
      generation,
      generationSinceMs: deps.clock.now(),
      peerUrl,
      joinId: null,
      hasServed: true,
      servedBy: null,
    };
    failpoint('restore:staged');
    const folder = await chooseSetAsideFolder(paths.dataDir, deps.clock.now());
    await writeFileAtomic(
      stateFile(paths.dataDir),
      `${JSON.stringify({ v: 1, identity, folder, includesKeys: options.keys !== null } satisfies RestoreState)}\n`,
    );
    failpoint('restore:decided');
    const moved = options.installsAtNextStart ? null : await finishRestore(deps);
    return { generation: identity.generation, revision: String(revision), setAside: moved };
  } catch (error) {
    if ((await readState(paths.dataDir)) === null) await rm(stagingDir(paths), { recursive: true, force: true });
    throw error;
  }
};

/**
 * Checks that the restore may write to this host. The function does not read the snapshot.
 *
 * @throws AppError `CONFLICT` if existing data or the keys of another cluster are present and cannot be replaced.
 */
export const checkRestoreTarget = async (
  paths: RestorePaths,
  { replacesData, keys }: Pick<FreshRestoreOptions, 'replacesData' | 'keys'>,
): Promise<void> => {
  if (await hasData(paths)) await requireReplaceable(paths, replacesData);
  if (keys !== null && !replacesData) await requireNoOtherKeys(paths, keys);
};

/** Returns whether this host has, or used to have, the data of a replica. */
export const hasData = async ({ dataDir, etcdDir }: Pick<RestorePaths, 'dataDir' | 'etcdDir'>): Promise<boolean> =>
  (await hasWriteAheadLog(etcdDir)) || ((await readIdentity(dataDir))?.hasServed ?? false);

/**
 * Completes an interrupted restore that has passed its commit point, or cleans up one that has not. The function is
 * idempotent.
 *
 * @returns The directory to which the old data was moved, or null if there was no old data.
 */
export const finishRestore = async ({
  paths,
  failpoint,
  report,
}: Pick<FreshRestoreDeps, 'paths' | 'failpoint' | 'report'>): Promise<string | null> => {
  const state = await readState(paths.dataDir);
  if (state === null) {
    // Remove the staging files of a restore that did not reach its commit point.
    await rm(stagingDir(paths), { recursive: true, force: true });
    return null;
  }
  const member = join(paths.etcdDir, 'member');
  // If the staged member directory is gone, the new data is already in place and must not be set aside.
  if (await pathExists(join(stagedEtcdDir(paths), 'member'))) {
    const items = [...listOldReplicaFiles(paths), ...(state.includesKeys ? listKeyFiles(paths) : [])];
    const moved = await setAside({ dataDir: paths.dataDir, items }, state.folder);
    failpoint('restore:set-aside');
    await rename(join(stagedEtcdDir(paths), 'member'), member);
    await syncDirectory(paths.etcdDir);
    if (moved.length > 0) report(`moved the previous data to ${join(paths.dataDir, 'set-aside', state.folder)}`);
    failpoint('restore:placed');
  }
  if (state.includesKeys) await installStagedKeys(stagedKeysDir(paths), paths);
  await writeIdentity(paths.dataDir, state.identity);
  await rm(stagingDir(paths), { recursive: true, force: true });
  await removeFile(stateFile(paths.dataDir));
  const folder = join(paths.dataDir, 'set-aside', state.folder);
  return (await pathExists(folder)) ? folder : null;
};

/**
 * The contents of `restoring.json`. `folder` is the name of the set-aside directory, and `includesKeys` is true if keys
 * from a recovery kit are staged.
 */
// @stored data/restoring.json
export const StateSchema = z.object({
  v: z.literal(1),
  identity: IdentitySchema,
  folder: z.string(),
  includesKeys: z.boolean().default(false),
});
type RestoreState = z.infer<typeof StateSchema>;

const stateFile = (dataDir: string): string => join(dataDir, 'restoring.json');
/**
 * The staging directory is inside the etcd directory, which may be on another disk than the data directory, so that a
 * rename can install the new data.
 */
const stagingDir = ({ etcdDir }: Pick<RestorePaths, 'etcdDir'>): string => join(etcdDir, '.restoring');
const stagedKeysDir = (paths: Pick<RestorePaths, 'etcdDir'>): string => join(stagingDir(paths), 'keys');
const stagedEtcdDir = (paths: Pick<RestorePaths, 'etcdDir'>): string => join(stagingDir(paths), 'etcd');

const readState = async (dataDir: string): Promise<RestoreState | null> => {
  const text = await readFileIfExists(stateFile(dataDir));
  return text === null ? null : StateSchema.parse(JSON.parse(text));
};

/** Lists the files of the previous replica. The CA and the cluster key are kept unless a recovery kit replaces them. */
const listOldReplicaFiles = ({ dataDir, etcdDir, pkiDir }: RestorePaths): string[] => [
  join(dataDir, 'identity.json'),
  join(etcdDir, 'member'),
  pkiDir,
  join(dataDir, 'join'),
  join(dataDir, 'members.json'),
  join(dataDir, 'leader-seen.json'),
  join(dataDir, 'suspension.json'),
  join(dataDir, 'access-cache.json'),
  join(dataDir, 'setup-secret'),
];

const requireReplaceable = async ({ dataDir, etcdDir }: RestorePaths, replacesData: boolean): Promise<void> => {
  if (!replacesData)
    throw new AppError('CONFLICT', {
      message: `${dataDir} already contains the data of a replica`,
      hint: 'Use --force to move the existing data to set-aside/, which keeps the latest three copies. To restore a running cluster, use "quorate cluster restore".',
      data: { dataDir },
    });
  const dataDirStat = await stat(dataDir);
  const etcdDirStat = await stat(etcdDir).catch(ignoreMissing);
  if (etcdDirStat === null || etcdDirStat.dev === dataDirStat.dev) return;
  throw new AppError('CONFLICT', {
    message: `the data in ${etcdDir} cannot be moved to ${dataDir}, which is on a different file system`,
    hint: `Move ${join(etcdDir, 'member')} elsewhere manually, then retry.`,
  });
};

type StagedRestore = FreshRestoreOptions & {
  readonly files: KeyFiles;
  readonly oldIdentity: Identity | null;
  readonly after: bigint;
  readonly firstRevision: bigint;
};

/**
 * Starts a private etcd on the staged data, verifies the keys against it, and deletes the records that must not survive
 * a restore.
 */
const prepareStagedData = async (deps: FreshRestoreDeps, options: StagedRestore, signal: AbortSignal) => {
  const { paths, logger, path } = deps;
  const { name, file, files, oldIdentity } = options;
  const etcd = await startPrivateEtcd(
    { binary: deps.tools.etcd, path, dataDir: stagedEtcdDir(paths), directory: stagingDir(paths), name, logger },
    signal,
  );
  try {
    await options.replay?.({ etcd: etcd.client, after: options.after }, signal);
    const facts = await readRestoredFacts(etcd.client, signal);
    const { keys, takenAt, dropsEncrypted } = options;
    const clusterId = await requireMatchingKeys(facts, { files, snapshot: file, dropsEncrypted }).catch(
      (error: unknown) => {
        throw keys === null ? error : toKitError(error, { createdAt: keys.createdAt, takenAt });
      },
    );
    const { after: snapshotRevision, firstRevision } = options;
    await options.review?.(
      {
        etcd: etcd.client,
        clusterId,
        generation: facts.generation || options.generation,
        snapshotRevision,
        firstRevision,
      },
      signal,
    );
    if (dropsEncrypted) await dropUndecryptableData(deps, { etcd: etcd.client, facts, options }, signal);
    await cleanUpRestoredData(etcd.client, signal);
    const localGeneration = oldIdentity?.clusterId === clusterId ? oldIdentity.generation : 0;
    const generation = Math.max(facts.generation, options.generation, localGeneration) + 1;
    await startLineage(etcd.client, { ...options, generation, nowMs: deps.clock.now() }, signal);
    return { clusterId, generation, revision: facts.revision };
  } finally {
    await etcd.stop({ graceful: true });
  }
};

type DropOptions = {
  readonly etcd: EtcdClient;
  readonly facts: RestoredFacts;
  readonly options: FreshRestoreOptions & { readonly files: KeyFiles };
};

/** Drops the encrypted data, but only if the available key file does not contain the key that encrypted it. */
const dropUndecryptableData = async (
  { clock, report }: FreshRestoreDeps,
  { etcd, facts, options }: DropOptions,
  signal: AbortSignal,
): Promise<void> => {
  const availableKey = await readClusterKey(options.files.clusterKeyFile);
  if (availableKey === null || facts.clusterKeyId === null || listKeyIds(availableKey).includes(facts.clusterKeyId))
    return;
  const names = await dropEncryptedData(
    etcd,
    { keyId: availableKey.key.keyId, createdAtMs: clock.now(), createdBy: options.name },
    signal,
  );
  report(
    `dropped the data encrypted with cluster key ${facts.clusterKeyId}; the cluster now uses key ${availableKey.key.keyId}. Set the secrets in the payloads of schedules and queued jobs again`,
  );
  report(
    names.length === 0
      ? 'no user had two-factor authentication enabled'
      : `two-factor authentication is disabled for these users until they set it up again: ${names.join(', ')}`,
  );
};
