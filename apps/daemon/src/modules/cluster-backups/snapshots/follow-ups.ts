/**
 * Starts the tasks that follow a backup: uploads to the object store, continuous backup and success pings. Also
 * provides the object store access that the fetch job and VM backups use.
 */

import {
  type ContinuousStatus,
  getSegmentFolder,
  PROGRESS_REPORT_INTERVAL_MS,
  toContinuousStatus,
} from '@quorate/core/cluster-backups/snapshots/continuous';
import { INITIAL_FOLLOW_UP_STATE } from '@quorate/core/cluster-backups/snapshots/follow-up';
import { type LockSettings, resolveObjectLock } from '@quorate/core/cluster-backups/snapshots/object-lock';
import {
  formatBucketLocation,
  getLineageFolder,
  listClusterFolders,
} from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { toPlanningPolicy } from '@quorate/core/cluster-backups/snapshots/planning-policy';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import type { S3Config } from '@quorate/core/config/off-site-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { systemClock } from '@quorate/kit/clock';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { runLoop } from '@quorate/kit/loop';
import { sendOutgoing } from '@quorate/kit/outgoing-request';
import { readUserText } from '@quorate/kit/user-file';
import { createSnapshotReader } from './backups';
import { renewOwnership } from './bucket-owner';
import { getBackupReplicas, getLineage, type SnapshotContext } from './context';
import { type ContinuousDeps, runContinuousBackup } from './continuous';
import { createContinuousStore } from './continuous-store';
import type { BackupDestination } from './destination';
import { decryptPolicySecret } from './edit-policy';
import { type FetchResult, fetchCopy } from './fetch-copy';
import type { LocalBackupState } from './local-state';
import type { ObjectLocker } from './object-locker';
import { createOffSitePass, type OffSiteDeps, type OffSiteLocations } from './off-site';
import { createSuccessPinger } from './success-ping';

const DELETION_WATCH_RETRY_MS = 30_000;
const BACKOFF_MS = { baseMs: 5_000, maxMs: 300_000 };

/** The retry delay, which is long enough for another replica to acquire the lock first. */
const CONTINUOUS_RETRY_MS = { baseMs: 2_000, maxMs: 15_000 };

/** The folder of the cluster's backups in the object store. `signal` aborts when the destination changes. */
export type BackupFolder = {
  readonly put: (name: string, content: Buffer, pass: ExternalPass) => Promise<void>;
  readonly signal: AbortSignal;
};

export type FollowUpOptions = Pick<ContinuousDeps, 'takeSnapshot' | 'onStatusChange'> & {
  readonly state: LocalBackupState;
  readonly destination: BackupDestination;
  /** Starts keeping the current credentials next to the backups, for the review after a disaster recovery. */
  readonly startCredentialUploads: (context: SnapshotContext, folder: BackupFolder) => void;
};

/** Returns the initial follow-up states for the steps that are configured. */
export const initialFollowUpStates = ({ s3, ping_url: pingUrl }: Pick<BackupConfig, 's3' | 'ping_url'>) => ({
  ...(s3 === undefined ? {} : { offSite: { ...INITIAL_FOLLOW_UP_STATE, place: formatBucketLocation(s3) } }),
  ...(pingUrl === undefined ? {} : { ping: { ...INITIAL_FOLLOW_UP_STATE, notifiedAtMs: null } }),
});

/** Starts the loops for the configured follow-up steps. The loops stop when the destination's signal aborts. */
export const startFollowUps = (
  context: SnapshotContext,
  { state, destination, startCredentialUploads, ...callbacks }: FollowUpOptions,
): void => {
  const { backupPolicy: policy, clock, clusterKey } = context;
  const store = context.stores.backups;
  const { backup, ready, signal } = destination;
  const replicas = () => getBackupReplicas(context);
  const logger = context.logger.child({ component: 'backup' });
  const startLoop = (name: string, runOnce: (loopSignal: ExternalPass) => Promise<void>) =>
    runLoop({
      name,
      everyMs: policy.checkIntervalMs,
      signal,
      logger,
      backoff: BACKOFF_MS,
      run: async (loopSignal) => {
        await context.untilServing(loopSignal);
        await ready;
        await context.gate.during(loopSignal, runOnce);
      },
    });
  const { ping_url: pingUrl } = backup;
  if (pingUrl !== undefined) {
    const onFailed = () => context.backupMonitor.countFollowUpFailure('ping');
    const url = () => decryptPolicySecret(clusterKey, pingUrl, 'ping');
    startLoop(
      'backup success ping',
      createSuccessPinger({
        cluster: () => getLineage(context),
        store,
        state,
        clock,
        send: sendOutgoing,
        proxySettings: context.proxySettings,
        url,
        onFailed,
      }),
    );
  }
  const { s3 } = backup;
  if (s3 === undefined) return;
  const owner = {
    marks: context.stores.suspension,
    runsSinceMs: systemClock.now(),
    onCompetingCluster: context.suspension.reportCompetingCluster,
  };
  if (s3.continuous === true) startContinuous(context, { s3, owner, signal, ...callbacks });
  const put = async (name: string, content: Buffer, pass: ExternalPass): Promise<void> => {
    const { current, isContested } = await getBucketLocations(context, s3, pass);
    if (isContested) throw contestedError(current.place);
    const objects = await connectToBucket(context, s3);
    await renewOwnership({ ...owner, objects, current, replica: context.self().name, clock }, pass)
      .then(() => objects.putBytes(current.folder + name, content, pass))
      .finally(objects.close);
  };
  startCredentialUploads({ ...context, logger }, { put, signal });
  const runOnce = createOffSitePass({
    ...createBucketDeps(context, s3),
    places: (loopSignal) => getBucketLocations(context, s3, loopSignal),
    listFolders: () => listClusterFolders(s3, context.ca().clusterId),
    owner,
    recoveryPeriodMs: policy.file.recovery_period,
    getEncryptionKey: () => (s3.encryption === 'none' ? null : requireClusterKey(context)),
    bytesPerSecond: () => policy.now().rate_limit,
    store,
    state,
    snapshots: createSnapshotReader({ store, getLineage: () => getLineage(context), replicas }),
    replicas,
    onFailed: () => context.backupMonitor.countFollowUpFailure('off-site'),
  });
  const loop = startLoop('backup upload', runOnce);
  runLoop({
    name: 'backup deletion in the object store',
    everyMs: DELETION_WATCH_RETRY_MS,
    signal,
    logger,
    run: async (loopSignal) => {
      for await (const changed of store.changes(loopSignal))
        if (changed.includes(context.self().name) || changed.includes(state.now().offSite?.place ?? '')) loop.wake();
    },
  });
};

type ContinuousOptions = Pick<FollowUpOptions, 'takeSnapshot' | 'onStatusChange'> & {
  readonly s3: S3Config;
  readonly owner: OffSiteDeps['owner'];
  readonly signal: AbortSignal;
};

const startContinuous = (context: SnapshotContext, { s3, owner, signal, ...callbacks }: ContinuousOptions): void => {
  const { clock, clusterKey, gate, generation } = context;
  const { open, replica, logger } = createBucketDeps(context, s3);
  const deps: ContinuousDeps = {
    ...callbacks,
    ...{ openObjectStore: open, replica, logger, clock, clusterKey, gate, generation },
    store: createContinuousStore(context.etcd),
    getLocation: async (loopSignal) => {
      const { current, isContested } = await getBucketLocations(context, s3, loopSignal);
      return isContested
        ? null
        : {
            ...current,
            segmentFolder: getSegmentFolder(
              current.folder,
              getLineageFolder(s3, { clusterId: context.ca().clusterId, lineage: '' }),
            ),
          };
    },
    elections: async function* (loopSignal) {
      let wasLeader = true;
      for await (const { members } of context.observer.feed.watch(loopSignal)) {
        const isLeading = members.some(({ isSelf, isLeader }) => isSelf && isLeader);
        if (isLeading && !wasLeader) yield;
        wasLeader = isLeading;
      }
    },
    renewOwnership: (objects, current, externalPass) =>
      renewOwnership({ ...owner, objects, current, replica, clock }, externalPass),
    snapshots: createSnapshotReader({
      store: context.stores.backups,
      getLineage: () => getLineage(context),
      replicas: () => getBackupReplicas(context),
    }),
  };
  // Any replica can compact, so each one reads the uploader's progress. A failed upload must not block users' writes.
  context.space.keepRevisionsFor(async (readSignal) => {
    const record = signal.aborted ? null : await deps.store.find(readSignal);
    if (record === null || record.problem !== null || record.generation !== generation) return null;
    return clock.now() - record.atMs < 2 * PROGRESS_REPORT_INTERVAL_MS ? BigInt(record.upTo) : null;
  });
  runLoop({
    name: 'continuous backup',
    everyMs: CONTINUOUS_RETRY_MS.baseMs,
    backoff: CONTINUOUS_RETRY_MS,
    signal,
    logger,
    run: async (loopSignal) => {
      await context.untilServing(loopSignal);
      // Only voters upload, because a standby would receive the changes later.
      if (context.observer.feed.get().servedBy.role === 'voter')
        await gate.during(loopSignal, (externalPass) => runContinuousBackup(deps, externalPass));
    },
  });
};

/** Reads the continuous backup status. The field is absent if the feature is disabled or has not started yet. */
export const readContinuousStatus = async (
  { backupPolicy, clock, etcd }: SnapshotContext,
  signal: AbortSignal,
): Promise<{ continuous?: ContinuousStatus }> => {
  const record = backupPolicy.now().s3?.continuous === true ? await createContinuousStore(etcd).find(signal) : null;
  return record === null ? {} : { continuous: toContinuousStatus(record, clock.now()) };
};

/**
 * Creates the handler of the `backup.fetch` job. The handler throws `CONFLICT` if no object store is configured, and
 * passes on the errors of `fetchCopy`.
 */
export const createFetchHandler =
  (context: SnapshotContext, verify: (name: string, signal: AbortSignal) => Promise<unknown>) =>
  async (name: string, run: Parameters<typeof fetchCopy>[2]): Promise<FetchResult> => {
    const { s3, retention: newest } = context.backupPolicy.now();
    if (s3 === undefined)
      throw new AppError('CONFLICT', {
        message: `no object store is configured for the cluster or on host ${context.self().name}`,
        data: { isFinal: true },
      });
    const retention = { newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    const { current, former } = await getBucketLocations(context, s3, run.signal);
    return fetchCopy(
      {
        ...createBucketDeps(context, s3),
        places: [current, ...former],
        keys: context.snapshots.keys,
        store: context.stores.backups,
        retention,
        verify,
      },
      name,
      run,
    );
  };

/**
 * Returns the settings that VM backups share with cluster backups: the retention, the rate limit and the bucket. VM
 * backups use folders next to those of the cluster backups.
 */
export const createVmBackupSettings = (context: SnapshotContext, locker: ObjectLocker) => {
  const runsSinceMs = systemClock.now();
  const policy = (signal: AbortSignal) => context.backupPolicy.waitUntilLoaded(signal).then(context.backupPolicy.now);
  return {
    /** How long a deleted backup stays recoverable. The cluster-wide policy cannot change it. */
    recoveryPeriodMs: context.backupPolicy.file.recovery_period,
    rules: async (signal: AbortSignal) => {
      const config = await policy(signal);
      return { retention: toPlanningPolicy(config, config.dir).retention, bytesPerSecond: config.rate_limit };
    },
    /** Returns the folders and access functions of the bucket, or null if no object store is configured. */
    bucket: async (signal: AbortSignal) => {
      const { s3 } = await policy(signal);
      if (s3 === undefined) return null;
      const { current, former, isContested } = await getBucketLocations(context, s3, signal);
      const root = getLineageFolder(s3, { clusterId: context.ca().clusterId, lineage: '' });
      const toVmLocation = ({ place, folder }: typeof current) => ({
        place,
        folder: `${root.slice(0, -1)}.vms/${folder.slice(root.length)}`,
      });
      const owner = {
        marks: context.stores.suspension,
        onCompetingCluster: context.suspension.reportCompetingCluster,
        replica: context.self().name,
        clock: context.clock,
        runsSinceMs,
        current,
      };
      const claim = async (objects: ObjectStore, externalPass: ExternalPass): Promise<void> => {
        if (isContested) throw contestedError(current.place);
        await renewOwnership({ ...owner, objects }, externalPass);
      };
      const lockObjects = async (folder: string, pass: ExternalPass): Promise<void> => {
        const settings = toLockSettings(context.backupPolicy.file);
        if (settings.periodMs === 0) return;
        const objects = await connectToBucket(context, s3);
        try {
          const lock = resolveObjectLock(settings, await objects.readBucketLock(pass));
          if (lock !== null) await locker({ objects, place: formatBucketLocation(s3), folders: [folder], lock }, pass);
        } finally {
          objects.close();
        }
      };
      return {
        current: toVmLocation(current),
        former: former.map(toVmLocation),
        open: () => connectToBucket(context, s3),
        /** Returns the address and the credentials with which a node accesses the bucket. */
        readSettings: () => readBucketSettings(context, s3),
        claim,
        /** Ensures that the objects in a folder are locked for the whole period, if the bucket uses Object Lock. */
        lockObjects,
      };
    },
  };
};

const contestedError = (place: string): AppError =>
  new AppError('CONFLICT', {
    message: `another cluster is writing backups to ${place}`,
    hint: advice`Run ${step('show-status')} to see the failing health checks.`,
  });

const requireClusterKey = ({ clusterKey }: SnapshotContext) => {
  const key = clusterKey();
  if (key !== null) return key;
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'the backup was not uploaded, because this host does not have the cluster key to encrypt it',
  });
};

const createBucketDeps = (context: SnapshotContext, s3: S3Config) => ({
  open: () => connectToBucket(context, s3),
  dir: context.backupPolicy.now().dir,
  requireMounted: context.backupPolicy.requireMounted,
  readGuestReserveBytes: context.backupPolicy.readGuestReserveBytes,
  replica: context.self().name,
  bytesPerSecond: context.backupPolicy.now().rate_limit,
  clock: context.clock,
  logger: context.logger.child({ component: 'backup' }),
});

/** Returns this cluster's locations. Each cluster and lineage has its own folder, so that they can share a bucket. */
export const getBucketLocations = async (
  { ca, suspension }: SnapshotContext,
  s3: S3Config,
  signal: AbortSignal,
): Promise<OffSiteLocations> => {
  const { lineage: currentLineage, former, contested } = await suspension.lineage(signal);
  const { clusterId } = ca();
  const toLocation = (lineage: string) => ({
    place: formatBucketLocation(s3, lineage),
    folder: getLineageFolder(s3, { clusterId, lineage }),
  });
  const current = toLocation(currentLineage);
  return {
    current,
    former: former.map(toLocation),
    isContested: contested?.place === current.place,
  };
};

/** Returns a replica's settings for S3 Object Lock. */
export const toLockSettings = (file: BackupConfig): LockSettings => ({
  mode: file.object_lock_mode,
  periodMs: file.object_lock_period ?? null,
});

/** Without `backupPolicy`, new objects get no lock. */
type BucketAccessContext = Pick<SnapshotContext, 'clusterKey'> & Partial<Pick<SnapshotContext, 'backupPolicy'>>;

/** Connects to the object store. The credentials are read on every call, because they may have been rotated. */
export const connectToBucket = async (
  context: BucketAccessContext & Pick<SnapshotContext, 'proxySettings'>,
  s3: S3Config,
): Promise<ObjectStore> =>
  openObjectStore({ ...(await readBucketSettings(context, s3)), proxySettings: context.proxySettings });

const readBucketSettings = async ({ clusterKey, backupPolicy }: BucketAccessContext, s3: S3Config) => {
  const { secret_access_key: inlineSecret, secret_access_key_path: path = '' } = s3;
  const secret =
    inlineSecret === undefined
      ? (await readConfiguredFile('secret_access_key_path', path)).trim()
      : decryptPolicySecret(clusterKey, inlineSecret, 's3');
  return {
    endpoint: s3.endpoint,
    bucket: s3.bucket,
    region: s3.region,
    accessKeyId: s3.access_key_id,
    secretAccessKey: secret,
    pathStyle: s3.path_style,
    caPem: s3.ca_file === undefined ? null : await readConfiguredFile('ca_file', s3.ca_file),
    lock: backupPolicy && toLockSettings(backupPolicy.file),
  };
};

const readConfiguredFile = (key: keyof S3Config, path: string): Promise<string> =>
  readUserText(path).catch((cause: AppError) => {
    throw new AppError('OBJECT_STORE_DENIED', {
      message: cause.message,
      hint: `Check workers.backup.s3.${key} in the configuration of this host. ${cause.hint}`,
    });
  });
