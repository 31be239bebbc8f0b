/**
 * Assembles the snapshot service that runs on every replica: the backup job kinds, scheduled backups, the follow-up
 * steps, the catalog and status loops, and the operations behind the API.
 */

import { randomBytes } from 'node:crypto';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { summarizeBackupRedundancy } from '@quorate/core/cluster-backups/snapshots/merge-copies';
import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { checkSnapshotDir } from '@quorate/core/config/rules-backup';
import type { BackupHealth } from '@quorate/core/health/backup-health';
import { inspectStoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { isSameFileSystem } from '@quorate/host/disk';
import { systemClock } from '@quorate/kit/clock';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import { keys } from '../../../platform/store/keys';
import type { JobQueue } from '../../jobs/service';
import { createBackups, createSnapshotReader, createStatusCalculator, readBackupStates } from './backups';
import { fetchFromReplica, startCatalogLoops } from './catalog-loops';
import { buildVerifyJob, getBackupReplicas, getLineage, removeOpenedSnapshots, type SnapshotContext } from './context';
import { createDeletedFiles, type DeletedFiles } from './deleted-files';
import { type BackupDestination, runForEachDestination } from './destination';
import { type BucketUsers, createPolicyEditor } from './edit-policy';
import {
  createFetchHandler,
  createVmBackupSettings,
  type FollowUpOptions,
  initialFollowUpStates,
  readContinuousStatus,
  startFollowUps,
} from './follow-ups';
import { backupFetchKind } from './jobs/backup-fetch';
import { backupSnapshotKind } from './jobs/backup-snapshot';
import { backupVerifyKind } from './jobs/backup-verify';
import { createLocalBackupState, type LocalBackupState } from './local-state';
import { startObjectLock } from './object-lock';
import { createObjectLocker } from './object-locker';
import { createIdleDetector, createScheduledBackupPass } from './periodic';
import { type BackupPolicyStore, createBackupPolicyStore } from './policy-store';
import { requireSupportedSnapshot } from './supported-version';
import { cleanUpRemovedReplicas } from './sync-catalog';
import { type BackupRequest, createSnapshotCreator, createTakeDeps } from './take-snapshot';
import { testDestinationOn } from './test-destination';
import { createTransfers } from './transfers';
import { createUndeleteApi } from './undelete';
import { verifyLocalSnapshot } from './verify-snapshot';

/** `max` is the interval of the status checks. Both values also bound the backoff of the schedule loop. */
const CHECK_INTERVAL_MS = { min: 1_000, max: 30_000 };
/** An idle replica checks the schedule this often, because its clock may have been changed. */
const MAX_SCHEDULE_PAUSE_MS = 120_000;
/** The shutdown timeout. A running backup is aborted, so only its temporary file has to be deleted. */
const STOP_TIMEOUT_MS = 5_000;
/** The delay before the policy watch is restarted. */
const POLICY_WATCH_RETRY_MS = 1_000;
const RESTORE_POLL_MS = 500;

type ReadKitStatus = (signal: AbortSignal) => Promise<Pick<BackupHealth, 'kit' | 'hasSharedRepository'>>;

/** Creates the snapshot service and starts its periodic work. */
export const startSnapshotService = (
  context: SnapshotContext,
  queue: Pick<JobQueue, 'enqueueFor' | 'enqueueInternal' | 'jobFactory'>,
  {
    readKitStatus,
    startCredentialUploads,
    ...bucketUsers
  }: BucketUsers & Pick<FollowUpOptions, 'startCredentialUploads'> & { readonly readKitStatus: ReadKitStatus },
) => {
  const { backupPolicy: policy, clock } = context;
  const replica = context.self().name;
  const logger = context.logger.child({ component: 'backup' });
  const store = context.stores.backups;
  const policies = createBackupPolicyStore(context.etcd);
  // While the backup disk is unmounted, the directory would seem to be on the data disk.
  const isOnDataDisk = (dir: string) =>
    policy.requireMounted(dir).then(() => isSameFileSystem(dir, context.paths.etcdDataDir));
  const state = createLocalBackupState(
    { store, clock, logger, onPublished: () => statusLoop?.wake(), isOnDataDisk },
    {
      replica,
      ...policy.planning(),
      fileRules: toRulesText(policy.file),
      explicitKeys: policy.explicitKeys,
      ...initialFollowUpStates(policy.now()),
    },
  );
  let statusLoop: Loop | null = null;
  let scheduleLoop: Loop | null = null;
  const verify = async (name: string, signal: AbortSignal): Promise<void> => {
    await queue.enqueueInternal(buildVerifyJob(name, replica), {
      by: 'quorate',
      identity: 'backup',
      idempotencyKey: null,
      signal,
    });
  };
  const deletedFiles = openDeletedFiles(context);
  const snapshotCreator = createSnapshotCreator({
    deletedFiles,
    snapshotDeps: createTakeDeps(context),
    cluster: () => getLineage(context),
    store,
    state,
    logger,
    recordEvent: context.events.record,
    verify,
    getWriteOptions: policy.getWriteOptions,
    mayKeepFewer: policy.usesDefaultRetention,
    isSuspendedClone: () => !context.gate.isOpen(),
    metrics: context.backupMonitor,
  });
  const take = async (request: BackupRequest): Promise<Manifest> => {
    await policy.waitUntilLoaded(request.signal);
    return snapshotCreator.take(request);
  };
  const jobKinds = [
    // A verified backup can make an older one expire.
    backupVerifyKind({ verify: createVerifyHandler(context, () => scheduleLoop?.wake()) }),
    backupSnapshotKind({ take }),
    backupFetchKind({ fetch: createFetchHandler(context, verify) }),
  ];
  const locker = createObjectLocker({ dataDir: context.paths.dataDir, clock });
  const vmBackupSettings = createVmBackupSettings(context, locker);
  statusLoop = startStatusLoops(context, state, readKitStatus);
  watchPolicy(context, { policies, state });
  const stop = runForEachDestination(context, { state, discard: deletedFiles.discard }, (destination) => {
    state.configureFollowUps(initialFollowUpStates(destination.backup));
    startCatalogLoops(context, { place: destination, verify, deletedFiles });
    const takeSnapshot = (signal: AbortSignal) => destination.ready.then(() => take({ origin: 'scheduled', signal }));
    startFollowUps(context, {
      state,
      destination,
      startCredentialUploads,
      takeSnapshot,
      onStatusChange: () => statusLoop?.wake(),
    });
    startObjectLock(context, { state, destination, locker });
    scheduleLoop = startPeriodic(context, destination, { state, snapshotCreator });
  });
  const shutDown = async () => {
    stop();
    await scheduleLoop?.done;
  };
  context.closer.push('backup', shutDown, { deadlineMs: STOP_TIMEOUT_MS });
  return {
    jobKinds,
    vmBackupSettings,
    backups: createBackupsApi(context, queue, deletedFiles),
    backupPolicy: createPolicyApi(context, policies, bucketUsers),
  };
};
export type SnapshotService = ReturnType<typeof startSnapshotService>;
export type BackupsApi = ReturnType<typeof createBackupsApi>;

const openDeletedFiles = ({ backupPolicy: { file, explicitKeys }, paths, clock }: SnapshotContext) =>
  createDeletedFiles({ file, isRetentionExplicit: 'retention' in explicitKeys, dataDir: paths.dataDir, clock });

const createBackupsApi = (
  context: SnapshotContext,
  { enqueueFor: enqueue, jobFactory }: Pick<JobQueue, 'enqueueFor' | 'jobFactory'>,
  deletedFiles: DeletedFiles,
) => {
  const { clock } = context;
  const store = context.stores.backups;
  const replica = context.self().name;
  const localSecret = randomBytes(32);
  const backups = createBackups({
    store,
    getLineage: () => getLineage(context),
    replicas: () => getBackupReplicas(context),
    clock,
    enqueue: (job, options) => enqueue(job, { identity: options.by, ...options }),
    findEnqueued: jobFactory.findEnqueued,
  });
  const transfers = createTransfers({
    store,
    // Use a cluster-wide secret, because a load balancer may send the ticket to another replica. A learner does not
    // have the cluster key yet and uses a local secret.
    tickets: createTransferTickets({
      clock,
      secret: () => context.clusterKey()?.deriveKey('transfer-ticket') ?? localSecret,
    }),
    get dir() {
      return context.backupPolicy.now().dir;
    },
    requireMounted: context.backupPolicy.requireMounted,
    readGuestReserveBytes: context.backupPolicy.readGuestReserveBytes,
    replica,
    inspect: async (file, signal) => {
      const stored = await inspectStoredSnapshot(file, context.snapshots.keys, signal);
      if (stored.problem === null) await requireSupportedSnapshot(context.snapshots.open, file, signal);
      return stored;
    },
    replicas: () => getBackupReplicas(context),
    fetch: fetchFromReplica(context),
    onImported: (name, signal) =>
      enqueue(buildVerifyJob(name, replica), { by: 'quorate', identity: 'backup', idempotencyKey: null, signal }),
    logger: context.logger.child({ component: 'backup' }),
  });
  const status = async (signal: AbortSignal): Promise<BackupStatus> => ({
    ...(await backups.status(signal)),
    ...(await readContinuousStatus(context, signal)),
  });
  const remove: typeof backups.remove = async (input, mutation) => {
    const result = await backups.remove(input, mutation);
    const detail = `Deleted from ${[...result.deleted, ...result.waiting].join(', ')} by ${mutation.actor.name}`;
    context.events.record({ type: 'backup.deleted', subject: input.name, detail });
    return result;
  };
  return { ...backups, ...transfers, ...createUndeleteApi(context, deletedFiles), remove, status };
};

const createPolicyApi = (context: SnapshotContext, policies: BackupPolicyStore, bucketUsers: BucketUsers) => {
  const { file, explicitKeys, now } = context.backupPolicy;
  return createPolicyEditor({
    ...bucketUsers,
    policies,
    store: context.stores.backups,
    clock: context.clock,
    getLineage: () => getLineage(context),
    replicas: () => getBackupReplicas(context),
    self: { replica: context.self().name, file, explicitKeys, dir: () => now().dir },
    validateDir: (dir) => checkSnapshotDir(dir, context.config)[0]?.rule ?? null,
    testDestination: (replica, request, signal) => testDestinationOn(context, { replica, request }, signal),
    clusterKey: context.clusterKey,
  });
};

/**
 * Creates the handler of the `backup.verify` job, and cleans up snapshots that a crashed process left open. The handler
 * refreshes the corrupt snapshot cache, so that the local health check reflects the result promptly.
 */
const createVerifyHandler = (context: SnapshotContext, onVerified: () => void) => {
  const logger = context.logger.child({ component: 'backup' });
  const cleaned = removeOpenedSnapshots({ paths: context.paths, logger });
  const replica = context.self().name;
  const corruptCheckLoop = runLoop({
    name: 'corrupt backup check',
    everyMs: CHECK_INTERVAL_MS.max,
    pause: { until: context.observer.changes },
    signal: context.signal,
    logger,
    run: context.corruptSnapshots.refresh,
  });
  const deps = {
    get dir() {
      return context.backupPolicy.now().dir;
    },
    requireMounted: context.backupPolicy.requireMounted,
    replica,
    store: context.stores.backups,
    recordEvent: context.events.record,
    logger,
    verify: () => ({
      open: context.snapshots.openInBackground,
      keys: context.snapshots.keys,
      clock: context.clock,
      clusterKey: context.clusterKey(),
      clusterId: context.ca().clusterId,
      by: replica,
      validateRecord: context.validateRecord,
    }),
  };
  return async (name: string, run: Parameters<typeof verifyLocalSnapshot>[2]): Promise<Verification> => {
    await cleaned;
    while (context.isRestoring()) await systemClock.sleep(RESTORE_POLL_MS, run.signal);
    const verification = await verifyLocalSnapshot(deps, name, run);
    corruptCheckLoop.wake();
    onVerified();
    return verification;
  };
};

type ScheduleDeps = Pick<Parameters<typeof createScheduledBackupPass>[0], 'state' | 'snapshotCreator'>;

const startPeriodic = (context: SnapshotContext, { ready, signal }: BackupDestination, deps: ScheduleDeps): Loop => {
  const { backupPolicy: policy } = context;
  const replicas = () => getBackupReplicas(context);
  const runPass = createScheduledBackupPass({
    ...deps,
    store: context.stores.backups,
    idleDetector: createIdleDetector(context.etcd, () => replicas().map(({ name }) => name)),
    clock: context.clock,
    logger: context.logger.child({ component: 'backup' }),
    replicas,
    cluster: () => getLineage(context),
  });
  const isDueSoon = (): boolean =>
    policy.now().enabled && (deps.state.now().nextAtMs ?? 0) - context.clock.now() < 2 * MAX_SCHEDULE_PAUSE_MS;
  return runLoop({
    name: 'backup',
    everyMs: policy.checkIntervalMs,
    pause: { until: context.observer.changes, unless: isDueSoon, maxMs: MAX_SCHEDULE_PAUSE_MS },
    signal,
    wake: policy.changes(signal),
    // Failures are logged where they occur, and the backup state determines the retry time.
    logger: { warn: () => undefined, info: () => undefined },
    backoff: { baseMs: CHECK_INTERVAL_MS.min, maxMs: CHECK_INTERVAL_MS.max },
    run: async (loopSignal) => {
      await ready;
      await context.untilServing(loopSignal);
      // Publish the state first, because on-demand backups run only on replicas that have reported a directory.
      await deps.state.publish(loopSignal);
      await runPass(loopSignal);
    },
  });
};

/** Watches the cluster policy and applies each change to this replica immediately. */
const watchPolicy = (
  context: SnapshotContext,
  { policies, state }: { readonly policies: BackupPolicyStore; readonly state: LocalBackupState },
): void => {
  const { backupPolicy: policy } = context;
  runLoop({
    name: 'backup policy',
    everyMs: POLICY_WATCH_RETRY_MS,
    signal: context.signal,
    logger: context.logger.child({ component: 'backup' }),
    run: async (signal) => {
      for await (const found of policies.follow(signal)) {
        policy.applyClusterPolicy(found);
        state.setPolicy(policy.planning());
        await policy.remember();
      }
    },
  });
};

/** Refreshes the cached backup status periodically. It runs on every replica, because each one serves health checks. */
const startStatusLoops = (context: SnapshotContext, state: LocalBackupState, readKitStatus: ReadKitStatus): Loop => {
  const deps = {
    store: context.stores.backups,
    getLineage: () => getLineage(context),
    replicas: () => getBackupReplicas(context),
  };
  const readSnapshots = createSnapshotReader(deps, deps.store.readCached);
  const computeStatus = createStatusCalculator();
  const common = {
    everyMs: CHECK_INTERVAL_MS.max,
    signal: context.signal,
    logger: context.logger.child({ component: 'backup' }),
  };
  runLoop({
    ...common,
    name: 'backup records',
    run: (signal) => context.untilServing(signal).then(() => deps.store.follow(signal)),
  });
  const statusLoop = runLoop({
    ...common,
    name: 'backup status',
    run: async (signal) => {
      await context.untilServing(signal);
      const states = await readBackupStates(deps, signal);
      const snapshots = await readSnapshots(signal);
      context.backupMonitor.updateLocalState(state.now());
      context.backupMonitor.updateClusterStatus({
        states,
        status: computeStatus(states, snapshots, context.clock.now()),
        places: summarizeBackupRedundancy(states, snapshots, context.clock.now()),
        ...(await readContinuousStatus(context, signal)),
        ...(await readKitStatus(signal)),
      });
      context.observer.rebuildStatus();
      if (context.observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader))
        await cleanUpRemovedReplicas(deps, snapshots, signal);
    },
  });
  // A new kit ends the incident about the missing kit immediately.
  runLoop({
    ...common,
    name: 'recovery kit watch',
    run: async (signal) => {
      await context.untilServing(signal);
      for await (const _ of context.etcd.watch({ prefix: keys.recoveryKit, signal })) statusLoop.wake();
    },
  });
  return statusLoop;
};
