/**
 * The service through which a user recovers from permanent quorum loss on a running replica. It decides whether a
 * recovery may start, and never starts one while a majority may still exist. It does not modify data itself:
 * `recover-member.ts` does that, as it does for the offline command.
 *
 * A recovery runs in this order:
 *
 * 1. The other surviving replicas stop their etcd ("stand aside"), then this replica stops its own.
 * 2. The new data is built and verified while the API keeps responding.
 * 3. The replica restarts, switches to the new data, and serves it.
 */
import type { RecoveryPlanOutput, RecoveryReport, RecoveryStatus } from '@quorate/core/api/recovery';
import { compareLogs } from '@quorate/core/cluster-restore/recovery/survivor-report';
import type { PeerRecovery, RecoveryOrder } from '@quorate/core/cluster-restore/recovery/wire';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { RecoveryJournal, RecoveryRequester } from './journal';
import {
  assertPlanAccepted,
  buildRecoveryPlan,
  type ClusterSurvey,
  findPeersToStop,
  listMembers,
  type PeerState,
} from './plan';
import type { QuorumLossTimer } from './quorum-loss-timer';
import type { RecoverDeps } from './recover-member';
import { prepareRequestedRecovery } from './run-recovery';
import { createStandAside, type StandAside, type StandAsideDeps } from './stand-aside';
import { describeRecovery } from './status';

export type RecoveryServiceDeps = Omit<StandAsideDeps, 'findStopBlocker'> & {
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly selfName: string;
  readonly generation: number;
  readonly dataDir: string;
  readonly peerUrl: string;
  /** The etcd cluster token of the current data. The token of the new cluster is derived from it. */
  readonly clusterToken: string;
  readonly journal: RecoveryJournal;
  readonly lossTimer: QuorumLossTimer;
  /** How long this replica must have been without quorum before a recovery is allowed. */
  readonly neededMs: number;
  /** Returns what else prevents a recovery on this replica, or null if nothing does. */
  readonly findBlocker: () => string | null;
  readonly surveyCluster: (signal: AbortSignal) => Promise<ClusterSurvey>;
  readonly order: (url: string, order: RecoveryOrder, signal: AbortSignal) => Promise<PeerRecovery>;
  /**
   * Creates the dependencies for rebuilding the member.
   * @throws AppError `ETCD_NOT_FOUND` if etcd or etcdutl is missing.
   */
  readonly createRecoverDeps: () => Promise<RecoverDeps>;
};

type ApplyInput = { readonly confirm: string; readonly acceptLoss: boolean };

export type RecoveryService = StandAside & {
  readonly report: (signal: AbortSignal) => Promise<RecoveryReport>;
  readonly plan: (signal: AbortSignal) => Promise<RecoveryPlanOutput>;
  readonly apply: (input: ApplyInput, requester: RecoveryRequester, signal: AbortSignal) => Promise<RecoveryStatus>;
  readonly status: () => Promise<RecoveryStatus>;
  /**
   * Returns whether a recovery is about to switch the data. In that case, no other replica can take over
   * leadership.
   */
  readonly isSwitching: () => boolean;
};

/**
 * Creates the quorum recovery service. Its `apply` method throws `RECOVERY_REFUSED` or
 * `CONFIRMATION_REQUIRED` if the operation is not allowed.
 */
export const createRecoveryService = (deps: RecoveryServiceDeps): RecoveryService => {
  let isStarting = false;
  const isInProgress = (): boolean => isStarting || deps.journal.current()?.outcome === 'open';
  const standAside = createStandAside({
    ...deps,
    findStopBlocker: () => (isInProgress() ? 'the host is running its own recovery' : checkQuorumLoss(deps)),
  });
  const rejection = (): string | null => {
    const recoveringReplica = standAside.recoveringReplica();
    if (isInProgress()) return 'a recovery is already in progress on this host';
    return recoveringReplica === null
      ? checkQuorumLoss(deps)
      : `this host has stopped its etcd so that ${recoveringReplica} can recover the cluster`;
  };
  const status = () =>
    buildStatus(deps, { rejection: rejection(), recoveringHost: standAside.recoveringReplica() ?? undefined });
  return {
    ...standAside,
    report: async (signal) => listMembers(await deps.surveyCluster(signal)),
    plan: async (signal) => buildRecoveryPlan(await deps.surveyCluster(signal)),
    apply: async (input, requester, signal) => {
      const reason = rejection();
      if (reason !== null) throw rejectionError(reason);
      isStarting = true;
      try {
        await startRecovery(deps, { ...input, by: requester }, signal);
      } finally {
        isStarting = false;
      }
      return status();
    },
    status,
    isSwitching: isInProgress,
  };
};

const rejectionError = (message: string, hint?: string): AppError =>
  new AppError('RECOVERY_REFUSED', { message, ...(hint === undefined ? {} : { hint }) });

/** Returns why the quorum cannot be considered permanently lost, or null if a recovery is allowed. */
const checkQuorumLoss = ({ findBlocker, lossTimer, neededMs }: RecoveryServiceDeps): string | null => {
  const blocker = findBlocker();
  if (blocker !== null) return blocker;
  const lostForMs = lossTimer.elapsedMs();
  if (lostForMs === null) return 'the cluster has quorum, so no recovery is needed';
  if (lostForMs >= neededMs) return null;
  return `quorum was lost only ${Math.floor(lostForMs / 1_000)} s ago and may return automatically; recovery is allowed after ${Math.ceil(neededMs / 1_000)} s`;
};

type ApplyRequest = ApplyInput & { readonly by: RecoveryRequester };

const startRecovery = async (deps: RecoveryServiceDeps, request: ApplyRequest, signal: AbortSignal): Promise<void> => {
  const survey = await deps.surveyCluster(signal);
  const plan = buildRecoveryPlan(survey);
  assertPlanAccepted(plan, request);
  if (await deps.canReadWithQuorum(signal))
    throw rejectionError(
      'a majority of voters just confirmed a read, so the cluster has quorum and no recovery is needed',
    );
  const recoverDeps = await deps.createRecoverDeps();
  const others = findPeersToStop(survey);
  await stopPeers(deps, { others, survey, acceptLoss: request.acceptLoss }, signal);
  const { memberName, fromGeneration, toGeneration, losses } = plan;
  const clusterToken = `${deps.clusterToken.slice(0, 200)}-recovered-${deps.clock.now().toString(36)}`;
  const params = { memberName, peerUrl: deps.peerUrl, clusterToken, fromGeneration, toGeneration, losses };
  await deps.journal.begin({ by: request.by, parameters: params });
  if (plan.pauseWarning !== null) await deps.journal.note(plan.pauseWarning);
  for (const { name, id } of others) await deps.journal.note(`${name || id} has stopped its etcd for the recovery`);
  void rebuildAndRestart(deps, { others, recoverDeps }).catch((thrown: unknown) => {
    // The next startup resumes the recovery.
    if (!deps.signal.aborted)
      deps.logger.warn({ err: thrown }, 'the recovery did not complete; it will resume the next time quorated starts');
  });
};

/**
 * Orders the other replicas to stop their etcd, and compares their logs again after they have stopped. If any of them
 * fails, all are released.
 */
const stopPeers = async (
  deps: RecoveryServiceDeps,
  {
    others,
    survey,
    acceptLoss,
  }: { readonly others: readonly PeerState[]; readonly survey: ClusterSurvey; readonly acceptLoss: boolean },
  signal: AbortSignal,
): Promise<void> => {
  const { local } = survey;
  const results = await Promise.allSettled(
    others.map(async ({ name, replicaUrl }) => {
      const { report } = await deps.order(replicaUrl ?? '', { order: 'stop-etcd', report: local, acceptLoss }, signal);
      if (!acceptLoss && compareLogs(report, local) > 0)
        throw rejectionError(
          `its Raft log is newer (index ${report.lastIndex}) than the log on the recovering host (index ${local.lastIndex})`,
        );
      return name;
    }),
  );
  const failedIndex = results.findIndex(({ status }) => status === 'rejected');
  const failure = results[failedIndex];
  if (failure?.status !== 'rejected') return;
  await release(deps, others);
  throw rejectionError(
    `${others[failedIndex]?.name ?? 'another host'} did not stop its etcd for the recovery: ${toAppError(failure.reason).message}`,
    'Stop quorated on that host, then retry.',
  );
};

/**
 * Lets the other replicas start their etcd again. Never throws, because a replica that misses the order restarts after
 * a timeout.
 */
const release = async (deps: RecoveryServiceDeps, others: readonly PeerState[]): Promise<void> => {
  await Promise.all(
    others.map(({ replicaUrl }) =>
      deps.order(replicaUrl ?? '', { order: 'release' }, deps.signal).catch(() => undefined),
    ),
  );
};

/** Stops etcd, rebuilds the member and restarts the replica. The next startup finishes the recovery. */
const rebuildAndRestart = async (
  deps: RecoveryServiceDeps,
  { others, recoverDeps }: { readonly others: readonly PeerState[]; readonly recoverDeps: RecoverDeps },
): Promise<void> => {
  await deps.stopEtcd();
  await deps.journal.note('stopped etcd on this host');
  if (await prepareRequestedRecovery({ journal: deps.journal, recoverDeps }))
    await deps.journal.note('restarting Quorate to switch to the recovered data');
  else await release(deps, others);
  deps.restartSoon();
};

const buildStatus = async (
  deps: RecoveryServiceDeps,
  obstacles: Pick<RecoveryStatus, 'rejection' | 'recoveringHost'>,
): Promise<RecoveryStatus> => {
  const latest = deps.journal.current();
  return {
    name: deps.selfName,
    generation: deps.generation,
    lostForMs: deps.lossTimer.elapsedMs(),
    neededMs: deps.neededMs,
    ...obstacles,
    recovery: latest === null ? null : await describeRecovery(deps.dataDir, latest),
  };
};
