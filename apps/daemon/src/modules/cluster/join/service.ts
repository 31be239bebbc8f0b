import { createHash } from 'node:crypto';
import type { JoinPhase } from '@quorate/core/cluster/join-saga';
import { findStandbyBlocker } from '@quorate/core/cluster/standby';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { ServiceContext } from '../../../platform/context';
import type { AccessService } from '../../access/access';
import type { WithClusterStores } from '../stores';
import { createPushedJoinHandler, type PushedJoinHandlerDeps } from './pushed-join-handler';
import { saveRejoinTicket } from './rejoin-ticket';
import { createRemoteJoins } from './remote-join';
import { createReplicaHandlers, type JoinReports, type ReplicaHandlersDeps } from './replica-handlers';
import { createJoinTokens, verifyJoinToken } from './tokens';
import type { JoinTokensStore } from './tokens-store';
import { undoJoin } from './undo-join';

/** The delay before a restart, which gives the response to the join request time to be sent. */
const RESTART_DELAY_MS = 300;

type JoinContext = Pick<
  ServiceContext,
  | 'ca'
  | 'clock'
  | 'config'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'generation'
  | 'generationSinceMs'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'replicaUrls'
  | 'restart'
  | 'self'
  | 'signal'
> &
  WithClusterStores & { readonly access: Pick<AccessService, 'getBlockReason'> };

type JoinServiceDeps = Pick<ReplicaHandlersDeps, 'clusterKeyText' | 'timers' | 'view'> & {
  /** The parts of this replica's status that other modules provide. */
  readonly statusSources: Pick<
    ReplicaHandlersDeps,
    'certificates' | 'disks' | 'etcdData' | 'getEtcdFailure' | 'leaderGap' | 'links' | 'programs' | 'reclaim'
  >;
  /** The version of the etcd binary that this host starts. */
  readonly etcdVersion: string;
  /** The operations that are needed when another cluster asks this host to join. */
  readonly host: Pick<PushedJoinHandlerDeps, 'describeHost' | 'lines' | 'requireReplaceableData'>;
  /** Returns whether hosts can install Quorate from this replica. */
  readonly canServeInstaller: () => boolean;
  /** Wakes the membership loop, because a learner may have caught up or a join has finished. */
  readonly wakeMembership: () => void;
};

/** Restored data may contain join tokens that were revoked or used, until the restore has been finalized. */
const rejectDuringRestore = (store: JoinTokensStore, access: JoinContext['access']): JoinTokensStore => ({
  ...store,
  get: async (id, read) => {
    const reason = access.getBlockReason();
    if (reason !== null) throw reason;
    return store.get(id, read);
  },
});

/**
 * Creates the join service of a replica. The service manages join tokens, admits joining hosts, adopts remote hosts,
 * and handles requests for this host to join another cluster.
 */
export const createJoinService = (context: JoinContext, deps: JoinServiceDeps) => {
  const { ca, clock, config, etcd, observer, replicaUrls, self, stores } = context;
  const { timers } = deps;
  const { cluster_token: clusterToken } = config.etcd;
  const logger = context.logger.child({ component: 'join' });
  const presentedTokens = rejectDuringRestore(stores.tokens, context.access);
  const clusterSideDeps = {
    etcd,
    joins: stores.joins,
    tokens: presentedTokens,
    clock,
    logger,
    recordEvent: context.events.record,
    failpoint: context.failpoint,
    wakeMembership: deps.wakeMembership,
    members: () => observer.feed.get().members,
  };
  const joins = async (signal: AbortSignal) => (await stores.joins.list({ signal })).records.map(({ value }) => value);
  const versions = () => ({ quorate: QUORATE_VERSION, etcd: observer.etcdStatus()?.version ?? deps.etcdVersion });
  const isInContact = (memberId: string) => memberId === self().memberId || observer.isResponding(memberId);
  const undo = (join: { readonly joinId: string; readonly reason: string }, signal: AbortSignal): Promise<JoinPhase> =>
    undoJoin(clusterSideDeps, join, signal);
  const tokens = createJoinTokens({
    store: stores.tokens,
    clock,
    eventToPut: context.events.toPut,
    // A getter, because the CA can be rotated while the replica runs.
    get caFingerprint() {
      return ca().fingerprint;
    },
    clusterToken,
    replicaUrls,
    findStandbyBlocker: () => findStandbyBlocker(observer.feed.get().members),
    installerCaSha256: () =>
      deps.canServeInstaller() ? createHash('sha256').update(ca().certPem).digest('hex') : null,
  });
  const reports: JoinReports = new Map();
  const { generation, generationSinceMs } = context;
  return {
    tokens,
    /**
     * Verifies the token that a host presents to become a node. Throws `JOIN_TOKEN_INVALID`, also for a replica token.
     */
    verifyNodeToken: (presented: { readonly plaintext: string; readonly joinId: string }, signal: AbortSignal) =>
      verifyJoinToken({ store: presentedTokens, clock }, { ...presented, kind: 'node' }, signal),
    undo,
    /** Returns the latest progress report of a join, or null if the joining host reports to another replica. */
    getJoinReport: (joinId: string) => reports.get(joinId) ?? null,
    /** The handlers for requests from joining hosts and other replicas. */
    peers: createReplicaHandlers(
      {
        ...clusterSideDeps,
        ...deps,
        ...deps.statusSources,
        self,
        ca,
        generation,
        generationSinceMs,
        versions,
        replicaUrls,
      },
      { clock, clusterToken, isInContact, timers, versions, liveJoins: joins },
      reports,
    ),
    adopt: createRemoteJoins({
      clock,
      logger,
      signal: context.signal,
      caFingerprint: () => ca().fingerprint,
      clusterToken,
      names: () => observer.feed.get().members.map(({ name }) => name),
      tokens,
      undo,
      joins,
      progress: (joinId) => observer.feed.get().joins.find((join) => join.joinId === joinId) ?? null,
    }),
    /** The handler for requests for this host to join another cluster. */
    host: createPushedJoinHandler({
      ...deps.host,
      clock,
      logger,
      dataDir: context.paths.dataDir,
      localName: config.etcd.name,
      localCaFingerprint: () => ca().fingerprint,
      restartSoon: () => context.restart('join-pushed', RESTART_DELAY_MS),
    }),
    /** Makes this replica rejoin its cluster at the next start, without its current data. */
    scheduleRejoin: (ticket: RejoinTicket): Promise<void> =>
      saveRejoinTicket(
        { dataDir: context.paths.dataDir, name: self().name, formerName: config.etcd.name, nowMs: clock.now() },
        ticket,
      ),
  };
};
export type JoinService = ReturnType<typeof createJoinService>;
