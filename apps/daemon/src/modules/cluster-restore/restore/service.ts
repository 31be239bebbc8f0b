/**
 * Connects the cluster restore service to the replica. The file also provides the restore steps that run at startup
 * (before etcd starts and after it serves the restored data) and at shutdown.
 */

import { dirname, join, resolve } from 'node:path';
import { RestorePlanSchema, RestorePreviewSchema, RestoreStartedOutputSchema } from '@quorate/core/api/restore';
import { isUp } from '@quorate/core/cluster/member';
import {
  RestoreProgressSchema,
  type RestoreReadiness,
  RestoreReadinessSchema,
} from '@quorate/core/cluster-restore/restore/wire';
import { errorChain } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import { RESTORE_CONTENDER } from '@quorate/core/tasks/exclusion';
import { QUORATE_VERSION } from '@quorate/core/version';
import { verifyEtcdStarts } from '@quorate/etcd/private-etcd';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { createSnapshotHasher } from '@quorate/etcd/snapshot-hasher';
import { readStorageVersion, restoreAndCheckVersion } from '@quorate/etcd/snapshot-version';
import { inspectStoredSnapshot, restoreStoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { findEtcdutl } from '@quorate/host/executable';
import { systemClock } from '@quorate/kit/clock';
import { memoizeByFile } from '@quorate/kit/file-stamp';
import { stat } from '@quorate/kit/isolated-fs';
import { runLoop } from '@quorate/kit/loop';
import { readFormerCas } from '@quorate/pki/ca-trust';
import type { ContextOf, ServiceContext } from '../../../platform/context';
import { readSpareBytes, requireSpareBytes } from '../../../platform/spare-space';
import { requireSupportedSnapshot } from '../../cluster-backups/snapshots/supported-version';
import type { WithBackupStores } from '../../cluster-backups/stores';
import { beginReview } from '../review/apply-review';
import { createReviewService } from '../review/service';
import type { WithRestoreStores } from '../stores';
import { type BootDeps, resumeRestoreAtBoot } from './boot';
import { type FinishDeps, finalizeRestoredData, finishRestore } from './finish';
import { type Journal, openJournal } from './journal';
import { createOutcomeRegister } from './outcome-register';
import { readManifest } from './plan';
import { createPreviews, type PreviewDeps } from './previews';
import type { RestoreServiceDeps } from './restore-context';
import { createRestoreService } from './restore-service';
import { isPendingOutcome } from './store';
import { waitForLeader } from './wait-for-leader';

const FOLLOW_INTERVAL_MS = 1_000;
const PEER_TIMEOUT_MS = 2_000;
/** One missed response refuses the restore, and the replica may be busy verifying the backup that was just created. */
const READINESS_TIMEOUT_MS = 5_000;
/** The timeout for planning on another replica, which reads the entire snapshot. */
const PLAN_TIMEOUT_MS = 5 * 60_000;
const FLUSH_TIMEOUT_MS = 2_000;
/** What etcd preallocates for the write-ahead logs of the restored data and of its test start. */
const STAGING_WAL_BYTES = 256 * 2 ** 20;
/** The delay that lets the response to an order be sent before the replica restarts. */
const RESTART_DELAY_MS = 30;

type BootContext = Pick<ServiceContext, 'config' | 'failpoint' | 'paths'> & Pick<BootDeps, 'report' | 'setGeneration'>;

/**
 * Opens this replica's restore journal and resumes an interrupted or committed restore. Must run before anything reads
 * etcd's data.
 */
export const openJournalAndResumeRestore = async ({
  paths,
  config,
  failpoint,
  ...options
}: BootContext): Promise<Journal> => {
  const journal = await openJournal({ dataDir: paths.dataDir, clock: systemClock, failpoint });
  await resumeRestoreAtBoot({ ...options, journal, etcdDir: paths.etcdDataDir, selfName: config.etcd.name, failpoint });
  return journal;
};

type RestoreModuleContext = Pick<
  ServiceContext,
  | 'ca'
  | 'client'
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'generation'
  | 'generationSinceMs'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'restart'
  | 'searchPath'
  | 'self'
  | 'signal'
  | 'snapshots'
> &
  WithBackupStores &
  WithRestoreStores & {
    /** This replica's state of the latest restore. */
    readonly journal: Journal;
    readonly operations: ServiceContext['operations'];
  } & ContextOf<typeof createReviewService>;

type RestoreOptions = Pick<RestoreServiceDeps, 'getEtcdFailure' | 'createSafetyBackup'> & {
  /** The path of this host's etcd binary. */
  readonly binary: string;
  readonly etcdVersion: string;
  readonly recovered: () => Promise<RestoreReadiness['recovered']>;
  /** Returns this replica's current backup directory. */
  readonly snapshotDir: () => string;
};

/**
 * Creates the restore service and starts the loop that polls for the outcome of an unfinished restore. The loop ends
 * when the replica stops.
 */
export const startRestoreService = (context: RestoreModuleContext, options: RestoreOptions) => {
  const { client, config, journal, observer, paths, searchPath, snapshots, stores } = context;
  const logger = context.logger.child({ component: 'restore' });
  const { backups, restores: store } = stores;
  const deps: RestoreServiceDeps & Pick<PreviewDeps, 'fetchPreview'> = {
    journal,
    etcdDir: paths.etcdDataDir,
    selfName: config.etcd.name,
    generation: context.generation,
    generationSinceMs: context.generationSinceMs,
    clusterToken: config.etcd.cluster_token,
    failpoint: context.failpoint,
    logger,
    clock: context.clock,
    signal: context.signal,
    restartSoon: () => context.restart('restored', RESTART_DELAY_MS),
    getSnapshotPath: (name) => join(options.snapshotDir(), name),
    // Cache the result. The file can have hundreds of megabytes, and it is inspected for the plan, for the request and
    // during preparation.
    inspect: memoizeByFile((file, signal: AbortSignal) => inspectStoredSnapshot(file, snapshots.keys, signal)),
    readStorageVersion,
    getVerification: async (name, signal) =>
      (await backups.find(config.etcd.name, name, signal))?.record?.verification ?? null,
    fetch: ({ replicaUrl, operationId }, signal) =>
      client().stream({ url: replicaUrl, path: `/v1/replica/restore/${operationId}/file`, signal }),
    createMember: async (member, signal) => {
      await requireStagingSpace(context, member.file);
      // The plan has checked the version in the manifest. Without a manifest, the coordinator checks the data.
      if (dirname(member.file) === resolve(options.snapshotDir()) && (await readManifest(member.file)) === null)
        await requireSupportedSnapshot(snapshots.open, member.file, signal);
      const etcdutl = { binary: await findEtcdutl(options.binary, searchPath), path: searchPath };
      const restore = () => restoreStoredSnapshot({ ...snapshots, etcdutl }, member, signal);
      // Verify the data before this replica reports that it is prepared. After the commit, unusable data would stop all
      // replicas.
      await restoreAndCheckVersion({ ...member, binary: options.binary }, restore);
      await verifyEtcdStarts(
        { binary: options.binary, path: searchPath, dataDir: member.dataDir, name: member.name, logger },
        signal,
      );
    },
    members: () => observer.feed.get().members,
    joins: () => observer.feed.get().joins.length,
    hasQuorum: () => observer.feed.get().quorum.hasQuorum,
    store,
    register: createRegisterForReplica(context),
    findConflict: (signal) => context.operations.findConflict(RESTORE_CONTENDER, { signal }),
    host: () => describeHost(context, options),
    ...createPeerCalls(client),
    createSafetyBackup: options.createSafetyBackup,
    getEtcdFailure: options.getEtcdFailure,
    findReplicaWithBackup: async (name, signal) => {
      if (await exists(join(options.snapshotDir(), name))) return null;
      const replicasWithCopy = (await backups.list(signal))
        .filter((copy) => copy.name === name)
        .map(({ replica }) => replica);
      const { members } = observer.feed.get();
      return (
        members.find(
          (member) =>
            !member.isSelf && member.role === 'voter' && isUp(member) && replicasWithCopy.includes(member.name),
        )?.replicaUrl ?? null
      );
    },
  };
  const service = createRestoreService(deps);
  context.operations.registerRestores(service.findPending);
  const isUnfinished = (): boolean => service.isInProgress() || journal.current()?.isReported === false;
  // The cluster status shows a restore as soon as it is in the journal.
  const pause = { until: observer.changes, unless: isUnfinished };
  runLoop({ name: 'restore', everyMs: FOLLOW_INTERVAL_MS, pause, signal: context.signal, logger, run: service.follow });
  const review = createReviewService(context);
  return {
    ...service,
    ...createPreviews({
      ...deps,
      etcd: context.etcd,
      snapshots,
      planChecks: service.plan,
      listReviewed: review.changes,
    }),
    review,
    accept: review.accept,
    status: async (signal: AbortSignal) => ({ ...(await service.status(signal)), review: await review.get(signal) }),
  };
};
/** The restore service, together with the previews and the review of its changes. */
export type ClusterRestore = ReturnType<typeof startRestoreService>;

type PeerCalls = Pick<
  RestoreServiceDeps,
  'fetchReadiness' | 'fetchProgress' | 'order' | 'fetchPlan' | 'forwardRequest'
> &
  Pick<PreviewDeps, 'fetchPreview'>;

/** Creates the functions that call the restore endpoints of other replicas. */
export const createPeerCalls = (client: ServiceContext['client']): PeerCalls => ({
  fetchReadiness: (url, signal) =>
    client().call({
      url,
      method: 'GET',
      path: '/v1/replica/restore',
      schema: RestoreReadinessSchema,
      signal,
      timeoutMs: READINESS_TIMEOUT_MS,
    }),
  fetchProgress: (url, id, signal) =>
    client().call({
      url,
      method: 'GET',
      path: `/v1/replica/restore/${id}`,
      schema: RestoreProgressSchema,
      signal,
      timeoutMs: PEER_TIMEOUT_MS,
    }),
  order: (url, order, signal) =>
    client().call({
      url,
      method: 'POST',
      path: '/v1/replica/restore',
      body: order,
      schema: RestoreProgressSchema,
      signal,
      timeoutMs: PEER_TIMEOUT_MS,
    }),
  fetchPlan: (url, name, signal) =>
    client().call({
      url,
      method: 'GET',
      path: `/v1/replica/restore/plan?name=${encodeURIComponent(name)}`,
      schema: RestorePlanSchema,
      signal,
      timeoutMs: PLAN_TIMEOUT_MS,
    }),
  fetchPreview: (url, body, signal) =>
    client().call({
      url,
      method: 'POST',
      path: '/v1/replica/restore/preview',
      body,
      schema: RestorePreviewSchema,
      signal,
      timeoutMs: PLAN_TIMEOUT_MS,
    }),
  forwardRequest: (url, body, signal) =>
    client().call({
      url,
      method: 'POST',
      path: '/v1/replica/restore/requested',
      body,
      schema: RestoreStartedOutputSchema,
      signal,
      timeoutMs: PLAN_TIMEOUT_MS,
    }),
});

const exists = (file: string): Promise<boolean> => succeeds(stat(file));

/** Checks the space again, because the safety backup and guests have written since the plan. Decoding checks it too. */
const requireStagingSpace = async ({ paths }: RestoreModuleContext, file: string): Promise<void> => {
  const bytes = 2 * (await stat(file)).size + STAGING_WAL_BYTES;
  await requireSpareBytes(paths, { path: paths.etcdDataDir, bytes, action: 'preparing the restore' });
};

/** Collects this replica's readiness report for a restore. */
const describeHost = async (context: RestoreModuleContext, options: RestoreOptions) => ({
  name: context.self().name,
  generation: context.generation,
  isLearner: context.observer.feed.get().servedBy.role !== 'voter',
  caFingerprint: context.ca().fingerprint,
  formerCas: [...(await readFormerCas(context.paths.caCertFile))],
  hasCaKey: context.ca().keyPem !== null,
  clusterKeyId: context.clusterKey()?.keyId ?? null,
  freeBytes: await readSpareBytes(context.paths, context.paths.etcdDataDir),
  versions: { quorate: QUORATE_VERSION, etcd: options.etcdVersion },
  recovered: await options.recovered(),
  problem: await findRestoreBlocker(context, options),
});

/** Returns what prevents a restore on this replica, or null if nothing does. */
const findRestoreBlocker = async (
  context: RestoreModuleContext,
  { binary }: RestoreOptions,
): Promise<string | null> => {
  // This only informs the plan, which must also work while etcd is down. The start of the restore checks again.
  const conflict = await context.operations
    .findConflict(RESTORE_CONTENDER, { serializable: true, signal: context.signal })
    .catch(
      (error: unknown) => void context.logger.debug({ chain: errorChain(error) }, 'failed to read the operations'),
    );
  if (conflict) return conflict.message;
  return findEtcdutl(binary, context.searchPath).then(
    () => null,
    () => 'etcdutl was not found next to the etcd binary or on PATH',
  );
};

/** Creates the register that stores the outcome of a restore in etcd. */
const createRegisterForReplica = ({
  clock,
  events,
  stores,
}: Pick<ServiceContext, 'clock' | 'events'> & WithRestoreStores) =>
  createOutcomeRegister({ store: stores.restores, clock, compose: events.compose });

type StopEtcdDeps = Pick<ServiceContext, 'etcd' | 'logger'> & {
  readonly streamSnapshot: StreamSnapshot;
  /** Stops the loops that poll etcd. */
  readonly stopEtcdRequests: () => void;
};

/**
 * Stops etcd before the replica switches data. All replicas do this at the same time, so there is no successor for the
 * leader, and pending requests would wait for a quorum in vain. etcd is therefore killed instead of being shut down
 * gracefully. It is first made to flush its database file, from which events and audit entries are copied later.
 */
export const stopEtcdForDataSwitch = async (
  { etcd, logger, stopEtcdRequests, streamSnapshot }: StopEtcdDeps,
  killEtcd: () => Promise<void>,
): Promise<void> => {
  stopEtcdRequests();
  // Close the client first, so that no further write is acknowledged.
  etcd.close();
  const flushDatabase = async (): Promise<void> => {
    // etcd flushes its database when a snapshot starts, so the first chunk is enough.
    for await (const _ of streamSnapshot(AbortSignal.timeout(FLUSH_TIMEOUT_MS), createSnapshotHasher())) return;
  };
  await flushDatabase().catch((error: unknown) =>
    logger.warn({ chain: errorChain(error) }, 'etcd may not have flushed its latest writes to disk'),
  );
  await killEtcd();
};

export type FinishContext = Pick<ServiceContext, 'etcd'> &
  Pick<RestoreModuleContext, 'client' | 'clock' | 'events' | 'journal' | 'logger' | 'paths' | 'self' | 'stores'> & {
    readonly report: (line: string) => void;
  };

const createFinishDeps = (context: FinishContext): FinishDeps => ({
  journal: context.journal,
  store: context.stores.restores,
  register: createRegisterForReplica(context),
  beginReview: ({ id, by, isAccepted }, signal) =>
    beginReview(context, { id, acceptedBy: isAccepted === true ? by : null }, signal),
  waitForLeaderToFinalize: (id, signal) => {
    const isRecorded = async () => {
      const outcomeRecord = await context.stores.restores.getLatest({ signal });
      return outcomeRecord?.id === id && !isPendingOutcome(outcomeRecord.outcome);
    };
    return waitForLeader(context.etcd, isRecorded, signal);
  },
  etcdDir: context.paths.etcdDataDir,
  selfName: context.self().name,
  clock: context.clock,
  logger: context.logger.child({ component: 'restore' }),
  report: context.report,
});

/** Returns whether the replica has just switched to restored data that no replica has finalized yet. */
export const isRestoredInPlace = async (
  { journal, stores }: Pick<RestoreModuleContext, 'journal' | 'stores'>,
  signal: AbortSignal,
): Promise<boolean> => {
  const restore = journal.current();
  return restore?.phase === 'switched' && (await stores.restores.getLatest({ signal }))?.id !== restore.operation.id;
};

/** Finalizes the restored data. Must run as soon as etcd is available, before this replica writes anything else. */
export const finalizeRestoreAtStartup = (context: FinishContext, signal: AbortSignal): Promise<void> =>
  finalizeRestoredData(createFinishDeps(context), signal);
/** Marks a restore as done on this replica. Must run after the replica has started serving. */
export const markRestoreDone = (context: FinishContext): Promise<void> => finishRestore(createFinishDeps(context));
