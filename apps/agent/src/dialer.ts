/**
 * Keeps a link (a mutual TLS connection) open to every replica that the agent knows, and sends the agent's requests
 * over these links. The agent rejects a replica whose cluster generation is older than the newest one it has accepted.
 */
import { Socket } from 'node:net';
import { addAbortSignal } from 'node:stream';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { type ClusterInfo, nodeCalls } from '@quorate/core/nodes/node-wire';
import { raceAbort, untilAborted } from '@quorate/kit/abort';
import { createAlarm } from '@quorate/kit/alarm';
import { createBackoff } from '@quorate/kit/backoff';
import { createFailureLog } from '@quorate/kit/failure-log';
import { createFeed } from '@quorate/kit/feed';
import { type HandlerContext, openWire, parseMessage, type WireRequest } from '@quorate/kit/wire';
import type { AgentContext } from './context';
import {
  type Connection,
  type Credentials,
  connect,
  type Link,
  outdatedReplicaError,
  removedReplicaError,
  runLink,
} from './replica-connection';

/** Provides the node's credentials, and stores what the agent learns about the cluster. */
export type Membership = {
  /** Called for each connection attempt. `generation` is the newest cluster generation that the node has accepted. */
  readonly credentials: () => Promise<Credentials>;
  /** Records a replica's generation. Called before the agent handles any call from that replica. */
  readonly acceptGeneration: (generation: number) => Promise<void>;
  /**
   * Called when a replica sends its cluster information. `replicaUrls` lists all replicas that the agent now connects
   * to.
   */
  readonly onClusterInfo: (clusterInfo: ClusterInfo, callReplica: AgentContext['callReplica']) => Promise<void>;
};

type DialerOptions = {
  readonly membership: Membership;
  readonly dispatch: (request: WireRequest, handlerContext: HandlerContext) => Promise<unknown>;
};

const RECONNECT_BACKOFF = { baseMs: 100, maxMs: 1_000 };
/** After this many failed attempts, the replica is not merely restarting, so the agent retries less often. */
const FAST_RECONNECT_ATTEMPTS = 60;
const SLOW_RECONNECT_INTERVAL_MS = 4_000;
/** If a replica takes this long to respond, the request is also sent to the next replica. */
const HEDGE_MS = 700;
const RETRY_DELAY_MS = 200;
/** The errors after which a request may succeed on another replica or at a later time. */
const RETRYABLE_CODES: readonly ErrorCode[] = [
  'CANCELLED',
  'CA_KEY_MISSING',
  'DAEMON_UNREACHABLE',
  'ETCD_UNAVAILABLE',
  'LEARNER_READ_ONLY',
  'NO_LEADER',
  'NO_QUORUM',
  'CLUSTER_KEY_MISSING',
  'CLONE_SUSPENDED',
  'RATE_LIMITED',
  'STARTING',
  'STOPPING',
  'TIMEOUT',
];

/**
 * Creates the dialer, which connects to replicas and reconnects until the agent stops.
 *
 * @returns `callReplica`, which sends a request to any replica; `dial`, which adds replica URLs; and `changes`, which
 *   yields whenever a link opens or closes. A URL is dropped when it is unreachable and no connected replica lists it.
 *   `getLocalAddress` returns the IP address from which this node reaches the replicas.
 */
export const createDialer = (
  context: Pick<AgentContext, 'clock' | 'logger' | 'signal'>,
  { membership, dispatch }: DialerOptions,
) => {
  const { logger, signal } = context;
  const links = createFeed<readonly Link[]>([]);
  const dialedUrls = new Set<string>();
  const callReplica = createReplicaCaller(context, links);
  const revokedSerials = new Set<string>();
  let newestGeneration = 0;
  let isRemoved = false;
  const isNeeded = (url: string): boolean => isListed(links.get(), url);
  /** The agent does not see the certificate at the other end of a relayed link. */
  const isReplicaRemoved = ({ serial, relay, url }: Link): boolean =>
    revokedSerials.has(serial) || relay?.knownUrls?.includes(url) === false;

  const connectDirectly = async (url: string): Promise<Connection> => {
    const stored = await membership.credentials();
    const credentials = { ...stored, revokedSerials: [...revokedSerials, ...(stored.revokedSerials ?? [])] };
    return connect(url, credentials).catch((error: unknown) => {
      isRemoved ||= isAppError(error, 'CERTIFICATE_REVOKED');
      throw error;
    });
  };

  /** Serves the calls of one replica until the connection closes or `replaced` aborts. */
  const serveLink = async (url: string, { socket, generation, serial, relay }: Connection, replaced?: AbortSignal) => {
    const retired = new AbortController();
    try {
      if (revokedSerials.has(serial)) throw removedReplicaError(url);
      await membership.acceptGeneration(generation);
      if (generation < newestGeneration) throw outdatedReplicaError(url, generation, newestGeneration);
      newestGeneration = generation;
      for (const old of links.get()) if (old.generation < newestGeneration) old.wire.close();
      const serve: DialerOptions['dispatch'] = async (request, handlerContext) => {
        // A retired link is no longer listed, so it stays open when its replica is removed or outdated.
        if (isReplicaRemoved(link)) throw removedReplicaError(url);
        if (generation < newestGeneration) throw outdatedReplicaError(url, generation, newestGeneration);
        if (request.name !== nodeCalls.brief.name) return dispatch(request, handlerContext);
        const clusterInfo = parseMessage(nodeCalls.brief.input, request.input, request.name);
        for (const revoked of clusterInfo.revokedSerials) revokedSerials.add(revoked);
        link.knownUrls = clusterInfo.replicaUrls;
        for (const other of links.get().filter(isReplicaRemoved)) other.wire.close();
        dial(link.knownUrls);
        await membership.onClusterInfo({ ...clusterInfo, replicaUrls: [...dialedUrls].filter(isNeeded) }, callReplica);
        return {};
      };
      const toConnectionError = (cause: unknown) =>
        new AppError('DAEMON_UNREACHABLE', { message: `the connection to ${url} was closed`, cause });
      const link: Link = {
        url,
        generation,
        serial,
        relay,
        localAddress: socket instanceof Socket ? socket.localAddress : undefined,
        knownUrls: null,
        wire: openWire(socket, { isInitiator: true, serve, toConnectionError, onRetired: () => retired.abort() }),
      };
      isRemoved = false;
      links.set([...links.get(), link]);
      replaced?.addEventListener('abort', () => {
        link.wire.retire();
        retired.abort();
      });
      logger.info({ url, relay: relay?.url }, 'connected to a replica');
      const error = await raceAbort(Promise.race([link.wire.closed, untilAborted(retired.signal)]), signal);
      logger.info({ url, err: error?.cause }, 'disconnected from a replica');
    } finally {
      // A replica that is only slow keeps its running calls, such as a backup, while the agent connects again.
      if (retired.signal.aborted) addAbortSignal(signal, socket);
      else socket.destroy();
      links.set(links.get().filter((link) => link.url !== url));
    }
  };

  const linkDeps = { clock: context.clock, listLinks: links.get, connectDirectly, serveLink };
  const dial = (urls: readonly string[]): void => {
    for (const url of urls) {
      if (dialedUrls.has(url)) continue;
      dialedUrls.add(url);
      void keepConnected(context, url, { run: () => runLink(linkDeps, url), isNeeded }).then(() =>
        dialedUrls.delete(url),
      );
    }
  };
  return {
    callReplica,
    getLocalAddress: () => chooseLocalAddress(links.get()),
    isRemoved: () => isRemoved && links.get().length === 0,
    dial,
    changes: (): AsyncIterable<unknown> => links.watch(signal),
  };
};

/** Reconnects to a replica until the agent stops, or the replica is unreachable and no longer wanted. */
const keepConnected = async (
  { clock, logger, signal }: Pick<AgentContext, 'clock' | 'logger' | 'signal'>,
  url: string,
  { run, isNeeded }: { readonly run: () => Promise<void>; readonly isNeeded: (url: string) => boolean },
): Promise<void> => {
  const backoff = createBackoff(RECONNECT_BACKOFF);
  const failures = createFailureLog(logger, `connection to ${url}`, clock);
  for (let failedAttempts = 0; !signal.aborted && (failedAttempts === 0 || isNeeded(url));) {
    const startedAtMs = clock.monotonic();
    try {
      await run();
      failedAttempts = 0;
      if (clock.monotonic() - startedAtMs > RECONNECT_BACKOFF.maxMs) backoff.reset();
    } catch (error) {
      failedAttempts += 1;
      // The first few failures are normal at startup. A replica that is starting or joining reports that itself.
      if (failedAttempts > 10 && !signal.aborted && toAppError(error).code !== 'STARTING')
        failures.failed(error, failedAttempts - 10);
    }
    // An attempt that timed out has already waited, and a longer pause would delay the return from a network outage.
    const slowDelayMs = SLOW_RECONNECT_INTERVAL_MS - (clock.monotonic() - startedAtMs);
    const delayMs = failedAttempts < FAST_RECONNECT_ATTEMPTS ? backoff.next() : Math.max(0, slowDelayMs);
    await clock.sleep(delayMs, signal).catch(() => undefined);
  }
};

/**
 * Creates the function that sends a request to the replica that responded last. The request goes to the next replica if
 * that one fails, and to both if that one is slow.
 */
const createReplicaCaller = (
  { clock, signal: agentSignal }: Pick<AgentContext, 'clock' | 'signal'>,
  links: { readonly get: () => readonly Link[] },
): AgentContext['callReplica'] => {
  let preferred: Link | null = null;
  return async ({ name, output }, input, signal) => {
    const finished = new AbortController();
    const alarm = createAlarm(signal, clock);
    const inFlight = new Set<Link>();
    const failed = new Set<Link>();
    // Final results, with successful responses ahead of errors.
    const outcomes: (() => unknown)[] = [];
    const send = async (link: Link): Promise<void> => {
      inFlight.add(link);
      try {
        const response = await link.wire.request({ name, input }, { signal: finished.signal });
        preferred = link;
        outcomes.unshift(() => response);
      } catch (error) {
        failed.add(link);
        if (!RETRYABLE_CODES.includes(toAppError(error).code)) outcomes.push(() => Promise.reject(error));
      }
      inFlight.delete(link);
      alarm.ring();
    };
    try {
      for (;;) {
        if (outcomes[0] !== undefined) return parseMessage(output, await outcomes[0](), `the response to ${name}`);
        signal.throwIfAborted();
        agentSignal.throwIfAborted();
        const candidates = links.get().filter((link) => !inFlight.has(link) && !failed.has(link));
        const next = candidates.find((link) => link === preferred) ?? candidates[0];
        if (next === undefined) failed.clear();
        else void send(next);
        await alarm.sleep(next === undefined ? RETRY_DELAY_MS : HEDGE_MS);
      }
    } finally {
      finished.abort();
    }
  };
};

/** Prefers an address that other hosts can reach, because a node can be linked to its own replica over loopback. */
const chooseLocalAddress = (links: readonly Link[]): string | undefined => {
  const addresses = links.flatMap(({ localAddress }) => localAddress ?? []);
  return addresses.find((address) => !address.startsWith('127.') && address !== '::1') ?? addresses[0];
};

/** Returns true if a connected replica lists the URL, or if no replica has sent its list yet. */
const isListed = (links: readonly Link[], url: string): boolean => {
  const informedLinks = links.filter(({ knownUrls }) => knownUrls !== null);
  return informedLinks.length === 0 || informedLinks.some((link) => link.url === url || link.knownUrls?.includes(url));
};
