/**
 * Restarts etcd when a network outage has ended, but its old connections to the other members are still stalled.
 *
 * etcd reads from its peers without a timeout, and has no API to close a connection. After an outage, it therefore
 * waits for TCP's next retransmission, which can be two minutes away. A restart replaces the connections, and needs no
 * privileges. It cannot repeat without a new outage, because it needs a connection that has seen one.
 */
import { readFile } from 'node:fs/promises';
import { connect, createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import { succeeds } from '@quorate/core/errors/attempt';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { EtcdFlags } from '@quorate/etcd/api';
import { parsePeerUrl } from '@quorate/host/addresses';
import {
  listConnections,
  listProcessConnections,
  type OpenConnection,
  type TcpConnection,
} from '@quorate/host/open-connections';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';

type Deps = Pick<ServiceContext, 'etcd' | 'logger' | 'observer' | 'self' | 'signal'> & {
  readonly flags: Pick<EtcdFlags, 'electionMs' | 'listenPeerUrl' | 'peer'>;
  readonly getEtcdPid: () => number | undefined;
  readonly restartEtcd: () => void;
};

/** What was observed since the member last had a quorum. Connections are identified by their inodes. */
type Outage = {
  /** When each connection was first seen in backoff, on the monotonic clock. */
  readonly stalledSinceMs: Map<string, number>;
  /** For each member ID, the connections that etcd had when that member was last unreachable. */
  readonly interrupted: Map<string, ReadonlySet<string>>;
  /** For each member ID, since when its host has not answered a new connection at all. */
  readonly silentSinceMs: Map<string, number>;
};

export type PeerProbe = {
  readonly isVoter: boolean;
  /** The address at which the peer has accepted a new connection, or null if it has not. */
  readonly reachedAt: OpenConnection | null;
  /** The connections that were already open when this peer was last unreachable, whatever they lead to. */
  readonly interrupted: readonly Pick<TcpConnection, 'remote'>[];
};

/** A retransmission that is further away shows an outage of at least three seconds. */
const STALLED_MS = 2_000;
/** A stalled connection first gets this long to recover without help, which covers outages of up to six seconds. */
const SELF_RECOVERY_MS = 3_500;
const INTERVAL_MS = { leaderless: 1_000, busy: 2_000, idle: 5_000 } as const;
const STREAMS_PER_PEER = 2;
const MIN_CONNECT_TIMEOUT_MS = 250;
const HANDSHAKE_TIMEOUT_MS = 3_000;
const CALL_TIMEOUT_MS = 1_000;

const isStalled = ({ retransmitInMs }: TcpConnection): boolean => retransmitInMs > STALLED_MS;

/** Watches etcd's connections until this replica stops. */
export const watchStalledConnections = (deps: Deps): void => {
  const { logger, observer, signal } = deps;
  // The election timeout is many times the round-trip time.
  const roundMs = Math.max(MIN_CONNECT_TIMEOUT_MS, deps.flags.electionMs / 4);
  let outage: Outage | null = null;
  const hasLeader = (): boolean => (observer.etcdStatus()?.leaderId ?? 0n) !== 0n;

  const run = async (): Promise<void> => {
    const pid = deps.getEtcdPid();
    if (pid === undefined || observer.members().length < 2) return;
    // A member can hear its leader while the opposite direction is stalled, as when only its own port is blocked.
    if (hasLeader() && outage === null && !(await listConnections()).some(isStalled)) return;
    if (hasLeader() && (await hasQuorum(deps))) {
      outage = null;
      return;
    }
    outage ??= { stalledSinceMs: new Map(), interrupted: new Map(), silentSinceMs: new Map() };
    if (!(await observeOutage(deps, outage, { pid, roundMs }))) return;
    // The other members reach the same verdict within this time, and restart together instead of one after another.
    await systemClock.sleep(2 * roundMs, signal);
    if ((await hasQuorum(deps)) || deps.getEtcdPid() !== pid) return;
    logger.warn({}, 'the network works again, but the connections of etcd are stalled; restarting etcd');
    outage = null;
    deps.restartEtcd();
  };
  runLoop({
    name: 'stalled etcd connections',
    everyMs: () =>
      outage?.stalledSinceMs.size || outage?.silentSinceMs.size
        ? roundMs / 2
        : INTERVAL_MS[hasLeader() ? 'busy' : 'leaderless'],
    pause: { until: observer.changes, unless: () => outage !== null, maxMs: INTERVAL_MS.idle },
    signal,
    logger,
    run,
  });
};

/**
 * Decides whether new connections would give a member its quorum back.
 *
 * The voters that accept new connections must be a majority, and a stalled connection must lead to a reachable peer.
 * Connections to a dead host are stalled too, and must not cause a restart during the election that follows.
 */
export const needsNewConnections = (facts: {
  readonly isVoter: boolean;
  readonly peers: readonly PeerProbe[];
  readonly stalled: readonly Pick<TcpConnection, 'remote'>[];
  /** How many of the stalled connections the peers have opened. */
  readonly stalledStreams: number;
}): boolean => {
  const { peers, stalled } = facts;
  const voters = peers.filter(({ isVoter }) => isVoter);
  const reachedVoters = voters.filter(({ reachedAt }) => reachedAt !== null);
  const ownVote = facts.isVoter ? 1 : 0;
  if (stalled.length === 0 || reachedVoters.length === 0) return false;
  if (reachedVoters.length + ownVote < votesNeeded(voters.length + ownVote)) return false;
  // On loopback and behind NAT, the source address does not identify a peer. The other tests cover those cases.
  const hasStalledAddress = ({ reachedAt }: PeerProbe): boolean =>
    stalled.some(({ remote }) => remote.address === reachedAt?.address && !remote.address.startsWith('127.'));
  const hasReturned = ({ reachedAt, interrupted }: PeerProbe): boolean =>
    interrupted.some(({ remote }) => isDeepStrictEqual(remote, reachedAt));
  const unreachable = peers.filter(({ reachedAt }) => reachedAt === null).length;
  const exceedsUnreachable = unreachable === 0 || facts.stalledStreams > STREAMS_PER_PEER * unreachable;
  return reachedVoters.some(hasStalledAddress) || reachedVoters.some(hasReturned) || exceedsUnreachable;
};

/** Adds etcd's connections and one round of probes to `outage`, and returns whether etcd should be restarted. */
const observeOutage = async (
  { flags, observer, self }: Deps,
  { stalledSinceMs, interrupted, silentSinceMs }: Outage,
  { pid, roundMs }: { readonly pid: number; readonly roundMs: number },
): Promise<boolean> => {
  const connections = await listProcessConnections(pid);
  const inodes = new Set(connections.map(({ inode }) => inode));
  for (const inode of stalledSinceMs.keys()) if (!inodes.has(inode)) stalledSinceMs.delete(inode);
  // A connection that recovers stays listed, because the peer's connection to this member has its own timer.
  for (const { inode } of connections.filter(isStalled)) stalledSinceMs.getOrInsert(inode, systemClock.monotonic());

  const { certFile, keyFile, caFile } = flags.peer;
  const [cert, key, ca] = await Promise.all([certFile, keyFile, caFile].map((file) => readFile(file)));
  const secureContext = createSecureContext({ cert, key, ca });
  const probe = async ({ id, role, peerUrls: [url] }: KnownMember): Promise<PeerProbe> => {
    const result = url === undefined ? null : await connectToPeer(url, secureContext, roundMs);
    const reachedAt = result === 'silent' ? null : result;
    if (reachedAt === null) interrupted.set(id, inodes);
    const older = connections.filter(({ inode }) => interrupted.get(id)?.has(inode));
    const sinceMs = silentSinceMs.get(id) ?? systemClock.monotonic();
    // A connection on which etcd only reads shows no backoff here, but its other end is in backoff.
    if (reachedAt !== null && systemClock.monotonic() - sinceMs >= SELF_RECOVERY_MS)
      for (const { inode, remote } of older)
        if (isDeepStrictEqual(remote, reachedAt)) stalledSinceMs.set(inode, sinceMs);
    if (result === 'silent') silentSinceMs.set(id, sinceMs);
    else silentSinceMs.delete(id);
    return { isVoter: role === 'voter', reachedAt, interrupted: older };
  };
  const others = observer.members().filter(({ id }) => id !== self().memberId);
  const peers = await Promise.all(others.map(probe));
  const isVoter = observer.members().some(({ id, role }) => id === self().memberId && role === 'voter');
  const overdueAtMs = systemClock.monotonic() - SELF_RECOVERY_MS;
  const stalled = connections.filter(({ inode }) => (stalledSinceMs.get(inode) ?? Infinity) <= overdueAtMs);
  const { port } = parsePeerUrl(flags.listenPeerUrl);
  const stalledStreams = stalled.filter(({ local }) => local.port === port).length;
  return needsNewConnections({ isVoter, peers, stalled, stalledStreams });
};

/**
 * Returns the address at which a peer has completed a TLS handshake, `silent` if its host has not answered, or null. The
 * kernel would also accept a TCP connection for a frozen process. The timeout is short, because each new attempt avoids the backoff of the SYN.
 */
const connectToPeer = (
  url: string,
  secureContext: SecureContext,
  timeoutMs: number,
): Promise<OpenConnection | 'silent' | null> => {
  const { promise, resolve } = Promise.withResolvers<OpenConnection | 'silent' | null>();
  // Members are authenticated by the cluster's CA, and the probe sends no data.
  const socket = connect({ ...parsePeerUrl(url), secureContext, checkServerIdentity: () => undefined });
  let isConnected = false;
  socket.setTimeout(timeoutMs).once('connect', () => {
    isConnected = true;
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS);
  });
  socket.on('timeout', () => resolve(isConnected ? null : 'silent'));
  socket.once('secureConnect', () =>
    resolve({ address: String(socket.remoteAddress), port: Number(socket.remotePort) }),
  );
  for (const event of ['error', 'close']) socket.on(event, () => resolve(null));
  return promise.finally(() => socket.destroy());
};

/** A leader steps down without a quorum, and a learner serves no linearizable reads, so their status is enough. */
const hasQuorum = async ({ etcd, signal }: Deps): Promise<boolean> => {
  const call = { signal, timeoutMs: CALL_TIMEOUT_MS };
  const status = await etcd.status(call).catch(() => null);
  signal.throwIfAborted();
  if (status === null || status.leaderId === 0n) return false;
  return status.leaderId === status.memberId || status.isLearner || succeeds(etcd.get('/', call));
};
