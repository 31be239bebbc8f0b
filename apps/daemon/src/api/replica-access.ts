/**
 * Who may ask what on the replica listener. Each route names one of these rules, and a hook checks it before anything of the request is looked at: a route
 * without a rule does not even register. docs/reference/access.md is made from them.
 */
import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { shownChain } from '@quorate/kit/shown-chain';
import type { PeerIdentity } from '@quorate/pki/api';
import { subjectOf, unitIn } from '@quorate/pki/names';
import type { FastifyInstance, FastifyRequest } from 'fastify';

/** Which certificate a rule asks for; null: none, and what else proves the caller is the route's own business. */
type Rule = {
  /** Also of a replica that the cluster went on without. */
  readonly anyGeneration: boolean;
  /** Also one that ended because its member was removed. */
  readonly evenEnded: boolean;
} | null;

export const REPLICA_RULES = {
  anyone: null,
  'join token': null,
  /** By the certificate that it was given, ended or not, or by its join token; about its own join. */
  joiner: null,
  'own join': { anyGeneration: false, evenEnded: true },
  'former too': { anyGeneration: true, evenEnded: true },
  'any generation': { anyGeneration: true, evenEnded: false },
  member: { anyGeneration: false, evenEnded: false },
  /** Or a standby. What the member is, is looked at by the service behind: it takes etcd. */
  voter: { anyGeneration: false, evenEnded: false },
  standby: { anyGeneration: false, evenEnded: false },
  /** A member, or a node by its own certificate, which the service behind judges. */
  node: { anyGeneration: false, evenEnded: false },
} as const satisfies Record<string, Rule>;
export type ReplicaRule = keyof typeof REPLICA_RULES;

declare module 'fastify' {
  interface FastifyContextConfig {
    /** On the replica listener: who may ask. */
    asks?: ReplicaRule;
  }
}

export type PeerCheck = {
  /** Who a certificate is for, if it is valid now and of our CA; `identifyPeer` of the pki room. */
  readonly identify: (chain: readonly X509Certificate[]) => PeerIdentity | null;
  /** When a certificate ended before its time, milliseconds since the epoch; null: it holds. */
  readonly endedAt: (certificate: X509Certificate) => number | null;
  /** What a peer's certificate must agree with. */
  readonly clusterId: string;
  readonly generation: number;
};

/** What a connection shows: its certificate, and whom that is for; null where it is nobody's, or not valid now. */
export type Shown = (socket: TLSSocket) => {
  readonly certificate: X509Certificate | null;
  readonly identity: PeerIdentity | null;
};

/** Judges each connection once: its certificate stays the same, and only time goes on. Replicas ask each other every second. */
export const createShown = (identify: PeerCheck['identify']): Shown => {
  const judged = new WeakMap<
    TLSSocket,
    {
      readonly certificate: X509Certificate;
      readonly identity: PeerIdentity;
      readonly fromMs: number;
      readonly toMs: number;
    }
  >();
  return (socket) => {
    const known = judged.get(socket);
    const nowMs = Date.now();
    if (known !== undefined && nowMs >= known.fromMs && nowMs <= known.toMs) return known;
    const chain = shownChain(socket);
    const [certificate = null] = chain;
    const identity = certificate === null ? null : identify(chain);
    if (certificate !== null && identity !== null)
      judged.set(socket, {
        certificate,
        identity,
        fromMs: Date.parse(certificate.validFrom),
        toMs: Date.parse(certificate.validTo),
      });
    return { certificate, identity };
  };
};

/** The replica that holds a connection. */
export type Peer = PeerIdentity & { /** Its member was removed. */ readonly hasLeft: boolean };

type Checking = Omit<PeerCheck, 'identify'> & { readonly shown: Shown };

/** Checks every request by the rule of its route. Call before adding any. */
export const checkReplicas = (fastify: FastifyInstance, check: Checking): void => {
  fastify.addHook('onRoute', ({ method, url, config }) => {
    if (config?.asks === undefined) throw new Error(`the route ${String(method)} ${url} has no access rule`);
  });
  // Behind the limits, before the body is read.
  fastify.addHook('preParsing', async (request) => {
    const { asks } = request.routeOptions.config;
    if (asks === 'node' && claimsNode(check.shown(request.raw.socket as TLSSocket))) return;
    if (asks !== undefined && REPLICA_RULES[asks] !== null) peerOf(request, check);
  });
};

/**
 * Closes the connection of every request that is still under way when its certificate ends: downloads, standby tunnels
 * and node links. Requests that a removed member may make are left alone. Call before adding any route.
 */
export const closeWhenRevoked = (
  fastify: FastifyInstance,
  check: Checking & { readonly revocations?: AsyncIterable<unknown> },
): void => {
  const underWay = new Set<{ readonly socket: TLSSocket; readonly certificate: X509Certificate }>();
  fastify.addHook('preParsing', async (request, reply) => {
    const { asks } = request.routeOptions.config;
    if (asks === undefined || REPLICA_RULES[asks]?.evenEnded !== false) return;
    const socket = request.raw.socket as TLSSocket;
    const { certificate } = check.shown(socket);
    if (certificate === null || socket.destroyed) return;
    const entry = { socket, certificate };
    underWay.add(entry);
    // The response of an upgraded connection closes with its socket.
    reply.raw.once('close', () => underWay.delete(entry));
  });

  const follow = async (): Promise<void> => {
    for await (const _ of check.revocations ?? []) {
      for (const { socket, certificate } of underWay) if (check.endedAt(certificate) !== null) socket.destroy();
    }
  };
  void follow();
};

const claimsNode = ({ certificate }: ReturnType<Shown>): boolean =>
  certificate !== null && unitIn(subjectOf(certificate).OU)?.kind === 'node';

/**
 * The replica that holds the connection, by the rule of the route. Throws UNAUTHENTICATED without a certificate of ours, FORBIDDEN for one of another kind,
 * cluster or generation, CERTIFICATE_REVOKED for that of a former member.
 */
export const peerOf = (request: FastifyRequest, check: Checking): Peer => {
  const { certificate, identity: peer } = check.shown(request.raw.socket as TLSSocket);
  if (certificate === null || peer === null) {
    const message =
      certificate === null
        ? 'this endpoint requires a replica certificate'
        : 'the client certificate is not valid for this cluster';
    throw new AppError('UNAUTHENTICATED', { message, hint: 'Only replicas of this cluster can use this endpoint.' });
  }
  const rule = REPLICA_RULES[request.routeOptions.config.asks ?? 'member'] ?? REPLICA_RULES['own join'];
  const refusal = mismatchOf(peer, check, rule.anyGeneration);
  if (refusal !== null) throw new AppError('FORBIDDEN', { message: refusal, data: { memberName: peer.memberName } });
  const endedAtMs = check.endedAt(certificate);
  if (endedAtMs !== null && !rule.evenEnded) throw ended(peer.memberName, endedAtMs);
  return { ...peer, hasLeft: endedAtMs !== null };
};

const mismatchOf = (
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

const ended = (name: string, atMs: number): AppError => {
  const at = new Date(atMs).toISOString();
  return new AppError('CERTIFICATE_REVOKED', {
    message: `the certificate of ${name} was revoked at ${formatTime(at)}, when the replica was removed from the cluster`,
    data: { memberName: name, endedAt: at },
  });
};
