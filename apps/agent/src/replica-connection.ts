/** Opens the dialer's connections to a replica, either directly or through another replica. */

import { Duplex } from 'node:stream';
import type { PeerCertificate } from 'node:tls';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { NODE_LINK_PATH, NODE_LINK_PROTOCOL, nodeRequests } from '@quorate/core/nodes/node-wire';
import { advice, step } from '@quorate/core/steps/advice';
import { openUpgradedConnection } from '@quorate/host/replica-client';
import type { Wire } from '@quorate/kit/wire';
import { parseOrganizationalUnit } from '@quorate/pki/names';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { getSerial } from '@quorate/pki/revocation-list';
import type { AgentContext } from './context';

export type Credentials = {
  readonly certPem: string;
  readonly keyPem: string;
  readonly trustPem: string;
  readonly generation: number;
  /** The serial numbers of the revoked certificates of removed members. */
  readonly revokedSerials?: readonly string[];
};

/** A relayed connection has the generation and the certificate's serial number of its `relay`. */
export type Connection = {
  readonly socket: Duplex;
  readonly generation: number;
  readonly serial: string;
  readonly relay: Link | null;
};
/** An open connection. `knownUrls` lists the replicas that this replica knows, and is null until it has sent them. */
export type Link = Omit<Connection, 'socket'> & {
  readonly url: string;
  readonly wire: Wire;
  readonly localAddress: string | undefined;
  knownUrls: readonly string[] | null;
};

type RunLinkDeps = Pick<AgentContext, 'clock'> & {
  readonly listLinks: () => readonly Link[];
  readonly connectDirectly: (url: string) => Promise<Connection>;
  readonly serveLink: (url: string, connection: Connection, replaced?: AbortSignal) => Promise<void>;
};

/** All nodes connect to a restarted replica at once. A node that gave up early would waste the replica's handshake. */
const HANDSHAKE_TIMEOUT_MS = 10_000;
const RELAY_TIMEOUT_MS = 4_000;
const DIRECT_RETRY_DELAY_MS = 10_000;

/**
 * Connects to a replica, and serves its calls until the connection closes. While the replica is unreachable from this
 * host but not from another replica, that replica relays the link.
 */
export const runLink = async (deps: RunLinkDeps, url: string): Promise<void> => {
  const { clock, connectDirectly, serveLink } = deps;
  const connection = await connectDirectly(url).catch(async (error: unknown) => {
    const relayed = isAppError(error, 'DAEMON_UNREACHABLE') ? await connectThroughRelay(deps, url) : null;
    return relayed ?? Promise.reject(error);
  });
  if (connection.relay === null) return serveLink(url, connection);
  const ended = new AbortController();
  const served = serveLink(url, connection, ended.signal).finally(() => ended.abort());
  served.catch(() => undefined);
  let direct: Connection | null = null;
  while (direct === null) {
    await clock.sleep(DIRECT_RETRY_DELAY_MS, ended.signal).catch(() => undefined);
    if (ended.signal.aborted) return served;
    direct = await connectDirectly(url).catch(() => null);
  }
  ended.abort();
  await served.catch(() => undefined);
  return serveLink(url, direct);
};

const connectThroughRelay = async ({ listLinks }: RunLinkDeps, url: string): Promise<Connection | null> => {
  for (const relay of listLinks().filter((link) => link.relay === null && link.knownUrls?.includes(url))) {
    // The signal also closes the stream, so it must not abort after the response.
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), RELAY_TIMEOUT_MS);
    const request = { name: nodeRequests.relay.name, input: { url } };
    const socket = await relay.wire.request(request, { signal: timeout.signal }).catch(() => null);
    clearTimeout(timer);
    if (socket instanceof Duplex) return { socket, generation: relay.generation, serial: relay.serial, relay };
  }
  return null;
};

/** Returns TLS options that accept the replicas of this cluster, but no removed member. */
const buildTlsOptions = (url: string, { certPem, keyPem, trustPem, revokedSerials = [] }: Credentials) => {
  const pinned = pinnedTlsOptions(trustPem);
  const checkServerIdentity = (host: string, certificate: PeerCertificate): Error | undefined =>
    pinned.checkServerIdentity(host, certificate) ??
    (revokedSerials.includes(getSerial(certificate)) ? removedReplicaError(url) : undefined);
  return { ...pinned, checkServerIdentity, cert: certPem, key: keyPem };
};

export const connect = async (url: string, credentials: Credentials): Promise<Connection> => {
  const acceptedGeneration = credentials.generation;
  const tls = buildTlsOptions(url, credentials);
  let generation = 0;
  let serial = '';
  const checkServerIdentity = (host: string, certificate: PeerCertificate): Error | undefined => {
    generation = parseOrganizationalUnit(String(certificate.subject.OU))?.generation ?? 0;
    serial = getSerial(certificate);
    return (
      tls.checkServerIdentity(host, certificate) ??
      (generation < acceptedGeneration ? outdatedReplicaError(url, generation, acceptedGeneration) : undefined)
    );
  };
  const socket = await openUpgradedConnection(url, {
    path: NODE_LINK_PATH,
    protocol: NODE_LINK_PROTOCOL,
    tls: { ...tls, checkServerIdentity },
    responseTimeoutMs: HANDSHAKE_TIMEOUT_MS,
  });
  socket.on('error', () => undefined);
  return { socket, generation, serial, relay: null };
};

export const removedReplicaError = (url: string): AppError =>
  new AppError('CERTIFICATE_REVOKED', { message: `the replica at ${url} was removed from the cluster` });

export const outdatedReplicaError = (url: string, replicaGeneration: number, acceptedGeneration: number): AppError =>
  new AppError('GENERATION_FENCED', {
    message: `the replica at ${url} is at generation ${replicaGeneration}, but this node has already connected to generation ${acceptedGeneration}`,
    hint: advice`If the newer generation is permanently gone, rejoin this node to the cluster. Run ${step('add-host', null, '--vms-only')} to get the command.`,
  });
