/**
 * The startup steps that run after etcd has been spawned: finishing a join, obtaining the keys and registering the
 * replica. `serveReplica` runs them before the replica reports that it is ready.
 */

import { JOINED_STEPS, WAITING_FOR_ETCD_STEP } from '@quorate/core/cluster/startup-steps';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { saveCaKey } from '@quorate/pki/ca-files';
import { isLocalFailure } from '../modules/cluster/join/failed-join';
import { readJoinerState, removeJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { removeTokenFile } from '../modules/cluster/join/token-file';
import { type FollowDeps, fetchCaKey, fetchClusterKey, followJoin } from '../modules/cluster/join/wait-for-promotion';
import { writeLocalReplicaRecord } from '../modules/cluster/membership/local-replica-record';
import { writeIdentity } from '../modules/cluster/supervisor/identity';
import { startSuspensionService } from '../modules/cluster/suspension/service';
import { reviewLossyRecovery } from '../modules/cluster-restore/recovery/review-recovery';
import { auditRecoveryAtStartup, findRecoveryOfGeneration } from '../modules/cluster-restore/recovery/service';
import { reviewRestoreAtStartup } from '../modules/cluster-restore/restore/review-at-startup';
import {
  finalizeRestoreAtStartup,
  isRestoredInPlace,
  markRestoreDone,
} from '../modules/cluster-restore/restore/service';
import { recordPushedJoinSuccess } from './pushed-join-options';
import { reconcileLocalCa, resolveClusterKey, saveReceivedClusterKey } from './reconcile-keys';
import { validateRecord } from './records';
import type { ReplicaContext } from './replica-context';
import type { ServeDeps } from './serve-deps';
import { createStartupRetry } from './startup-retry';

/**
 * How long a learner waits for the outcome of its join. This covers one request to a replica that does not respond, and
 * the next request to another replica.
 */
const JOIN_OUTCOME_TIMEOUT_MS = 8_000;
const STANDBY_POLL_INTERVAL_MS = 50;

/**
 * Waits until this replica is a voter or standby with the correct CA, and runs the startup steps that need etcd. A
 * joining replica completes its join here.
 */
export const completeStartup = async (deps: ServeDeps): Promise<void> => {
  const { runLog, signal, prepared, context, supervisor } = deps;
  const { recoveryJournal, generation, logger, paths } = context;
  const pendingJoin = await readJoinerState(paths.dataDir);
  if (pendingJoin !== null && prepared.identity.joinId === pendingJoin.joinId)
    await finishJoin(deps, pendingJoin.joinId);
  runLog.step(WAITING_FOR_ETCD_STEP);
  await supervisor.ready(signal);
  const { retry, retryOrDefer, retryOrDeferAlways } = createStartupRetry({
    signal,
    background: context.signal,
    logger,
    report: runLog.step,
  });
  const status = await retry('read the etcd status', () => context.etcd.status({ signal }));
  context.setMemberId(status.memberId.toString(16));
  await writeIdentity(paths.dataDir, {
    ...prepared.identity,
    hasServed: true,
    servedBy: status.version,
  });
  await retryOrDefer('put the recovered cluster on hold', () => reviewLossyRecovery(context, signal));
  if (status.isLearner) await startStandbyRouting(context, signal);
  if (context.ca().keyPem === null) await retry('download the CA key', () => downloadKeys(deps));
  const isNewCluster = await retryOrDefer('register the cluster CA', () => reconcileLocalCa(context, signal));
  if (isNewCluster === true)
    context.events.record({
      type: 'cluster.created',
      subject: context.ca().clusterId,
      detail: `Created on ${context.self().name}`,
    });
  await resolveClusterKey(
    context,
    (keyId, callSignal) => fetchClusterKey(createFollowDeps(deps, []), keyId, callSignal),
    signal,
  );
  const isRecovered = findRecoveryOfGeneration(recoveryJournal, generation) !== null;
  await retryOrDefer('check whether the cluster is a clone', async () =>
    startSuspensionService(
      context,
      { isRecovered, isRestoredInPlace: await isRestoredInPlace(context, signal) },
      signal,
    ),
  );
  await retryOrDefer('clean up the restored data', () => finalizeRestoreAtStartup(context, signal));
  await retryOrDefer('register this replica', () => writeLocalReplicaRecord(context, status.version, signal));
  await context.observer.poll(signal);
  if (context.access.isAwaitingRestore()) {
    // The leases of HA VMs are running out, so nodes are served during the review. They then reject the previous
    // generation, which is why an error must no longer roll the restore back.
    context.admitNodes();
    await retryOrDeferAlways('apply the revocations to the restored data', async () => {
      await reviewRestoreAtStartup({ ...context, validateRecord }, signal);
      context.access.start(context.signal);
      await context.access.catchUp(signal);
    });
  }
  await retryOrDefer('create the setup secret', () => context.access.ensureSetup(signal));
  await retryOrDefer('finish a pending restore', () => markRestoreDone(context));
  await retryOrDefer('finish a pending recovery', async () => {
    // The first attempt may have been deferred, and the audit entry ends the recovery.
    await reviewLossyRecovery(context, signal);
    await auditRecoveryAtStartup(context, (entry) =>
      context.auditLog.append(entry, undefined, { signal: context.signal }),
    );
  });
  await retryOrDeferAlways('read the cluster settings', () => context.clusterSettings.start(context, signal));
};

/**
 * Routes a standby's etcd requests through the leader. A learner without a join in progress must be a standby.
 *
 * @throws AppError `PARTIAL_JOIN` if this learner is not registered as a standby.
 */
const startStandbyRouting = async (
  { client, etcd, standbyRoute, observer, self, stores }: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const isRegisteredStandby = async () =>
    (await stores.duties.readLocal(signal)).duties.standbys?.some(({ memberId }) => memberId === self().memberId) ??
    false;
  // Another replica reported the end of the join, possibly before the local member applied the change.
  for (
    const deadlineMs = systemClock.monotonic() + JOIN_OUTCOME_TIMEOUT_MS;
    !(await isRegisteredStandby());
    await systemClock.sleep(STANDBY_POLL_INTERVAL_MS, signal)
  ) {
    if (!(await etcd.status({ signal })).isLearner) return;
    if (systemClock.monotonic() > deadlineMs)
      throw new AppError('PARTIAL_JOIN', {
        message: 'this replica is a learner, but its join record is missing',
        hint: 'Run "quorated join …" again.',
      });
  }
  standbyRoute.begin(async (leaderId) => {
    const observedUrl = observer.members().find(({ id }) => id === leaderId)?.replicaUrl;
    // The leader may have joined or changed its address while this standby was down.
    const storedUrl = (await stores.replicas.list({ serializable: true })).find(
      ({ memberId }) => memberId === leaderId,
    )?.replicaUrl;
    const [first = '', second] = new Set([observedUrl ?? [], storedUrl ?? []].flat());
    return client()
      .tunnel(first)
      .catch((error: unknown) => (second === undefined ? Promise.reject(error) : client().tunnel(second)));
  });
};

/**
 * Follows a join until this replica is a voter or standby and has the CA key and the cluster key. Restores the previous
 * data if the cluster rolled the join back.
 */
const finishJoin = async (deps: ServeDeps, joinId: string): Promise<void> => {
  const { context, runLog, signal } = deps;
  const { config, failpoint, logger, paths } = context;
  const { dataDir } = paths;
  const joinDeps = createFollowDeps(deps, (await readJoinerState(dataDir))?.response?.replicaUrls ?? []);
  runLog.setStage('joining');
  runLog.step('etcd started as a learner');
  logger.info('joined as learner');
  const state = await readJoinerState(dataDir);
  if (state && state.phase !== 'started') await writeJoinerState(dataDir, { ...state, phase: 'started' });
  try {
    runLog.step((await followJoin(joinDeps, joinId, signal)) === 'voter' ? JOINED_STEPS.voter : JOINED_STEPS.standby);
  } catch (error) {
    if (isAppError(error, 'JOIN_ROLLED_BACK'))
      await deps.joinFailureHandler.rollBack({ error, isFromEarlierRun: deps.resumesJoin });
    throw error;
  }
  failpoint('joiner:promoted');
  await downloadKeys(deps);
  failpoint('joiner:ca-key');
  const tokenFile = config.cluster_join?.token_path;
  if (tokenFile !== undefined) await removeTokenFile(tokenFile);
  await removeJoinerState(dataDir);
  await recordPushedJoinSuccess(context);
};

const createFollowDeps = ({ context, supervisor, runLog }: ServeDeps, urls: readonly string[]): FollowDeps => ({
  client: context.client,
  urls: () => context.otherReplicaUrls(urls),
  etcd: context.etcd,
  process: supervisor.process,
  clock: systemClock,
  failpoint: context.failpoint,
  report: runLog.step,
});

/**
 * Downloads the CA key and the cluster key over mutual TLS. A replica receives them only after its join has completed.
 */
const downloadKeys = async (deps: ServeDeps): Promise<void> => {
  const { signal, context, runLog } = deps;
  const { caCertFile: certFile, caKeyFile: keyFile, clusterKeyFile } = context.paths;
  const { keyPem, clusterKey } = await fetchCaKey(createFollowDeps(deps, []), signal);
  await context.reloadPki(await saveCaKey({ certFile, keyFile }, keyPem));
  runLog.step('CA key received');
  if (clusterKey !== null && (await saveReceivedClusterKey(clusterKeyFile, clusterKey)))
    runLog.step('cluster key received');
};

/**
 * Delays etcd's error while a join is in progress. The etcd of a removed learner fails permanently, often before this
 * host learns why. The cluster's response takes precedence, because only that response restores the old data. Without a
 * response, etcd's error is thrown and the next start asks again.
 */
export const awaitJoinOutcome = async (
  deps: ServeDeps,
  failure: { startup: Promise<void>; error: AppError },
): Promise<never> => {
  const isJoining = !isLocalFailure(failure.error) && (await readJoinerState(deps.context.paths.dataDir)) !== null;
  if (isJoining) await Promise.race([failure.startup, systemClock.sleep(JOIN_OUTCOME_TIMEOUT_MS, deps.signal)]);
  throw failure.error;
};
