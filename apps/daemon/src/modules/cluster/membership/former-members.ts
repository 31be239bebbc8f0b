/**
 * Closes the connections that a removed member still has to etcd's peer port.
 *
 * etcd checks a certificate only when a connection begins, and it cannot be told to close a connection. A removed
 * member's own etcd disconnects by itself, but a host that an attacker controls does not. After certificates are revoked,
 * this replica therefore asks the remaining members which connections are theirs, and restarts its etcd if any other
 * connection stays open. The source address is not used, because a stolen certificate works from any address.
 */
import { randomBytes } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import type { Member } from '@quorate/core/cluster/member';
import { votesNeeded } from '@quorate/core/cluster/quorum';
import type { EtcdEnding } from '@quorate/core/endings/endings';
import { PEER_CONNECTIONS_PATH, type PeerConnections, PeerConnectionsSchema } from '@quorate/core/join/wire';
import { type Endpoint, parsePeerUrl } from '@quorate/host/addresses';
import { connectionsOf, connectionsTo, type OpenConnection } from '@quorate/host/open-connections';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

type Deps = Pick<Here, 'client' | 'logger' | 'observer' | 'signal'> &
  WithClusterStores & {
    /** Where etcd listens for its peers. */
    readonly peerListener: Endpoint;
    /** Yields how many certificates were revoked since this replica started, once etcd refuses them. */
    readonly revocations: AsyncIterable<number>;
    /** Transfers leadership if this member leads, restarts etcd, and resolves when etcd serves again. */
    readonly restartEtcd: (why: EtcdEnding) => Promise<void>;
  };

/** etcd closes a peer connection after five seconds without traffic, so a host that is only dead causes no restart. */
const CLOSES_BY_ITSELF_MS = 7_000;
const RETRY_MS = 1_000;
const ASK_MS = 3_000;
const LOCK_SECONDS = 60;

/** Runs until this replica stops. */
export const cutFormerMembers = async (deps: Deps): Promise<void> => {
  const { logger, signal } = deps;
  for await (const count of deps.revocations) {
    if (count === 0) continue;
    // etcd checks every later connection against the revocation list.
    const unchecked = await connectionsTo(deps.peerListener);
    await systemClock.sleep(CLOSES_BY_ITSELF_MS, signal).catch(() => undefined);

    const done = new AbortController();
    const run = async (): Promise<void> => {
      if (!(await closeStrangers(deps, unchecked))) return;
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

/** Resolves to false if another replica is restarting its etcd. Throws while a restart would cost the quorum. */
const closeStrangers = async (deps: Deps, unchecked: readonly OpenConnection[]): Promise<boolean> => {
  const { logger, observer, signal } = deps;
  if ((await findStrangers(deps, unchecked)).length === 0) return true;
  requireSafeRestart(observer.feed.get().members);

  // Defragmentation takes the same lock, so only one etcd in the cluster is unavailable at a time.
  const lock = await deps.stores.maintenance.begin(
    { ttlSeconds: LOCK_SECONDS, by: randomBytes(8).toString('hex') },
    signal,
  );
  if (lock === null) return false;
  try {
    const connections = await findStrangers(deps, unchecked);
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

/** The connections among `unchecked` that are still open and that no member reports as its own. */
const findStrangers = async (
  { client, observer, peerListener, signal }: Deps,
  unchecked: readonly OpenConnection[],
): Promise<readonly OpenConnection[]> => {
  const ask = async (url: string): Promise<readonly number[]> => {
    const call = {
      url,
      method: 'GET',
      path: PEER_CONNECTIONS_PATH,
      schema: PeerConnectionsSchema,
      signal,
      timeoutMs: ASK_MS,
    } as const;
    // A member that is down, or older than 0.4.0, accounts for no connection.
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
  const reported = (await Promise.all(urls.map(ask))).flat();
  signal.throwIfAborted();
  return unaccountedFor({ unchecked, open: await connectionsTo(peerListener), reported });
};

type Accounting = {
  readonly unchecked: readonly OpenConnection[];
  readonly open: readonly OpenConnection[];
  readonly reported: readonly number[];
};

/** Each reported source port accounts for one open connection, so a stranger cannot hide behind a member's port number. */
export const unaccountedFor = ({ unchecked, open, reported }: Accounting): readonly OpenConnection[] =>
  open.filter(({ address, port }) => {
    const isUnchecked = unchecked.some((one) => one.address === address && one.port === port);
    return (
      isUnchecked && open.filter((one) => one.port === port).length > reported.filter((one) => one === port).length
    );
  });

/** Answers another replica's question: the source ports of the connections from this replica's etcd to the asker's etcd. */
export const reportPeerConnections = async (
  { observer, etcdPid }: Pick<Here, 'observer'> & { readonly etcdPid: number | null },
  asker: { readonly memberName: string },
): Promise<PeerConnections> => {
  if (etcdPid === null) return { sourcePorts: [] };
  const peerUrls = observer.members().find(({ name }) => name === asker.memberName)?.peerUrls ?? [];
  const resolve = async ({ host, port }: Endpoint): Promise<OpenConnection[]> =>
    (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => ({ address, port }));
  const targets = (await Promise.all(peerUrls.map((url) => resolve(parsePeerUrl(url))))).flat();
  const connections = await connectionsOf(etcdPid);
  const toAsker = connections.filter(({ remote }) =>
    targets.some(({ address, port }) => address === remote.address && port === remote.port),
  );
  return { sourcePorts: toAsker.map(({ local }) => local.port) };
};
