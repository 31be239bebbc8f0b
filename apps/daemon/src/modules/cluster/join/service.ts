import { createHash } from 'node:crypto';
import { whyNoStandby } from '@quorate/core/cluster/standby';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import type { JoinPhase } from '@quorate/core/join/saga';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';
import { undoJoin } from './cluster-side';
import { createHostJoin, type HostJoinDeps } from './host-join';
import { createPullIn } from './pull-in';
import { createReplicaPort, type JoinReports, type ReplicaPortDeps } from './replica-port';
import { takeTicket } from './ticket';
import { createJoinTokens, proveToken } from './tokens';

/** The answer to the request that asked has left by then. */
const RESTART_AFTER_MS = 300;

type JoinHere = Pick<
  Here,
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
  WithClusterStores;

type Given = Pick<ReplicaPortDeps, 'clusterKeyText' | 'timers' | 'view'> & {
  /** What other rooms have this replica tell of itself in every status. */
  readonly told: Pick<
    ReplicaPortDeps,
    'certificates' | 'disks' | 'etcdData' | 'etcdTrouble' | 'links' | 'programs' | 'reclaim'
  >;
  /** Of the etcd that this host starts. */
  readonly etcdVersion: string;
  /** This host as one that another cluster asks to join it. */
  readonly host: Pick<HostJoinDeps, 'describeHost' | 'lines' | 'refuseLocalData'>;
  /** Whether hosts can install Quorate from this replica. */
  readonly canHandOn: () => boolean;
  /** A learner may have caught up, or a join is done. */
  readonly wakeMembership: () => void;
};

/** Opens the room: tokens, both sides of a join, pulling hosts in and being pulled. */
export const openJoinRoom = (here: JoinHere, given: Given) => {
  const { ca, clock, config, etcd, observer, replicaUrls, self, stores } = here;
  const { timers } = given;
  const { cluster_token: clusterToken } = config.etcd;
  const logger = here.logger.child({ component: 'join' });
  const side = {
    etcd,
    joins: stores.joins,
    tokens: stores.tokens,
    clock,
    logger,
    recordEvent: here.events.record,
    failpoint: here.failpoint,
    wakeMembership: given.wakeMembership,
    members: () => observer.feed.get().members,
  };
  const joins = async (signal: AbortSignal) => (await stores.joins.list({ signal })).records.map(({ value }) => value);
  const versions = () => ({ quorate: QUORATE_VERSION, etcd: observer.etcdStatus()?.version ?? given.etcdVersion });
  const isInContact = (memberId: string) => memberId === self().memberId || observer.isResponding(memberId);
  const undo = (join: { readonly joinId: string; readonly reason: string }, signal: AbortSignal): Promise<JoinPhase> =>
    undoJoin(side, join, signal);
  const tokens = createJoinTokens({
    store: stores.tokens,
    clock,
    eventToPut: here.events.toPut,
    // Not as it is now: it may be replaced while this runs.
    get caFingerprint() {
      return ca().fingerprint;
    },
    clusterToken,
    replicaUrls,
    whyNoStandby: () => whyNoStandby(observer.feed.get().members),
    handsOn: () => (given.canHandOn() ? createHash('sha256').update(ca().certPem).digest('hex') : null),
  });
  const reports: JoinReports = new Map();
  const { generation, generationSinceMs } = here;
  return {
    tokens,
    /** The token that a host shows to become a node. Throws JOIN_TOKEN_INVALID, also for one of a replica. */
    proveNodeToken: (shown: { readonly plaintext: string; readonly joinId: string }, signal: AbortSignal) =>
      proveToken({ store: stores.tokens, clock }, { ...shown, kind: 'node' }, signal),
    undo,
    /** The newest report of a joiner to this replica; null when it reports elsewhere. */
    reportOf: (joinId: string) => reports.get(joinId) ?? null,
    /** What joiners and other replicas ask. */
    peers: createReplicaPort(
      { ...side, ...given, ...given.told, self, ca, generation, generationSinceMs, versions, replicaUrls },
      { clock, clusterToken, isInContact, timers, versions, liveJoins: joins },
      reports,
    ),
    pullIn: createPullIn({
      clock,
      logger,
      signal: here.signal,
      caFingerprint: () => ca().fingerprint,
      clusterToken,
      names: () => observer.feed.get().members.map(({ name }) => name),
      tokens,
      undo,
      joins,
      progress: (joinId) => observer.feed.get().joins.find((join) => join.joinId === joinId) ?? null,
    }),
    /** This replica as a host that another cluster asks to join it. */
    host: createHostJoin({
      ...given.host,
      clock,
      logger,
      dataDir: here.paths.dataDir,
      ownName: config.etcd.name,
      ownCaFingerprint: () => ca().fingerprint,
      restartSoon: () => here.restart('join-pushed', RESTART_AFTER_MS),
    }),
    /** This replica joins its own cluster anew from its next start on, with nothing of its data. */
    joinAnew: (ticket: RejoinTicket): Promise<void> =>
      takeTicket(
        { dataDir: here.paths.dataDir, name: self().name, formerName: config.etcd.name, nowMs: clock.now() },
        ticket,
      ),
  };
};
export type JoinRoom = ReturnType<typeof openJoinRoom>;
