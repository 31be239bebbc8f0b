/**
 * The routes of the replica listener for cluster restores, quorum recovery, rejoining and upgrades. Some of
 * them also accept replicas from another generation, which are no longer members.
 */

import { createReadStream } from 'node:fs';
import {
  ForwardedPreviewSchema,
  RestorePlanInputSchema,
  RestorePlanSchema,
  RestorePreviewSchema,
  RestoreStartedOutputSchema,
} from '@quorate/core/api/restore';
import { MemberIdSchema } from '@quorate/core/cluster/member';
import { ProgramsSchema } from '@quorate/core/cluster/programs';
import {
  type GenerationCaller,
  GenerationQuerySchema,
  type GenerationReport,
  type GenerationResponse,
  GenerationResponseSchema,
} from '@quorate/core/cluster-restore/recovery/generation';
import { type KnownMemberResponse, KnownMemberResponseSchema } from '@quorate/core/cluster-restore/recovery/stale-data';
import { PeerRecoverySchema, RecoveryOrderSchema } from '@quorate/core/cluster-restore/recovery/wire';
import { OperationIdSchema } from '@quorate/core/cluster-restore/restore/operation';
import {
  ForwardedRestoreSchema,
  RestoreOrderSchema,
  RestoreProgressSchema,
  RestoreReadinessSchema,
} from '@quorate/core/cluster-restore/restore/wire';
import { RejoinRequestSchema, RejoinResponseSchema } from '@quorate/core/join/rejoin';
import type { PeerIdentity } from '@quorate/pki/types';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import * as z from 'zod';
import { requestSignal } from './http/request-signal';
import type { RecoveryReplicaPort, ReplicaPort, RestoreReplicaPort } from './ports';
import type { Peer } from './replica-access';

/** The services behind these routes. `restore` and `recovery` return null until the replica is serving. */
export type LifecyclePorts = {
  readonly restore: () => RestoreReplicaPort | null;
  readonly recovery: () => RecoveryReplicaPort | null;
  /** Describes this replica's generation to a caller from any generation, which reports its own in the request. */
  readonly describeGeneration: (caller: GenerationCaller) => GenerationResponse;
  /** Receives the valid certificate of a node that has followed a newer generation. */
  readonly reportNewerGeneration?: ((report: GenerationReport) => void) | undefined;
  /** Returns what this replica knows about a member that is about to start. */
  readonly describeMember: (memberId: string) => KnownMemberResponse;
};

type LifecycleRoutesDeps = Pick<LifecyclePorts, 'describeGeneration' | 'describeMember'> & {
  readonly restore: () => RestoreReplicaPort;
  readonly recovery: () => RecoveryReplicaPort;
  readonly replica: () => Pick<ReplicaPort, 'rejoin' | 'programs'>;
  /** Returns the calling replica, or throws if the route's access rule rejects it. */
  readonly authenticatePeer: (request: FastifyRequest) => Peer;
};

const ALLOW_FORMER_MEMBERS = { config: { accessRule: 'former too' } } as const;

/** Registers the restore, recovery, generation, rejoin and upgrade routes. */
export const addLifecycleRoutes = (fastify: FastifyInstance, deps: LifecycleRoutesDeps): void => {
  const { authenticatePeer } = deps;
  addRestoreRoutes(fastify, { port: deps.restore, authenticatePeer });
  addRecoveryRoutes(fastify, { port: deps.recovery, authenticatePeer });
  // A removed replica, or one from an older generation, uses this route to learn that the cluster continued without it.
  // The route does not need etcd.
  fastify.get('/v1/replica/generation', ALLOW_FORMER_MEMBERS, async (request, reply) => {
    const { memberName: name, generation, hasLeft } = authenticatePeer(request);
    const { isCompeting, ...reports } = GenerationQuerySchema.parse(request.query);
    // A removed replica must not be able to block the credentials of the cluster, or to stop it.
    const caller = { name, generation, isCompeting, ...(hasLeft ? {} : reports) };
    return reply.send(GenerationResponseSchema.parse({ ...deps.describeGeneration(caller), hasLeft }));
  });
  // A replica calls this before it starts etcd, to detect that its data is stale. The route does not need etcd.
  fastify.get('/v1/replica/known/:id', { config: { accessRule: 'member' } }, async (request, reply) => {
    return reply.send(
      KnownMemberResponseSchema.parse(deps.describeMember(z.object({ id: MemberIdSchema }).parse(request.params).id)),
    );
  });
  fastify.get('/v1/replica/programs', { config: { accessRule: 'member' } }, async (_request, reply) => {
    return reply.send(ProgramsSchema.parse(await deps.replica().programs(requestSignal(reply))));
  });
  fastify.post('/v1/replica/rejoin', ALLOW_FORMER_MEMBERS, async (request, reply) => {
    const peer = authenticatePeer(request);
    return reply.send(
      RejoinResponseSchema.parse(
        await deps.replica().rejoin(RejoinRequestSchema.parse(request.body), peer, requestSignal(reply)),
      ),
    );
  });
};

/** Only survivors from the same cluster and generation may call the quorum recovery routes. */
type RecoveryRoutesDeps = {
  readonly port: () => RecoveryReplicaPort;
  /** Returns the calling replica, or throws if the route's access rule rejects it. */
  readonly authenticatePeer: (request: FastifyRequest) => PeerIdentity;
};

const addRecoveryRoutes = (fastify: FastifyInstance, { port, authenticatePeer }: RecoveryRoutesDeps): void => {
  fastify.get('/v1/replica/recovery', { config: { accessRule: 'member' } }, async (_request, reply) => {
    return reply.send(PeerRecoverySchema.parse(await port().view()));
  });
  fastify.post('/v1/replica/recovery', { config: { accessRule: 'member' } }, async (request, reply) => {
    const peer = authenticatePeer(request);
    return reply.send(
      PeerRecoverySchema.parse(
        await port().handleOrder(RecoveryOrderSchema.parse(request.body), peer, requestSignal(reply)),
      ),
    );
  });
};

/** Restore commands are accepted only from the same generation. Any generation may query the progress. */
type RestoreRoutesDeps = {
  readonly port: () => RestoreReplicaPort;
  /** Returns the calling replica, or throws if the route's access rule rejects it. */
  readonly authenticatePeer: (request: FastifyRequest) => PeerIdentity;
};

const addRestoreRoutes = (fastify: FastifyInstance, { port, authenticatePeer }: RestoreRoutesDeps): void => {
  fastify.get('/v1/replica/restore', { config: { accessRule: 'member' } }, async (_request, reply) => {
    return reply.send(RestoreReadinessSchema.parse(await port().readiness()));
  });
  fastify.post('/v1/replica/restore', { config: { accessRule: 'member' } }, async (request, reply) => {
    const peer = authenticatePeer(request);
    return reply.send(
      RestoreProgressSchema.parse(await port().handleOrder(RestoreOrderSchema.parse(request.body), peer)),
    );
  });
  fastify.get('/v1/replica/restore/plan', { config: { accessRule: 'member' } }, async (request, reply) => {
    const { name } = RestorePlanInputSchema.parse(request.query);
    return reply.send(RestorePlanSchema.parse(await port().planLocally(name, requestSignal(reply))));
  });
  fastify.post('/v1/replica/restore/preview', { config: { accessRule: 'member' } }, async (request, reply) => {
    const query = ForwardedPreviewSchema.parse(request.body);
    return reply.send(RestorePreviewSchema.parse(await port().previewLocally(query, requestSignal(reply))));
  });
  fastify.post('/v1/replica/restore/requested', { config: { accessRule: 'member' } }, async (request, reply) => {
    return reply
      .status(202)
      .send(RestoreStartedOutputSchema.parse(await port().applyForwarded(ForwardedRestoreSchema.parse(request.body))));
  });
  // A replica that was offline uses this route to learn the outcome of a restore that it missed.
  fastify.get('/v1/replica/restore/:id', { config: { accessRule: 'any generation' } }, async (request, reply) => {
    return reply.send(RestoreProgressSchema.parse(port().progress(parseOperationId(request))));
  });
  fastify.get('/v1/replica/restore/:id/file', { config: { accessRule: 'member' } }, async (request, reply) => {
    const file = port().getSnapshotToServe(parseOperationId(request));
    return reply.type('application/octet-stream').send(createReadStream(file, { highWaterMark: 256 * 1024 }));
  });
};

const parseOperationId = (request: FastifyRequest): string =>
  z.object({ id: OperationIdSchema }).parse(request.params).id;
