/**
 * Closes the connections that a removed member still has to etcd's peer port.
 *
 * etcd checks a certificate only when a connection is opened, and has no API to close a connection. A removed member's
 * own etcd disconnects automatically, but a host that an attacker controls does not. After certificates are revoked,
 * this replica therefore asks the remaining members which connections are theirs, and restarts its etcd if any other
 * connection stays open. The source address is not used, because a stolen certificate works from any address.
 */
import { randomBytes } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import type { Member } from '@quorate/core/cluster/member';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import type { EtcdStopReason } from '@quorate/core/exit-reasons/exit-reasons';
import { PEER_CONNECTIONS_PATH, type PeerConnections, PeerConnectionsSchema } from '@quorate/core/join/wire';
import { type Endpoint, parsePeerUrl } from '@quorate/host/addresses';
import { listConnectionsTo, listProcessConnections, type OpenConnection } from '@quorate/host/open-connections';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

type Deps = Pick<ServiceContext, 'client' | 'logger' | 'observer' | 'signal'> &
  WithClusterStores & {
    /** The address on which etcd listens for its peers. */
    readonly peerListener: Endpoint;
    /**
     * Yields the number of certificates revoked since this replica started, each time etcd has begun to reject them.
     */
    readonly revocations: AsyncIterable<number>;
    /** Transfers leadership if this member is the leader, restarts etcd, and resolves when etcd serves again. */
    readonly restartEtcd: (reason: EtcdStopReason) => Promise<void>;
  };

/**
 * etcd closes a peer connection after five seconds without traffic, so a host that is merely down causes no restart.
 */
const IDLE_CLOSE_WAIT_MS = 7_000;
const RETRY_MS = 1_000;
const REQUEST_TIMEOUT_MS = 3_000;
const LOCK_SECONDS = 60;

/** Closes the connections of removed members after each certificate revocation. Runs until this replica stops. */
export const disconnectFormerMembers = async (deps: Deps): Promise<void> => {
  const { logger, signal } = deps;
  for await (const count of deps.revocations) {
    if (count === 0) continue;
    // etcd checks every later connection against the revocation list.
    const unchecked = await listConnectionsTo(deps.peerListener);
    await systemClock.sleep(IDLE_CLOSE_WAIT_MS, signal).catch(() => undefined);

    const done = new AbortController();
    const run = async (): Promise<void> => {
      if (!(await closeUnknownConnections(deps, unchecked))) return;
      logger.info('verified that no removed member is connected to etcd');
      done.abort();
    };
    await runLoop({
      name: 'removed member connection check',
      everyMs: RETRY_MS,
      signal: AbortSignal.any([signal, done.signal]),
      logger,
      run,
    }).done;
  }
};

/**
 * Restarts etcd if a connection from a non-member is still open. Returns false if another replica holds the restart
 * lock. Throws if a restart would cause a loss of quorum.
 */
const closeUnknownConnections = async (deps: Deps, unchecked: readonly OpenConnection[]): Promise<boolean> => {
  const { logger, observer, signal } = deps;
  if ((await findUnknownConnections(deps, unchecked)).length === 0) return true;
  requireSafeRestart(observer.feed.get().members);

  // Defragmentation takes the same lock, so only one etcd in the cluster is unavailable at a time.
  const lock = await deps.stores.maintenance.acquireLock(
    { ttlSeconds: LOCK_SECONDS, by: randomBytes(8).toString('hex') },
    signal,
  );
  if (lock === null) return false;
  try {
    const connections = await findUnknownConnections(deps, unchecked);
    if (connections.length === 0) return true;
    requireSafeRestart(observer.feed.get().members);
    logger.warn({ connections }, 'restarting etcd to close connections from hosts that are not members');
    await deps.restartEtcd('former-member-connected');
    return true;
  } finally {
    await lock.release();
  }
};

/**
 * Throws if another voter is down and the remaining voters have no quorum without this one. With one or two voters no
 * restart can keep the quorum, so the restart is allowed when all voters are ready, and writes wait for it.
 */
export const requireSafeRestart = (members: readonly Pick<Member, 'isSelf' | 'name' | 'phase' | 'role'>[]): void => {
  const voters = members.filter(({ role }) => role === 'voter');
  const others = voters.filter(({ isSelf }) => !isSelf);
  const down = others.filter(({ phase }) => phase !== 'ready').map(({ name }) => name);
  if (others.length === voters.length || down.length === 0 || others.length - down.length >= votesNeeded(voters.length))
    return;
  throw new Error(
    `A removed member may still be connected to etcd, but restarting etcd would cause a loss of quorum. Start or remove ${down.join(', ')}.`,
  );
};

/** Returns the connections in `unchecked` that are still open and that no member reports as its own. */
const findUnknownConnections = async (
  { client, observer, peerListener, signal }: Deps,
  unchecked: readonly OpenConnection[],
): Promise<readonly OpenConnection[]> => {
  const fetchSourcePorts = async (url: string): Promise<readonly number[]> => {
    const call = {
      url,
      method: 'GET',
      path: PEER_CONNECTIONS_PATH,
      schema: PeerConnectionsSchema,
      signal,
      timeoutMs: REQUEST_TIMEOUT_MS,
    } as const;
    // A member that is down accounts for no connection.
    return (
      (
        await client()
          .call(call)
          .catch(() => null)
      )?.sourcePorts ?? []
    );
  };
  const urls = observer.feed
    .get()
    .members.flatMap(({ isSelf, replicaUrl }) => (isSelf || replicaUrl === null ? [] : [replicaUrl]));
  const reported = (await Promise.all(urls.map(fetchSourcePorts))).flat();
  signal.throwIfAborted();
  return findUnreportedConnections({ unchecked, open: await listConnectionsTo(peerListener), reported });
};

type ConnectionLists = {
  readonly unchecked: readonly OpenConnection[];
  readonly open: readonly OpenConnection[];
  readonly reported: readonly number[];
};

/**
 * Returns the open connections in `unchecked` that no member has reported. Each reported source port accounts for only
 * one connection, so an attacker cannot hide by using the same port number as a member.
 */
export const findUnreportedConnections = ({ unchecked, open, reported }: ConnectionLists): readonly OpenConnection[] =>
  open.filter(({ address, port }) => {
    const isUnchecked = unchecked.some((other) => other.address === address && other.port === port);
    return (
      isUnchecked &&
      open.filter((other) => other.port === port).length > reported.filter((other) => other === port).length
    );
  });

/** Returns the source ports of the connections from this replica's etcd to the etcd of the requesting replica. */
export const reportPeerConnections = async (
  { observer, etcdPid }: Pick<ServiceContext, 'observer'> & { readonly etcdPid: number | null },
  requester: { readonly memberName: string },
): Promise<PeerConnections> => {
  if (etcdPid === null) return { sourcePorts: [] };
  const peerUrls = observer.members().find(({ name }) => name === requester.memberName)?.peerUrls ?? [];
  const resolve = async ({ host, port }: Endpoint): Promise<OpenConnection[]> =>
    (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => ({ address, port }));
  const targets = (await Promise.all(peerUrls.map((url) => resolve(parsePeerUrl(url))))).flat();
  const connections = await listProcessConnections(etcdPid);
  const toRequester = connections.filter(({ remote }) =>
    targets.some(({ address, port }) => address === remote.address && port === remote.port),
  );
  return { sourcePorts: toRequester.map(({ local }) => local.port) };
};
