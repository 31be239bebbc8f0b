/**
 * Access control for the replica listener. Each route declares one of the `REPLICA_RULES`, and a hook checks the rule
 * before the request body is read. Registering a route without a rule fails. `docs/reference/access.md` is generated
 * from these rules.
 */
import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { BACKDATE_MS } from '@quorate/core/cluster/certificate-lifetime';
import type { GenerationReport } from '@quorate/core/cluster-restore/recovery/generation';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { requireSupportedVersion, VERSION_HEADER } from '@quorate/core/versions/oldest-supported';
import { getPeerChain } from '@quorate/kit/peer-chain';
import { parseOrganizationalUnit, parseSubject } from '@quorate/pki/names';
import type { PeerIdentity } from '@quorate/pki/types';
import type { FastifyInstance, FastifyRequest } from 'fastify';

/**
 * The replica certificates that a rule accepts. Null means that no certificate is required, and that the route does any
 * other authentication itself.
 */
type Rule = {
  /** Whether to accept a certificate from another generation, such as that of a replica that missed a restore. */
  readonly anyGeneration: boolean;
  /** Whether to accept a certificate that was revoked because its member was removed. */
  readonly allowRevoked: boolean;
} | null;

/**
 * The access rules of the replica listener. `own join` lets a joining replica access its own join, even after a
 * rollback. `former too` also accepts removed replicas and replicas of other generations.
 */
export const REPLICA_RULES = {
  anyone: null,
  'join token': null,
  /** A joining replica that accesses its own join, with its certificate (even if revoked) or its join token. */
  joiner: null,
  'own join': { anyGeneration: false, allowRevoked: true },
  'former too': { anyGeneration: true, allowRevoked: true },
  'any generation': { anyGeneration: true, allowRevoked: false },
  member: { anyGeneration: false, allowRevoked: false },
  /** A voter or a standby. The service checks the member's role for this and the next rule, because that needs etcd. */
  voter: { anyGeneration: false, allowRevoked: false },
  standby: { anyGeneration: false, allowRevoked: false },
  /** A member, or a node with a node certificate. The nodes service validates node certificates. */
  node: { anyGeneration: false, allowRevoked: false },
} as const satisfies Record<string, Rule>;
export type ReplicaRule = keyof typeof REPLICA_RULES;

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The route's access rule. Only routes of the replica listener have one. */
    accessRule?: ReplicaRule;
  }
}

/** What the listener needs to validate the certificate of another replica. */
export type PeerCheck = {
  /** Returns the identity in a certificate chain, or null unless it is currently valid and issued by the cluster CA. */
  readonly identify: (chain: readonly X509Certificate[]) => PeerIdentity | null;
  /** Returns the time at which a certificate was revoked, in Unix milliseconds, or null if it is not revoked. */
  readonly revokedAt: (certificate: X509Certificate) => number | null;
  /** The cluster ID and generation that a peer's certificate must match. */
  readonly clusterId: string;
  readonly generation: number;
};

/**
 * Returns a connection's client certificate and its identity. The identity is null if the certificate is missing,
 * untrusted or outside its validity period.
 */
export type ReadClientCertificate = (socket: TLSSocket) => {
  readonly certificate: X509Certificate | null;
  readonly identity: PeerIdentity | null;
};

/**
 * Creates a `ReadClientCertificate` function that verifies each connection's certificate only once, because replicas
 * call each other every second. A connection's certificate cannot change, so later calls check only its validity
 * period.
 */
export const createClientCertificateReader = (identify: PeerCheck['identify']): ReadClientCertificate => {
  const verified = new WeakMap<
    TLSSocket,
    {
      readonly certificate: X509Certificate;
      readonly identity: PeerIdentity;
      readonly fromMs: number;
      readonly toMs: number;
    }
  >();
  return (socket) => {
    const cached = verified.get(socket);
    const nowMs = Date.now();
    if (cached !== undefined && nowMs >= cached.fromMs && nowMs <= cached.toMs) return cached;
    const chain = getPeerChain(socket);
    const [certificate = null] = chain;
    const identity = certificate === null ? null : identify(chain);
    if (certificate !== null && identity !== null)
      verified.set(socket, {
        certificate,
        identity,
        fromMs: Date.parse(certificate.validFrom),
        toMs: Date.parse(certificate.validTo),
      });
    return { certificate, identity };
  };
};

/** The authenticated replica at the other end of a connection. */
export type Peer = PeerIdentity & {
  /** Whether the replica was removed from the cluster. */
  readonly hasLeft: boolean;
};

type AccessCheckDeps = Omit<PeerCheck, 'identify'> & { readonly readClientCertificate: ReadClientCertificate };

/** Adds the hooks that enforce each route's access rule. Call this before registering routes. */
export const enforceAccessRules = (fastify: FastifyInstance, check: AccessCheckDeps): void => {
  fastify.addHook('onRoute', ({ method, url, config }) => {
    if (config?.accessRule === undefined) throw new Error(`the route ${String(method)} ${url} has no access rule`);
  });
  // `preParsing` runs after the rate limits and before the body is read.
  fastify.addHook('preParsing', async (request) => {
    const { accessRule } = request.routeOptions.config;
    if (accessRule === undefined || REPLICA_RULES[accessRule] === null) return;
    const isNode =
      accessRule === 'node' && hasNodeSubject(check.readClientCertificate(request.raw.socket as TLSSocket));
    if (!isNode) authenticatePeer(request, check);
    requireSupportedPeer(request);
  });
};

/** Throws `UPGRADE_UNSUPPORTED` unless the replica or node that sent the request runs a supported version. */
export const requireSupportedPeer = ({ headers }: FastifyRequest): void =>
  requireSupportedVersion(headers[VERSION_HEADER]?.toString(), {
    subject: 'the connecting host runs',
    hint: "Install the cluster's Quorate version on that host.",
    isPeer: true,
  });

/**
 * Closes the connections of running requests, such as downloads, standby tunnels and node links, when their certificate
 * is revoked. Routes that removed members may call are not affected. Call this before registering routes.
 */
export const closeWhenRevoked = (
  fastify: FastifyInstance,
  check: AccessCheckDeps & { readonly revocations?: AsyncIterable<unknown> },
): void => {
  const activeRequests = new Set<{ readonly socket: TLSSocket; readonly certificate: X509Certificate }>();
  fastify.addHook('preParsing', async (request, reply) => {
    const { accessRule } = request.routeOptions.config;
    if (accessRule === undefined || REPLICA_RULES[accessRule]?.allowRevoked !== false) return;
    const socket = request.raw.socket as TLSSocket;
    const { certificate } = check.readClientCertificate(socket);
    if (certificate === null || socket.destroyed) return;
    const entry = { socket, certificate };
    activeRequests.add(entry);
    // The response of an upgraded connection closes when its socket closes.
    reply.raw.once('close', () => activeRequests.delete(entry));
  });

  const watchRevocations = async (): Promise<void> => {
    for await (const _ of check.revocations ?? []) {
      for (const { socket, certificate } of activeRequests) if (check.revokedAt(certificate) !== null) socket.destroy();
    }
  };
  void watchRevocations();
};

const hasNodeSubject = ({ certificate }: ReturnType<ReadClientCertificate>): boolean =>
  certificate !== null && parseOrganizationalUnit(parseSubject(certificate).OU)?.kind === 'node';

/**
 * Returns the replica that sent a request, after checking its certificate against the route's access rule.
 *
 * @throws AppError `UNAUTHENTICATED` if there is no valid certificate from the cluster CA.
 * @throws AppError `FORBIDDEN` if the certificate is of another kind, cluster or generation.
 * @throws AppError `CERTIFICATE_REVOKED` if the replica was removed from the cluster.
 */
export const authenticatePeer = (request: FastifyRequest, check: AccessCheckDeps): Peer => {
  const { certificate, identity: peer } = check.readClientCertificate(request.raw.socket as TLSSocket);
  if (certificate === null || peer === null) {
    const message =
      certificate === null
        ? 'this endpoint requires a replica certificate'
        : 'the client certificate is not valid for this cluster';
    throw new AppError('UNAUTHENTICATED', { message, hint: 'Only replicas of this cluster can use this endpoint.' });
  }
  const rule = REPLICA_RULES[request.routeOptions.config.accessRule ?? 'member'] ?? REPLICA_RULES['own join'];
  const mismatch = describeMismatch(peer, check, rule.anyGeneration);
  if (mismatch !== null) throw new AppError('FORBIDDEN', { message: mismatch, data: { memberName: peer.memberName } });
  const revokedAtMs = check.revokedAt(certificate);
  if (revokedAtMs !== null && !rule.allowRevoked) throw revokedError(peer.memberName, revokedAtMs);
  return { ...peer, hasLeft: revokedAtMs !== null };
};

/** Returns the client's certificate, which the nodes service validates. Throws `UNAUTHENTICATED` if there is none. */
export const requireNodeCertificate = (request: FastifyRequest, check: AccessCheckDeps) => {
  const { certificate, identity } = check.readClientCertificate(request.raw.socket as TLSSocket);
  if (certificate === null)
    throw new AppError('UNAUTHENTICATED', { message: 'this endpoint requires a node certificate' });
  return { certificate, identity };
};

/** Returns true if the client has a valid, unrevoked certificate from the cluster CA. */
export const hasValidCertificate = (request: FastifyRequest, check: AccessCheckDeps): boolean => {
  const { certificate, identity } = check.readClientCertificate(request.raw.socket as TLSSocket);
  return certificate !== null && identity !== null && check.revokedAt(certificate) === null;
};

/** Returns a report if the client is a node with a valid, unrevoked certificate of a newer generation, or else null. */
export const readNodeReport = (request: FastifyRequest, check: AccessCheckDeps): GenerationReport | null => {
  const { certificate, identity } = check.readClientCertificate(request.raw.socket as TLSSocket);
  if (certificate === null || identity?.kind !== 'node' || identity.clusterId !== check.clusterId) return null;
  if (identity.generation <= check.generation || check.revokedAt(certificate) !== null) return null;
  const issuedAtMs = Date.parse(certificate.validFrom) + BACKDATE_MS;
  const { memberName: holder, generation, generationSinceMs: sinceMs = issuedAtMs } = identity;
  return { holder, generation, sinceMs, issuedAtMs };
};

const describeMismatch = (
  peer: PeerIdentity,
  self: Pick<PeerCheck, 'clusterId' | 'generation'>,
  anyGeneration: boolean,
): string | null => {
  if (peer.kind !== 'replica')
    return `this endpoint requires a replica certificate, but the client presented a ${peer.kind} certificate`;
  if (peer.clusterId !== self.clusterId) return 'the client certificate belongs to another cluster';
  if (!anyGeneration && peer.generation !== self.generation)
    return `the client certificate was issued for cluster generation ${peer.generation}, but the current generation is ${self.generation}`;
  return null;
};

const revokedError = (name: string, atMs: number): AppError => {
  const timestamp = new Date(atMs).toISOString();
  return new AppError('CERTIFICATE_REVOKED', {
    message: `the certificate of ${name} was revoked at ${formatTime(timestamp)}, when the replica was removed from the cluster`,
    data: { memberName: name, endedAt: timestamp },
  });
};
