/**
 * The replica listener: what joiners and other replicas ask, as `core/join/wire.ts` lists it. TLS 1.3 always.
 *
 * TLS asks for a client certificate but does not insist, because a joiner has none yet. So each route says who may ask (`replica-access.ts`), which is checked
 * anew for every request. Nothing else is served.
 */

import { constants } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { SnapshotNameSchema } from '@quorate/core/api/backups';
import { CA_SUCCESSOR_PATH, CaSuccessorInputSchema, CaSuccessorOutputSchema } from '@quorate/core/api/ca-rotation';
import { OwnCertificatesSchema } from '@quorate/core/api/certificates';
import { LogQuerySchema, ReadLogOutputSchema, TrendGridSchema, VitalsSchema } from '@quorate/core/api/diagnostics';
import { RestartRequestSchema, SafetySchema } from '@quorate/core/api/duties';
import { HoldingsSchema, Sha256Schema } from '@quorate/core/api/files';
import { FitnessSchema } from '@quorate/core/cluster/safety';
import { WhereaboutsAnswerSchema, WhereaboutsSchema } from '@quorate/core/cluster/whereabouts';
import {
  NODE_GENERATION_PATH,
  NODE_JOIN_PATH,
  NodeCertificateSchema,
  NodeGenerationSchema,
  NodeJoinRequestSchema,
} from '@quorate/core/compute/node-wire';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { PeerViewSchema } from '@quorate/core/join/join-record';
import { JoinIdSchema } from '@quorate/core/join/saga';
import {
  CaKeyResponseSchema,
  CommitRequestSchema,
  CommitResponseSchema,
  DefragmentRequestSchema,
  DefragmentResponseSchema,
  HandOverRequestSchema,
  HandOverResponseSchema,
  HashRequestSchema,
  HashResponseSchema,
  PEER_CONNECTIONS_PATH,
  PeerConnectionsSchema,
  PrepareRequestSchema,
  PrepareResponseSchema,
  ProgressRequestSchema,
  ProgressResponseSchema,
  RebuildRequestSchema,
  RebuildResponseSchema,
  ReplicaStatusSchema,
  RotationKeyRequestSchema,
  RotationKeyResponseSchema,
  UndoRequestSchema,
  UndoResponseSchema,
} from '@quorate/core/join/wire';
import { withLegacyErrorCodes } from '@quorate/core/versions/legacy-names';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { createApp, type ServerCertificate } from './http/app';
import { type FailureCount, type RateLimits, registerRateLimits } from './http/rate-limits';
import { requestSignal } from './http/request-signal';
import { collectRoutes, type TcpServer, tcpServer } from './http/tcp-server';
import { addInstallRoutes, type InstallDeps } from './install-routes';
import type { NodesPort, ReplicaPort } from './ports';
import { checkReplicas, closeWhenRevoked, createShown, type PeerCheck, peerOf, type Shown } from './replica-access';
import { addCareRoutes, type CarePorts } from './replica-care-routes';
import { addUpgradeRoutes } from './replica-tunnel';

const DEFAULT_LIMITS: RateLimits = { requestsPerMinute: 6_000, failuresPerMinute: 10 };
/** Replicas keep a few connections each, joiners one: far more is an attack on file descriptors. */
const MAX_CONNECTIONS = 512;

export type ReplicaServerDeps = CarePorts &
  PeerCheck & {
    /** Null until the replica serves. */
    readonly replica: () => ReplicaPort | null;
    readonly nodes?: () => NodesPort | null;
    /** Leaf first, then the CA: a joiner knows only the CA's fingerprint. */
    readonly certificate: () => ServerCertificate;
    /** The cluster CA, whose client certificates are asked for. */
    readonly caCertPem: () => string;
    readonly install: InstallDeps;
    readonly logger: Logger;
    /** Yields whenever more certificates have ended. */
    readonly revocations?: AsyncIterable<unknown>;
    /** Aborts when the replica begins to stop. */
    readonly stopping?: AbortSignal;
    readonly limits?: Partial<RateLimits>;
  };

const BY_TOKEN = { config: { asks: 'join token' } } as const;
const FOR_MEMBERS = { config: { asks: 'member' } } as const;
const FOR_VOTERS = { config: { asks: 'voter' } } as const;

type Serving = ReplicaServerDeps & { readonly shown: Shown };

/** Builds the replica listener; nothing listens yet. */
export const createReplicaServer = async (given: ReplicaServerDeps): Promise<TcpServer> => {
  const deps: Serving = { ...given, shown: createShown(given.identify) };
  const app = createApp({
    logger: deps.logger,
    tls: tlsOf(deps),
    maxConnections: MAX_CONNECTIONS,
    stopping: deps.stopping,
  });
  const routes = collectRoutes(app.fastify);
  sendLegacyErrorCodes(app.fastify);
  checkReplicas(app.fastify, deps);
  closeWhenRevoked(app.fastify, deps);
  const failures = await registerRateLimits(app.fastify, { ...DEFAULT_LIMITS, ...deps.limits }, () => false);
  app.fastify.setNotFoundHandler({ preHandler: app.fastify.rateLimit() }, async () => {
    throw new AppError('NOT_FOUND', {
      message: 'the requested path does not exist',
      hint: 'This port is for traffic between replicas. The dashboard and API are on the public listener (port 8080 by default).',
    });
  });
  addInstallRoutes(app.fastify, deps.install);
  addTokenRoutes(app.fastify, deps, failures);
  addPeerRoutes(app.fastify, deps);
  addFileRoutes(app.fastify, deps);
  addCareRoutes(app.fastify, {
    ...deps,
    restore: () => startedOf(deps.restore()),
    recovery: () => startedOf(deps.recovery()),
    replica: () => portOf(deps),
    peerOf: (request) => peerOf(request, deps),
  });
  addUndoRoute(app.fastify, deps, failures);
  app.fastify.get(NODE_GENERATION_PATH, { config: { asks: 'anyone' } }, async (_request, reply) => {
    return reply.send(answerOf(NodeGenerationSchema, await nodesOf(deps).generation()));
  });
  addUpgradeRoutes(app.fastify, {
    tunnel: (request, signal) => portOf(deps).tunnel(peerOf(request, deps), signal),
    link: (request) => {
      const { certificate, identity } = deps.shown(request.raw.socket as TLSSocket);
      if (certificate === null)
        throw new AppError('UNAUTHENTICATED', { message: 'this endpoint requires a node certificate' });
      const take = nodesOf(deps).link({ certificate, identity });
      app.signedIn(request);
      return take;
    },
  });
  return tcpServer(app, { isTls: true, routes });
};

/** Replicas, joining hosts and nodes that run 0.3.2 act on error codes, so errors and join checks carry the legacy codes. */
const sendLegacyErrorCodes = (fastify: FastifyInstance): void => {
  fastify.addHook('onSend', async (_request, reply, payload) => {
    if (!String(reply.getHeader('content-type')).includes('json')) return payload;
    if (Buffer.isBuffer(payload)) return Buffer.from(withLegacyErrorCodes(payload.toString()));
    return typeof payload === 'string' ? withLegacyErrorCodes(payload) : payload;
  });
};

/** No session tickets: every connection shows its certificate, and none lives on in a ticket. */
const tlsOf = (deps: ReplicaServerDeps) => ({
  certificate: () => ({ ...deps.certificate(), caPem: deps.caCertPem() }),
  minVersion: 'TLSv1.3' as const,
  options: { requestCert: true, rejectUnauthorized: false, secureOptions: constants.SSL_OP_NO_TICKET },
});

/** Joiners without a certificate: the token in the body admits them. One that pins a former CA is told so before it shows any. */
const addTokenRoutes = (fastify: FastifyInstance, deps: Serving, failures: FailureCount): void => {
  fastify.get(CA_SUCCESSOR_PATH, { config: { asks: 'anyone' } }, async (request, reply) => {
    const { of } = CaSuccessorInputSchema.parse(request.query);
    return reply.send(answerOf(CaSuccessorOutputSchema, { successor: await portOf(deps).caSuccessor(of) }));
  });
  fastify.post('/v1/cluster/join/prepare', BY_TOKEN, async (request, reply) => {
    const port = portOf(deps);
    const body = PrepareRequestSchema.parse(request.body);
    const answer = await withTokenLimit(request, failures, () => port.prepare(body, request.ip, requestSignal(reply)));
    return reply.send(answerOf(PrepareResponseSchema, answer));
  });
  fastify.post(NODE_JOIN_PATH, BY_TOKEN, async (request, reply) => {
    const body = NodeJoinRequestSchema.parse(request.body);
    const answer = await withTokenLimit(request, failures, () =>
      nodesOf(deps).join(body, request.ip, requestSignal(reply)),
    );
    return reply.send(answerOf(NodeCertificateSchema, answer));
  });
  fastify.post('/v1/cluster/join', BY_TOKEN, async (request, reply) => {
    const port = portOf(deps);
    const body = CommitRequestSchema.parse(request.body);
    const answer = await withTokenLimit(request, failures, () => port.commit(body, request.ip, requestSignal(reply)));
    return reply.send(answerOf(CommitResponseSchema, answer));
  });
};

/** Replicas of this cluster and generation. */
const addPeerRoutes = (fastify: FastifyInstance, deps: Serving): void => {
  fastify.post('/v1/cluster/join/:id/progress', { config: { asks: 'own join' } }, async (request, reply) => {
    const peer = peerOf(request, deps);
    const answer = await portOf(deps).progress(
      { joinId: joinIdOf(request), request: ProgressRequestSchema.parse(request.body), peer },
      requestSignal(reply),
    );
    return reply.send(answerOf(ProgressResponseSchema, answer));
  });
  fastify.get('/v1/replica/status', FOR_MEMBERS, async (_request, reply) => {
    // It says the time itself; for the header Node would wake once more, to forget it.
    reply.raw.sendDate = false;
    return reply.send(answerOf(ReplicaStatusSchema, await portOf(deps).replicaStatus()));
  });
  fastify.post('/v1/replica/whereabouts', FOR_MEMBERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    const answer = await portOf(deps).whereabouts(WhereaboutsSchema.parse(request.body), peer, requestSignal(reply));
    return reply.send(answerOf(WhereaboutsAnswerSchema, answer));
  });
  fastify.get(PEER_CONNECTIONS_PATH, FOR_MEMBERS, async (request, reply) => {
    return reply.send(answerOf(PeerConnectionsSchema, await portOf(deps).peerConnections(peerOf(request, deps))));
  });
  fastify.get('/v1/replica/view', FOR_MEMBERS, async (_request, reply) => {
    return reply.send(answerOf(PeerViewSchema, portOf(deps).view()));
  });
  fastify.get('/v1/replica/snapshots/:name', FOR_MEMBERS, async (request, reply) => {
    const { name } = z.object({ name: SnapshotNameSchema }).parse(request.params);
    const { stream, sizeBytes } = await portOf(deps).snapshot(name);
    return reply.type('application/octet-stream').header('content-length', sizeBytes).send(stream);
  });
  fastify.get('/v1/replica/certificates', FOR_MEMBERS, async (_request, reply) => {
    return reply.send(answerOf(OwnCertificatesSchema, { certificates: [...(await portOf(deps).certificates())] }));
  });
  fastify.post('/v1/replica/hand-over', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    return reply.send(
      answerOf(
        HandOverResponseSchema,
        await portOf(deps).handOver(HandOverRequestSchema.parse(request.body), peer, requestSignal(reply)),
      ),
    );
  });
  fastify.get('/v1/replica/fitness', FOR_MEMBERS, async (_request, reply) => {
    return reply.send(answerOf(FitnessSchema, await portOf(deps).fitness(requestSignal(reply))));
  });
  fastify.post('/v1/replica/vitals', FOR_MEMBERS, async (_request, reply) => {
    return reply.send(answerOf(VitalsSchema, await portOf(deps).vitals(requestSignal(reply))));
  });
  fastify.post('/v1/replica/trends', FOR_MEMBERS, async (request, reply) => {
    return reply.send(await portOf(deps).trends(TrendGridSchema.parse(request.body), requestSignal(reply)));
  });
  fastify.post('/v1/replica/log', FOR_MEMBERS, async (request, reply) => {
    return reply.send(answerOf(ReadLogOutputSchema, portOf(deps).log(LogQuerySchema.parse(request.body))));
  });
  fastify.post('/v1/replica/release', FOR_MEMBERS, async (request, reply) => {
    return reply.send(await portOf(deps).releaseActive(peerOf(request, deps), requestSignal(reply)));
  });
  fastify.post('/v1/replica/restart', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    return reply.send(
      answerOf(
        SafetySchema,
        await portOf(deps).restart(RestartRequestSchema.parse(request.body), peer, requestSignal(reply)),
      ),
    );
  });
  fastify.post('/v1/replica/rebuild', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    return reply.send(
      answerOf(RebuildResponseSchema, await portOf(deps).rebuild(RebuildRequestSchema.parse(request.body), peer)),
    );
  });
  fastify.post('/v1/replica/hash', FOR_MEMBERS, async (request, reply) => {
    const answer = await portOf(deps).hash(HashRequestSchema.parse(request.body), requestSignal(reply));
    return reply.send(answerOf(HashResponseSchema, answer));
  });
  fastify.post('/v1/replica/defragment', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    const answer = await portOf(deps).defragment(
      DefragmentRequestSchema.parse(request.body),
      peer,
      requestSignal(reply),
    );
    return reply.send(answerOf(DefragmentResponseSchema, answer));
  });
  fastify.post('/v1/replica/rotation-key', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    const answer = await portOf(deps).rotationKey(
      RotationKeyRequestSchema.parse(request.body),
      peer,
      requestSignal(reply),
    );
    return reply.send(answerOf(RotationKeyResponseSchema, answer));
  });
  fastify.post('/v1/replica/ca-key', FOR_VOTERS, async (request, reply) => {
    const peer = peerOf(request, deps);
    return reply.send(answerOf(CaKeyResponseSchema, await portOf(deps).caKey(peer, requestSignal(reply))));
  });
};

/** Which bytes of files this replica has, and a part of them. */
const addFileRoutes = (fastify: FastifyInstance, deps: Serving): void => {
  fastify.get('/v1/replica/files', FOR_MEMBERS, async (_request, reply) => {
    return reply.send(answerOf(HoldingsSchema, await portOf(deps).fileHoldings(requestSignal(reply))));
  });
  fastify.get('/v1/replica/files/:sha256', FOR_MEMBERS, async (request, reply) => {
    const offset = z.coerce.number().int().min(0);
    const { sha256 } = z.object({ sha256: Sha256Schema }).parse(request.params);
    const { from, to } = z.object({ from: offset, to: offset }).parse(request.query);
    const stream = await portOf(deps).fileBytes({ sha256, from, to });
    return reply
      .type('application/octet-stream')
      .header('content-length', Math.max(0, to - from))
      .send(stream);
  });
};

/** A joiner may give up before or after it has a certificate. */
const addUndoRoute = (fastify: FastifyInstance, deps: Serving, failures: FailureCount): void => {
  fastify.post(
    '/v1/cluster/join/:id/undo',
    { config: { asks: 'joiner' } },
    async (request, reply): Promise<FastifyReply> => {
      const { token, reason } = UndoRequestSchema.parse(request.body);
      const joinId = joinIdOf(request);
      // A certificate that does not hold leaves the token; without a token it is the answer why not.
      const proof = token === null || isPeer(request, deps) ? { peer: peerOf(request, deps) } : { token };
      const undo = () => portOf(deps).undo({ joinId, reason, proof }, requestSignal(reply));
      const answer = 'token' in proof ? await withTokenLimit(request, failures, undo) : await undo();
      return reply.send(answerOf(UndoResponseSchema, answer));
    },
  );
};

/** Refuses an address that showed too many wrong tokens before its next one is even looked at; each look costs a read in the store. */
const withTokenLimit = async <T>(
  request: FastifyRequest,
  failures: FailureCount,
  act: () => Promise<T>,
): Promise<T> => {
  const retryAfterSeconds = await failures.peek(request);
  if (retryAfterSeconds !== null)
    throw new AppError('RATE_LIMITED', {
      message: 'too many invalid join tokens from this IP address',
      data: { retryAfterSeconds },
    });
  try {
    return await act();
  } catch (error) {
    if (isAppError(error, 'JOIN_TOKEN_INVALID')) await failures.count(request);
    throw error;
  }
};

const isPeer = (request: FastifyRequest, deps: Serving): boolean => {
  try {
    return peerOf(request, deps) !== null;
  } catch {
    return false;
  }
};

const portOf = (deps: Serving): ReplicaPort => startedOf(deps.replica());

const nodesOf = (deps: Serving): NodesPort => startedOf(deps.nodes?.() ?? null);

const startedOf = <P>(port: P | null): P => {
  if (port === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
  return port;
};

const joinIdOf = (request: FastifyRequest): string => z.object({ id: JoinIdSchema }).parse(request.params).id;

/** The answer in its declared form. Throws INTERNAL when a service gave another: nothing undeclared leaves, least of all keys. */
const answerOf = <S extends z.ZodType>(schema: S, answer: z.input<S>): z.output<S> => {
  const parsed = schema.safeParse(answer);
  if (parsed.success) return parsed.data;
  throw new AppError('INTERNAL', { message: 'the response failed schema validation', cause: parsed.error });
};
