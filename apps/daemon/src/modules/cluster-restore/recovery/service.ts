/**
 * Connects the quorum recovery service to a running replica, and reports a completed recovery to the audit log and the
 * health checks.
 */
import { setMaxListeners } from 'node:events';
import type { OtherMember } from '@quorate/core/cluster-restore/recovery/recovery-plan';
import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { PeerRecoverySchema } from '@quorate/core/cluster-restore/recovery/wire';
import { succeeds } from '@quorate/core/errors/attempt';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { ServiceContext } from '../../../platform/context';
import type { WithCertificateStores } from '../../certificates/stores';
import type { WithClusterStores } from '../../cluster/stores';
import { type AuditRecoveryDeps, auditDismissals, auditRecovery } from './audit-recovery';
import { readLatestOtherGeneration } from './generation-evidence';
import type { RecoveryJournal } from './journal';
import type { ClusterSurvey, PeerState } from './plan';
import { createQuorumLossTimer, type QuorumLossTimer } from './quorum-loss-timer';
import { findRebuildPauseWarning } from './rebuild-member';
import type { RecoverDeps } from './recover-member';
import { createRecoveryService, type RecoveryService } from './recovery-service';
import { readRecoveryState } from './recovery-state';

/**
 * The default wait before a recovery is allowed. It covers several elections or a quick reboot, after which no recovery
 * is needed.
 */
const DEFAULT_QUORUM_LOSS_MS = 20_000;
/** The timeout for another replica's report. That replica reads its Raft log from a disk that may be slow. */
const PEER_TIMEOUT_MS = 5_000;
/** The timeout of the read that tests for quorum. With quorum, the read takes milliseconds. */
const READ_TIMEOUT_MS = 2_000;
/** The timeout of an order to another replica, which includes stopping its etcd. */
const ORDER_TIMEOUT_MS = 20_000;
/** The delay that lets the response and its audit entry be sent before the replica restarts. */
const RESTART_DELAY_MS = 500;

type RecoveryContext = Pick<
  ServiceContext,
  'ca' | 'client' | 'config' | 'events' | 'generation' | 'logger' | 'observer' | 'paths' | 'restart' | 'self' | 'signal'
> &
  WithCertificateStores &
  WithClusterStores & { readonly recoveryJournal: RecoveryJournal };

type RecoveryOptions = {
  readonly peerUrl: string;
  /** How long the quorum must have been lost before a recovery is allowed. The default is 20 seconds. */
  readonly neededMs: number | undefined;
  readonly stopEtcd: () => Promise<void>;
  /** Returns what else prevents a recovery on this replica, or null if nothing does. */
  readonly findBlocker: () => string | null;
  readonly getLocalReport: () => Promise<SurvivorReport>;
  /** Probes another member's ports and asks for its generation. */
  readonly probeMember: (
    member: KnownMember,
    options: { readonly client: Pick<ReplicaClient, 'call'>; readonly clusterId: string; readonly signal: AbortSignal },
  ) => Promise<OtherMember>;
  /**
   * Creates the dependencies for rebuilding this host's member. `report` receives a message for each step.
   * @throws AppError `ETCD_NOT_FOUND` if etcd or etcdutl is missing.
   */
  readonly createRecoverDeps: (report: (line: string) => void) => Promise<RecoverDeps>;
};

/** Creates the quorum recovery service and starts measuring how long the quorum has been lost. */
export const startRecoveryService = (context: RecoveryContext, options: RecoveryOptions): RecoveryService => {
  const { recoveryJournal, client, signal: stopSignal } = context;
  const lossTimer = createQuorumLossTimer(systemClock);
  void trackQuorumLoss(context, lossTimer);
  return createRecoveryService({
    clock: systemClock,
    logger: context.logger.child({ component: 'recovery' }),
    signal: stopSignal,
    selfName: context.self().name,
    generation: context.generation,
    dataDir: context.paths.dataDir,
    peerUrl: options.peerUrl,
    clusterToken: context.config.etcd.cluster_token,
    journal: recoveryJournal,
    lossTimer,
    neededMs: options.neededMs ?? DEFAULT_QUORUM_LOSS_MS,
    findBlocker: () => options.findBlocker() ?? checkNotOnlyVoter(context),
    getLocalReport: options.getLocalReport,
    surveyCluster: (signal) => surveyCluster(context, options, signal),
    canReadWithQuorum: (signal) =>
      succeeds(context.stores.ca.get({ signal: AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)]) })),
    order: (url, order, signal) =>
      client().call({
        url,
        method: 'POST',
        path: '/v1/replica/recovery',
        body: order,
        schema: PeerRecoverySchema,
        signal,
        timeoutMs: ORDER_TIMEOUT_MS,
      }),
    createRecoverDeps: () =>
      options.createRecoverDeps(
        (line) =>
          void recoveryJournal
            .note(line)
            .catch(warnAndContinue(context.logger, 'failed to write to the recovery journal')),
      ),
    stopEtcd: options.stopEtcd,
    restartSoon: () => context.restart('recovered', RESTART_DELAY_MS),
  });
};

const trackQuorumLoss = async (
  { observer, recoveryJournal, logger, signal }: RecoveryContext,
  lossTimer: QuorumLossTimer,
): Promise<void> => {
  for await (const { quorum, leaderId } of observer.feed.watch(signal)) {
    const isLost = !quorum.hasQuorum || leaderId === null;
    lossTimer.note(isLost);
    // A failed write is retried at the next status update.
    if (!isLost && quorum.voters > 1)
      await recoveryJournal
        .markPast()
        .catch((error: unknown) => logger.warn({ err: error }, 'failed to mark the last recovery as complete'));
  }
};

const checkNotOnlyVoter = ({ observer }: RecoveryContext): string | null =>
  observer.feed.get().quorum.voters === 1
    ? 'recovery does not apply, because this host is the only voter; check why its etcd is not running'
    : null;

/** Collects the reports of this replica and of all other members. */
const surveyCluster = async (
  context: RecoveryContext,
  { getLocalReport, probeMember }: RecoveryOptions,
  callerSignal: AbortSignal,
): Promise<ClusterSurvey> => {
  const { memberId } = context.self();
  const { dataDir } = context.paths;
  // All addresses of all members are probed at once, and each probe adds a listener to the signal.
  const signal = AbortSignal.any([callerSignal]);
  setMaxListeners(0, signal);
  const queryPeer = async (member: KnownMember): Promise<PeerState> => {
    const { id, name, role, replicaUrl: url } = member;
    const client = context.client();
    const request = {
      method: 'GET',
      path: '/v1/replica/recovery',
      schema: PeerRecoverySchema,
      signal,
      timeoutMs: PEER_TIMEOUT_MS,
    } as const;
    const [probe, response] = await Promise.all([
      probeMember(member, { client, clusterId: context.ca().clusterId, signal }),
      url === null ? null : client.call({ url, ...request }).catch(() => null),
    ]);
    const { reachableAddresses, generation } = probe;
    return {
      id,
      name,
      role,
      replicaUrl: url,
      report: response?.report ?? null,
      rejection: response?.rejection ?? null,
      reachableAddresses: [...reachableAddresses],
      generation,
    };
  };
  const others = context.observer.members().filter(({ id }) => id !== memberId);
  const [local, state, peers] = await Promise.all([
    getLocalReport(),
    readRecoveryState(dataDir),
    Promise.all(others.map(queryPeer)),
  ]);
  return {
    local,
    others: peers,
    usedGeneration: Math.max(state?.toGeneration ?? 0, await readLatestOtherGeneration(dataDir)),
    pauseWarning: await findRebuildPauseWarning(context.paths),
  };
};

/**
 * Writes the audit entry and the event for a completed recovery, and the audit entries for dismissals, after
 * the replica has started serving. A failure is logged, and the next startup retries.
 */
export const auditRecoveryAtStartup = async (
  context: RecoveryContext,
  appendAudit: AuditRecoveryDeps['appendAudit'],
): Promise<void> => {
  await auditRecovery({
    journal: context.recoveryJournal,
    selfName: context.self().name,
    appendAudit,
    recordEvent: context.events.record,
  }).catch((error: unknown) =>
    context.logger.warn({ err: error }, 'failed to record the recovery in the event and audit logs'),
  );
  await auditDismissals(context.paths.dataDir, { selfName: context.self().name, appendAudit }).catch((error: unknown) =>
    context.logger.warn({ err: error }, 'failed to record the dismissal of a generation in the audit log'),
  );
};

/**
 * Returns the time and the previous generation of the recovery that created `generation`, or null if no recovery
 * created it. The health checks use the result.
 */
export const findRecoveryOfGeneration = (
  journal: RecoveryJournal,
  generation: number,
): { readonly atMs: number; readonly fromGeneration: number } | null => {
  const latest = journal.current();
  if (latest === null || latest.outcome !== 'done' || latest.parameters.toGeneration !== generation) return null;
  return { atMs: latest.requestedAtMs, fromGeneration: latest.parameters.fromGeneration };
};
