/**
 * Restores a cluster backup on this host as a new single-replica cluster, for `quorated restore` and the
 * `etcd.restore_from` setting. The snapshot is verified before it is installed.
 */

import { stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import type { RecoveryKitContent } from '@quorate/core/cluster-restore/recovery/kit';
import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import { listReviewWarnings } from '@quorate/core/cluster-restore/restore/review-text';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError } from '@quorate/core/errors/app-error';
import { step } from '@quorate/core/steps/advice';
import { formatTime } from '@quorate/core/text/format';
import { readRevision } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { readSnapshotFormat } from '@quorate/etcd/snapshot-codec';
import { findEtcdutl } from '@quorate/host/executable';
import { createLatch } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { listKeyIds, parseClusterKey, readClusterKey, type StoredClusterKey } from '@quorate/pki/cluster-key';
import { checkKit } from '@quorate/pki/recovery-kit';
import { createRecoveryKitStore } from '../modules/certificates/recovery-kit-store';
import { readMemberCache } from '../modules/cluster/status/member-cache';
import {
  checkRestoreTarget,
  type FreshRestoreDeps,
  type FreshRestoreOptions,
  type FreshRestoreResult,
  finishRestore,
  hasData,
  type RestorePaths,
  restoreFresh,
  type StagedData,
} from '../modules/cluster/supervisor/fresh-restore';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { kitMismatchError } from '../modules/cluster/supervisor/kit-keys';
import { createSnapshotAccess } from '../modules/cluster-backups/snapshots/context';
import { readManifestFile } from '../modules/cluster-backups/snapshots/snapshot-dir';
import { requireSupportedManifest } from '../modules/cluster-backups/snapshots/supported-version';
import { type CheckResult, verifySnapshot } from '../modules/cluster-backups/snapshots/verify-snapshot';
import { readLatestOtherGeneration } from '../modules/cluster-restore/recovery/generation-evidence';
import { getRestoreSpaceBytes } from '../modules/cluster-restore/restore/replica-readiness';
import { reviewDataSwitch } from '../modules/cluster-restore/review/apply-review';
import type { DataAtRevision } from '../modules/cluster-restore/review/data-sets';
import { findPauseWarning } from '../platform/spare-space';
import { type Host, toInstallPaths } from './host';
import { validateRecord } from './records';
import { readReachedRevision } from './recover-host';
import type { RunOptions } from './run-options';

/** The options for restoring a snapshot file on this host. */
export type RestoreOptions = Pick<RunOptions, 'config' | 'paths' | 'searchPath' | 'logger' | 'failpoint'> & {
  readonly host: Pick<Host, 'binary' | 'urls'>;
  readonly file: string;
  /** If true, existing data is set aside. If false, existing data makes the restore fail. */
  readonly force: boolean;
  /** If true, the restored data is only staged, so that a running replica can prepare its own restore. */
  readonly installsAtNextStart?: boolean;
  /** A recovery kit's content and creation time. Its CA and cluster key replace those on disk. */
  readonly kit: RecoveryKitContent | null;
  /** If true, the restore discards encrypted records whose cluster key is not available. */
  readonly dropsEncrypted?: boolean;
  /**
   * The user who confirmed that this cluster replaces the original one. If null, the restored cluster is suspended
   * until an administrator confirms that.
   */
  readonly takeoverConfirmedBy: string | null;
  /**
   * What is known about the time after the snapshot: the highest generation and revision that the original cluster
   * reached, and a function that replays the later changes.
   */
  readonly afterSnapshot?: Pick<FreshRestoreOptions, 'generation' | 'reached' | 'replay'> & {
    /** Returns the last revision that the replay has applied, as the original cluster numbered it. */
    readonly getReplayedRevision: () => bigint;
    /** The credentials that the original cluster uploaded last. They apply if they are newer than the restored data. */
    readonly credentials: DataAtRevision | null;
  };
  /** The user who accepts the defaults of the review in advance. Without one, an administrator must accept it afterward. */
  readonly acceptedBy?: string | null;
  /** Receives the warning that running VMs can be paused, and throws to cancel. The default only reports it. */
  readonly confirmPause?: (warning: string) => Promise<void>;
  readonly report: (line: string) => void;
  readonly onCheck?: (result: CheckResult) => void;
};

export type HostRestoreResult = FreshRestoreResult & { readonly review: RestoreReview };

/** Returns the paths that a restore writes to. */
export const toRestorePaths = (paths: RunOptions['paths']): RestorePaths => {
  const { caCertFile, caKeyFile, ...restorePaths } = toInstallPaths(paths);
  return { ...restorePaths, caFiles: { certFile: caCertFile, keyFile: caKeyFile } };
};

/**
 * Verifies a snapshot file and restores it on this host. The caller must hold the data directory's lock.
 *
 * @throws AppError `SNAPSHOT_CORRUPT` if the snapshot fails a check, and any error of `restoreFresh`.
 */
export const restoreOnHost = async (options: RestoreOptions, signal: AbortSignal): Promise<HostRestoreResult> => {
  const { config, host, file, kit, paths } = options;
  await requireSupportedManifest(file);
  if (kit !== null) checkKit(kit);
  const tools = { etcd: host.binary, etcdutl: await findEtcdutl(host.binary, options.searchPath) };
  const deps: FreshRestoreDeps = {
    paths: toRestorePaths(paths),
    tools,
    path: options.searchPath,
    stored: createSnapshotAccess({ ...options, binary: host.binary }, parseKitKey(kit)),
    clock: systemClock,
    logger: options.logger,
    failpoint: options.failpoint,
    report: options.report,
  };
  const manifestFile = await readManifestFile(file);
  const takenAtMs = manifestFile.kind === 'found' ? manifestFile.manifest.takenAtMs : parseSnapshotTime(basename(file));
  const takenAt = takenAtMs === null ? null : new Date(takenAtMs).toISOString();
  const restoreOptions = {
    ...options.afterSnapshot,
    file,
    name: config.etcd.name,
    peerUrl: host.urls.peer,
    clusterToken: config.etcd.cluster_token,
    generation: Math.max(
      manifestFile.kind === 'found' ? (manifestFile.manifest.cluster?.generation ?? 0) : 0,
      kit?.generation ?? 0,
      options.afterSnapshot?.generation ?? 0,
      await readLatestOtherGeneration(paths.dataDir),
    ),
    replacesData: options.force,
    installsAtNextStart: options.installsAtNextStart === true,
    keys: kit,
    dropsEncrypted: options.dropsEncrypted === true,
    takenAt,
    takeoverConfirmedBy: options.takeoverConfirmedBy,
  };
  warnIfClusterTokenDiffers(options);
  // Run the quick checks before the verification, which reads the whole snapshot.
  await finishRestore(deps);
  await checkRestoreTarget(deps.paths, restoreOptions);
  await requireSnapshotKey(options, takenAt);
  await announceGuestPause(options, getRestoreSpaceBytes(await estimateDatabaseBytes(file)));
  const verification = await verifyBeforeRestore(options, signal);
  requireVerified(verification, file);
  const reached = maxRevision([options.afterSnapshot?.reached ?? 0n, await readReachedRevision(options.paths.dataDir)]);
  const reviewed = createLatch<RestoreReview>();
  const review = async (staged: StagedData) => {
    reviewed.resolve(await reviewStagedData(options, staged, signal));
    if (kit !== null) await recordKit(staged, kit, signal);
  };
  const revision = verification.found?.revision ?? null;
  const restored = await restoreFresh(deps, { ...restoreOptions, reached, revision, review }, signal);
  return { ...restored, review: await reviewed.wait(signal) };
};

/** A backup can be older than the kit that restores it, and would then report that kit as missing. */
const recordKit = ({ etcd }: StagedData, kit: RecoveryKitContent, signal: AbortSignal): Promise<void> => {
  const { createdAt, createdBy, caFingerprint, generation, storage } = kit;
  const keys = {
    caFingerprint,
    clusterKeyId: checkKit(kit).clusterKeyId,
    storageFsid: storage?.fsid,
    storageUser: storage?.user,
  };
  const record = { v: 1, createdAtMs: Date.parse(createdAt), createdBy, generation, ...keys } as const;
  return createRecoveryKitStore(etcd).put(record, { signal });
};

/** Warns if writing `bytes` can pause this host's running guests. The restore has priority over the guests. */
export const announceGuestPause = async (
  { paths, confirmPause, report }: Pick<RestoreOptions, 'confirmPause' | 'paths' | 'report'>,
  bytes: number,
): Promise<void> => {
  const warning = await findPauseWarning(paths, { bytes, action: 'the restore' });
  if (warning === null) return;
  if (confirmPause === undefined) report(`warning: ${warning}`);
  else await confirmPause(warning);
};

const estimateDatabaseBytes = async (file: string): Promise<number> => {
  const format = await readSnapshotFormat(file);
  if (format.kind === 'encrypted') return format.header.databaseBytes;
  return (format.kind === 'gzip' ? format.databaseBytes : null) ?? (await stat(file)).size;
};

/**
 * Reviews the restored data against this host's existing data, if that data is of the same cluster and not older
 * than the backup. Otherwise, the state after the backup is lost.
 */
const reviewStagedData = async (
  { paths, logger, afterSnapshot, acceptedBy = null }: RestoreOptions,
  staged: StagedData,
  signal: AbortSignal,
): Promise<RestoreReview> => {
  const targetRevision = maxRevision([staged.snapshotRevision, afterSnapshot?.getReplayedRevision() ?? 0n]);
  const database = databaseFilePath(paths.etcdDataDir);
  const identity = await readIdentity(paths.dataDir);
  const localRevision = await readRevision(database).catch(() => 0n);
  const isNewer =
    identity?.clusterId === staged.clusterId &&
    (identity.generation === staged.generation
      ? localRevision >= targetRevision
      : identity.generation > staged.generation);
  const known = isNewer && identity.generation === staged.generation ? localRevision : targetRevision;
  const { credentials = null } = afterSnapshot ?? {};
  const dataSwitch = {
    newerCredentials: credentials !== null && credentials.revision > targetRevision ? credentials.data : null,
    hasOffSiteCredentials: credentials !== null,
    id: randomHex(8),
    previousDatabase: isNewer ? database : null,
    isPartial: (await readMemberCache(paths.dataDir)).length > 1,
    lostRevisions: { from: known, to: staged.firstRevision },
    targetRevision,
    acceptedBy,
  };
  return reviewDataSwitch({ etcd: staged.etcd, clock: systemClock, logger, validateRecord }, dataSwitch, signal);
};

/**
 * Finishes a restore that was interrupted after its commit point. Then, if this host has no data, restores the snapshot
 * that `etcd.restore_from` names.
 */
export const restoreAtBoot = async (
  options: Omit<RestoreOptions, 'file' | 'force' | 'kit' | 'takeoverConfirmedBy'>,
  signal: AbortSignal,
): Promise<void> => {
  const restorePaths = toRestorePaths(options.paths);
  await finishRestore({ paths: restorePaths, failpoint: options.failpoint, report: options.report });
  const file = options.config.etcd.restore_from;
  if (file === undefined || (await hasData(restorePaths))) return;
  const acceptedBy = options.config.etcd.restore_accept ? 'etcd.restore_accept' : null;
  const { generation, revision, review } = await restoreOnHost(
    { ...options, file, force: false, kit: null, takeoverConfirmedBy: null, acceptedBy },
    signal,
  );
  options.report(
    `restored ${file} (generation ${generation}, revision ${revision}); jobs, schedules, alerts and S3 uploads are suspended until you run ${step('take-over')}`,
  );
  for (const warning of listReviewWarnings(review)) options.report(warning);
};

/**
 * Checks that the key of an encrypted snapshot is available, so that a missing key is not reported as corruption.
 *
 * @throws AppError `CLUSTER_KEY_MISSING` or `CLUSTER_KEY_DIVERGED`.
 */
const requireSnapshotKey = async ({ file, kit, paths }: RestoreOptions, takenAt: string | null): Promise<void> => {
  const format = await readSnapshotFormat(file);
  if (format.kind !== 'encrypted') return;
  const requiredKeyId = format.header.keyId;
  const availableKeys = [parseKitKey(kit), await readClusterKey(paths.clusterKeyFile)].filter((key) => key !== null);
  if (availableKeys.some((key) => listKeyIds(key).includes(requiredKeyId))) return;
  const [firstKey] = availableKeys;
  if (kit !== null && firstKey !== undefined)
    throw kitMismatchError('CLUSTER_KEY_DIVERGED', {
      kind: 'cluster key',
      has: firstKey.key.keyId,
      needs: requiredKeyId,
      createdAt: kit.createdAt,
      takenAt,
      canDrop: false,
    });
  const createdAfter = takenAt === null ? '' : ` created after ${formatTime(takenAt)}`;
  throw new AppError(firstKey === undefined ? 'CLUSTER_KEY_MISSING' : 'CLUSTER_KEY_DIVERGED', {
    message: `the backup is encrypted with cluster key ${requiredKeyId}, but ${paths.clusterKeyFile} ${firstKey === undefined ? 'does not exist' : `contains a different key (${firstKey.key.keyId})`}`,
    hint: `Use --kit FILE with a recovery kit${createdAfter}, or copy cluster.key from any voter of the original cluster to that path.`,
    data: { needs: requiredKeyId },
  });
};

/** Warns if this host's etcd cluster token differs from the original cluster's, because a join compares the tokens. */
const warnIfClusterTokenDiffers = ({ config, kit, report }: RestoreOptions): void => {
  if (kit === null || kit.clusterToken === config.etcd.cluster_token) return;
  report(
    `note: the original cluster used etcd.cluster_token ${kit.clusterToken}, but this host uses ${config.etcd.cluster_token}; every host that joins must use the same value as this host`,
  );
};

/** Returns the cluster key from a recovery kit. That key is not on disk yet. */
const parseKitKey = (kit: RestoreOptions['kit']): StoredClusterKey | null =>
  kit === null ? null : parseClusterKey(kit.clusterKey, 'the recovery kit');

const verifyBeforeRestore = async (options: RestoreOptions, signal: AbortSignal): Promise<Verification> => {
  const kitKey = parseKitKey(options.kit);
  const { keys, openVerified: open } = createSnapshotAccess({ ...options, binary: options.host.binary }, kitKey);
  const clusterKey = kitKey ?? (await readClusterKey(options.paths.clusterKeyFile));
  const deps = {
    validateRecord,
    open,
    keys,
    clock: systemClock,
    clusterKey: clusterKey?.key ?? null,
    clusterId: null,
    by: options.config.etcd.name,
  };
  return verifySnapshot(deps, options.file, {
    signal,
    ...(options.onCheck === undefined ? {} : { onCheck: options.onCheck }),
  });
};

const requireVerified = (verification: Verification, file: string): void => {
  if (isVerified(verification)) return;
  const failed = verification.checks.find(({ outcome }) => outcome === 'failed');
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `${file} failed the "${failed?.check ?? 'restore'}" check: ${failed?.detail ?? ''}`,
    data: { file, checks: verification.checks },
  });
};

/** Updates the identity file after a restore has installed data of another generation. */
export const setGeneration = async (
  dataDir: string,
  [generation, generationSinceMs]: [number, number | null],
): Promise<void> => {
  const identity = await readIdentity(dataDir);
  if (identity !== null && identity.generation !== generation)
    await writeIdentity(dataDir, { ...identity, generation, generationSinceMs });
};
