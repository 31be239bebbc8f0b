/**
 * What replicas ask of each other when the cluster as a whole is the matter: restores, a lost quorum, and coming back after either. Some of it is open to
 * replicas of another generation, which are no members.
 */

import { createReadStream } from 'node:fs';
import { RestorePlanInputSchema, RestorePlanSchema, RestoreStartedOutputSchema } from '@quorate/core/api/restore';
import { MemberIdSchema } from '@quorate/core/cluster/member';
import { ProgramsRequestSchema, ProgramsSchema } from '@quorate/core/cluster/programs';
import { RejoinAnswerSchema, RejoinRequestSchema } from '@quorate/core/join/rejoin';
import {
  type GenerationAnswer,
  GenerationAnswerSchema,
  GenerationQuerySchema,
} from '@quorate/core/recovery/generation';
import { type KnownMemberAnswer, KnownMemberAnswerSchema } from '@quorate/core/recovery/went-back';
import { PeerRecoverySchema, RecoveryOrderSchema } from '@quorate/core/recovery/wire';
import { OperationIdSchema } from '@quorate/core/restore/operation';
import {
  AskedRestoreSchema,
  RestoreOrderSchema,
  RestoreProgressSchema,
  RestoreReadinessSchema,
} from '@quorate/core/restore/wire';
import type { PeerIdentity } from '@quorate/pki/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { requestSignal } from './http/request-signal';
import type { RecoveryReplicaPort, ReplicaPort, RestoreReplicaPort } from './ports';
import type { Peer } from './replica-access';

/** Null until the replica serves. */
export type CarePorts = {
  /** For restores of the whole cluster. */
  readonly restore: () => RestoreReplicaPort | null;
  /** For going on with one of the survivors. */
  readonly recovery: () => RecoveryReplicaPort | null;
  /** What this replica says of its generation, to a replica of whatever generation that tells of its own. */
  readonly describeGeneration: (asking: {
    readonly name: string;
    readonly generation: number;
    readonly goesOn: boolean;
  }) => GenerationAnswer;
  /** What this replica knows of a member that is about to start. */
  readonly known: (memberId: string) => KnownMemberAnswer;
};

type CareRoutesDeps = Pick<CarePorts, 'describeGeneration' | 'known'> & {
  readonly restore: () => RestoreReplicaPort;
  readonly recovery: () => RecoveryReplicaPort;
  readonly replica: () => Pick<ReplicaPort, 'rejoin' | 'programs' | 'givenProgram'>;
  /** The replica that holds the connection. Throws when the rule of the route does not admit it. */
  readonly peerOf: (request: FastifyRequest) => Peer;
};

const FORMER_TOO = { config: { asks: 'former too' } } as const;

export const addCareRoutes = (fastify: FastifyInstance, deps: CareRoutesDeps): void => {
  const { peerOf } = deps;
  addRestoreRoutes(fastify, { port: deps.restore, peerOf });
  addRecoveryRoutes(fastify, { port: deps.recovery, peerOf });
  // It is how a replica of an older generation, or one that was removed, learns that the cluster went on without it. Needs no etcd.
  fastify.get('/v1/replica/generation', FORMER_TOO, async (request, reply) => {
    const { memberName: name, generation, hasLeft } = peerOf(request);
    const { goesOn } = GenerationQuerySchema.parse(request.query);
    return reply.send(
      GenerationAnswerSchema.parse({ ...deps.describeGeneration({ name, generation, goesOn }), hasLeft }),
    );
  });
  // Before its etcd starts: whether its data are as new as they were. Needs no etcd either.
  fastify.get('/v1/replica/known/:id', { config: { asks: 'member' } }, async (request, reply) => {
    return reply.send(
      KnownMemberAnswerSchema.parse(deps.known(z.object({ id: MemberIdSchema }).parse(request.params).id)),
    );
  });
  fastify.post('/v1/replica/programs', { config: { asks: 'member' } }, async (request, reply) => {
    return reply.send(
      ProgramsSchema.parse(
        await deps.replica().programs(ProgramsRequestSchema.parse(request.body), requestSignal(reply)),
      ),
    );
  });
  fastify.get('/v1/replica/program/:sha256', { config: { asks: 'member' } }, async (request, reply) => {
    const { sha256 } = z.object({ sha256: z.string().regex(/^[0-9a-f]{64}$/) }).parse(request.params);
    return reply.type('application/octet-stream').send(await deps.replica().givenProgram(sha256));
  });
  fastify.post('/v1/replica/rejoin', FORMER_TOO, async (request, reply) => {
    const peer = peerOf(request);
    return reply.send(
      RejoinAnswerSchema.parse(
        await deps.replica().rejoin(RejoinRequestSchema.parse(request.body), peer, requestSignal(reply)),
      ),
    );
  });
};

/** What survivors of a lost quorum ask of each other: only those of the same cluster and generation. */
type RecoveryRoutesDeps = {
  readonly port: () => RecoveryReplicaPort;
  /** The replica of this cluster and generation that holds the connection. Throws. */
  readonly peerOf: (request: FastifyRequest) => PeerIdentity;
};

const addRecoveryRoutes = (fastify: FastifyInstance, { port, peerOf }: RecoveryRoutesDeps): void => {
  fastify.get('/v1/replica/recovery', { config: { asks: 'member' } }, async (_request, reply) => {
    return reply.send(PeerRecoverySchema.parse(await port().view()));
  });
  fastify.post('/v1/replica/recovery', { config: { asks: 'member' } }, async (request, reply) => {
    const peer = peerOf(request);
    return reply.send(
      PeerRecoverySchema.parse(await port().obey(RecoveryOrderSchema.parse(request.body), peer, requestSignal(reply))),
    );
  });
};

/** What replicas ask of each other during a restore. An order is taken from the same generation only; how far one is may be asked by any. */
type RestoreRoutesDeps = {
  readonly port: () => RestoreReplicaPort;
  /** The replica of this cluster and generation that holds the connection. Throws. */
  readonly peerOf: (request: FastifyRequest) => PeerIdentity;
};

const addRestoreRoutes = (fastify: FastifyInstance, { port, peerOf }: RestoreRoutesDeps): void => {
  fastify.get('/v1/replica/restore', { config: { asks: 'member' } }, async (_request, reply) => {
    return reply.send(RestoreReadinessSchema.parse(await port().readiness()));
  });
  fastify.post('/v1/replica/restore', { config: { asks: 'member' } }, async (request, reply) => {
    const peer = peerOf(request);
    return reply.send(RestoreProgressSchema.parse(await port().obey(RestoreOrderSchema.parse(request.body), peer)));
  });
  fastify.get('/v1/replica/restore/plan', { config: { asks: 'member' } }, async (request, reply) => {
    const { name } = RestorePlanInputSchema.parse(request.query);
    return reply.send(RestorePlanSchema.parse(await port().planHere(name, requestSignal(reply))));
  });
  fastify.post('/v1/replica/restore/asked', { config: { asks: 'member' } }, async (request, reply) => {
    return reply
      .status(202)
      .send(RestoreStartedOutputSchema.parse(await port().applyHere(AskedRestoreSchema.parse(request.body))));
  });
  // A replica that was away asks what it missed.
  fastify.get('/v1/replica/restore/:id', { config: { asks: 'any generation' } }, async (request, reply) => {
    return reply.send(RestoreProgressSchema.parse(port().progress(idOf(request))));
  });
  fastify.get('/v1/replica/restore/:id/file', { config: { asks: 'member' } }, async (request, reply) => {
    const file = port().fileFor(idOf(request));
    return reply.type('application/octet-stream').send(createReadStream(file, { highWaterMark: 256 * 1024 }));
  });
};

const idOf = (request: FastifyRequest): string => z.object({ id: OperationIdSchema }).parse(request.params).id;
