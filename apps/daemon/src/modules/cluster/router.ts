/**
 * Defines the API procedures for the cluster: its status, members and leader, adding and removing replicas, rejoin
 * requests and failure simulation.
 */

import { canViewAllProjects, type RoleHolder } from '@quorate/core/access/project-access';
import { AdoptInputSchema, AdoptStateInputSchema, AdoptStateSchema } from '@quorate/core/api/adopt';
import {
  type ClusterStatus,
  ClusterStatusSchema,
  MemberListSchema,
  PromoteMemberInputSchema,
  PromoteMemberOutputSchema,
  RebuildMemberInputSchema,
  RebuildMemberOutputSchema,
  RemoveMemberInputSchema,
  RemoveMemberOutputSchema,
  TakeOverOutputSchema,
  TransferLeadershipInputSchema,
  TransferLeadershipOutputSchema,
} from '@quorate/core/api/cluster';
import { redactClusterStatus } from '@quorate/core/api/redact-status';
import { DecideRejoinInputSchema, ListRejoinsOutputSchema, RejoinSchema } from '@quorate/core/api/rejoins';
import {
  LeadershipPreviewSchema,
  RemovalPreviewSchema,
  SimulateInputSchema,
  SimulateOutputSchema,
} from '@quorate/core/cluster/reports';
import { isAppError } from '@quorate/core/errors/app-error';
import { lazyPerKey } from '@quorate/kit/lazy';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import * as z from 'zod';
import { t } from '../../platform/rpc/init';
import {
  adminProcedure,
  admissionProcedure,
  memberProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../platform/rpc/procedures';
import { streamUntil } from '../../platform/rpc/stream';
import type { CorruptionService } from './corruption/service';
import { dutiesProcedures } from './duties/router';
import type { RemoteJoins } from './join/remote-join';
import type { Rejoins } from './membership/rejoins';
import type { MembershipService } from './membership/service';
import type { ClusterView } from './membership/view';
import type { SuspensionService } from './suspension/suspension';

/** The cluster operations that the API procedures call. */
export type ClusterApi = ClusterView &
  Pick<
    MembershipService,
    'demoteMember' | 'previewLeadership' | 'previewRemoval' | 'promoteMember' | 'removeMember' | 'transferLeadership'
  > & {
    readonly rebuildMember: CorruptionService['rebuild'];
    readonly takeOver: SuspensionService['takeOver'];
  };

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly cluster: ClusterApi;
    /** Asks remote hosts to join this cluster. */
    readonly adopt: RemoteJoins;
    readonly rejoins: Pick<Rejoins, 'decide' | 'list'>;
  }
}

/** Lists the members with their role, lag, phase and join progress, and the cluster's failure tolerance. */
const clusterMembers = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/members',
      summary: "List the etcd members and the cluster's failure tolerance",
      tag: 'cluster',
    },
  })
  .output(MemberListSchema)
  .query(({ ctx }) => ctx.services.cluster.members());

/** Returns the leader, the possible successors and the effect of a transfer, without changing anything. */
const previewLeadership = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/leader',
      summary: 'Get the current leader and preview a leadership transfer',
      tag: 'cluster',
    },
  })
  .input(TransferLeadershipInputSchema.strict())
  .output(LeadershipPreviewSchema)
  .query(({ ctx, input }) => ctx.services.cluster.previewLeadership(input.to ?? null));

/** Returns the effect of removing a member on the quorum, without changing anything. */
const previewRemoval = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/members/{id}/removal',
      summary: 'Preview the effect of removing a member',
      tag: 'cluster',
    },
  })
  .input(z.strictObject({ id: RemoveMemberInputSchema.shape.id }))
  .output(RemovalPreviewSchema)
  .query(({ ctx, input }) => ctx.services.cluster.previewRemoval(input.id));

/** Promotes a learner or standby immediately. `MEMBER_NOT_READY` names the condition that is not met. */
const promoteMember = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/members/{id}/promote',
      summary: 'Promote a learner or standby to a voter',
      tag: 'cluster',
    },
  })
  .input(PromoteMemberInputSchema.strict())
  .output(PromoteMemberOutputSchema)
  .mutation(({ ctx, input, signal }) => {
    ctx.audit.change({
      target: input.id,
      before: ctx.services.cluster.members().members.find(({ id }) => id === input.id),
    });
    return ctx.services.cluster.promoteMember(input, ctx.actor, signal ?? ctx.closing);
  });

/** Returns the progress of a remote join. Any replica can respond. */
const addReplicaStatus = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/replicas/{tokenId}',
      summary: 'Get the join progress of a replica that is being added',
      tag: 'cluster',
    },
  })
  .input(AdoptStateInputSchema.strict())
  .output(AdoptStateSchema)
  .query(({ ctx, input, signal }) => ctx.services.adopt.state(input.tokenId, signal ?? ctx.closing));

/** Adds the host at a URL to this cluster. The host's credential is sent only to that host. */
const addReplica = admissionProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/replicas',
      status: 202,
      summary: 'Add a new host to the cluster as a replica, or only run the preflight checks',
      tag: 'cluster',
    },
  })
  .input(AdoptInputSchema.strict())
  .output(AdoptStateSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.adopt.start(input, toMutationContext(ctx, signal)));

/** Removes a member whose data differs from the majority's data, and makes it rejoin with an empty database. */
const rebuildMember = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/members/{id}/rebuild',
      status: 202,
      summary: 'Rebuild a corrupt member by removing it and adding it back with fresh data',
      tag: 'cluster',
    },
  })
  .input(RebuildMemberInputSchema.strict())
  .output(RebuildMemberOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.cluster.rebuildMember(input, toMutationContext(ctx, signal)));

const rejoins = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/rejoins',
      summary: 'List rejoin requests from former replicas',
      tag: 'cluster',
    },
  })
  .output(ListRejoinsOutputSchema)
  .query(async ({ ctx, signal }) => ({ rejoins: [...(await ctx.services.rejoins.list(signal ?? ctx.closing))] }));

const approveRejoin = admissionProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/rejoins/{name}/approve',
      summary: 'Approve a rejoin request, so that the replica joins as a learner with fresh data',
      tag: 'cluster',
    },
  })
  .input(DecideRejoinInputSchema.strict())
  .output(RejoinSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.rejoins.decide(input.name, { state: 'approved', by: ctx.actor.name }, signal ?? ctx.closing),
  );

const denyRejoin = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/rejoins/{name}/deny',
      summary: 'Deny a rejoin request, regardless of the rejoin policy',
      tag: 'cluster',
    },
  })
  .input(DecideRejoinInputSchema.strict())
  .output(RejoinSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.rejoins.decide(input.name, { state: 'refused', by: ctx.actor.name }, signal ?? ctx.closing),
  );

/** Removes a member, including a learner that never started. An unsafe removal requires `force`. */
const removeMember = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/cluster/members/{id}',
      summary: 'Remove a member from the cluster',
      tag: 'cluster',
    },
  })
  .input(RemoveMemberInputSchema.strict())
  .output(RemoveMemberOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { members, quorum } = ctx.services.cluster.members();
    const member = members.find(({ id }) => id === input.id);
    ctx.audit.change({ target: input.id, before: member });
    // A replica that removes itself loses its etcd, so the other replicas must write the audit entry.
    if (member?.isSelf === true) ctx.audit.removesSelf();
    try {
      return await ctx.services.cluster.removeMember(input, ctx.actor, signal ?? ctx.closing);
    } catch (error) {
      // An earlier attempt of the same request already removed the member, so report success.
      if (ctx.idempotency.isRetry && isAppError(error, 'MEMBER_NOT_FOUND'))
        return { removedId: input.id, before: quorum, after: quorum, revokedCertificates: null };
      throw error;
    }
  });

/** Returns the state that the cluster would have if the given members and links failed, without changing anything. */
const simulate = viewerProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/simulate',
      summary: 'Simulate the failure of members and network links',
      tag: 'cluster',
    },
  })
  .input(SimulateInputSchema.strict())
  .output(SimulateOutputSchema)
  .query(({ ctx, input }) => ctx.services.cluster.simulate(input));

const getVisibleStatus = (caller: RoleHolder, status: ClusterStatus): ClusterStatus =>
  canViewAllProjects(caller) ? status : redactClusterStatus(status);

/** Returns the cluster status as this replica sees it. The status is served from memory, even without quorum. */
const clusterStatus = memberProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster',
      summary: 'Get the cluster status as seen by this replica',
      tag: 'cluster',
    },
  })
  .output(ClusterStatusSchema)
  .query(({ ctx }) => getVisibleStatus(ctx.actor, ctx.services.cluster.status()));

/**
 * Resumes a suspended cluster, which is a restored or cloned cluster that waits for an administrator's confirmation.
 */
const takeOver = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/take-over',
      summary:
        'Replace the original cluster with this restored or cloned cluster, and resume suspended jobs, schedules, alerts and uploads',
      tag: 'cluster',
    },
  })
  .input(z.strictObject({}))
  .output(TakeOverOutputSchema)
  .mutation(async ({ ctx, signal }) => {
    const { wasSuspended, before } = await ctx.services.cluster.takeOver(ctx.actor.name, signal ?? ctx.closing);
    ctx.audit.change({ before, after: { hold: null, contested: null } });
    return { wasSuspended };
  });

/** Transfers leadership to a voter. Any replica accepts the request. */
const transferLeadership = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/leader',
      summary: 'Transfer leadership to another voter',
      tag: 'cluster',
    },
  })
  .input(TransferLeadershipInputSchema.strict())
  .output(TransferLeadershipOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { leader } = ctx.services.cluster.previewLeadership(null);
    ctx.audit.change({ before: { leader }, ...(input.to === undefined ? {} : { target: input.to }) });
    const result = await ctx.services.cluster.transferLeadership(input, ctx.actor, signal ?? ctx.closing);
    ctx.audit.change({ target: result.leaderId, after: { leader: { id: result.leaderId, name: result.name } } });
    return result;
  });

/**
 * A reconnecting client sends the ID of its last event. Nothing is replayed, because the first event is the full state.
 */
const WatchInputSchema = z.strictObject({ lastEventId: z.string().max(128).nullish() }).optional();

/** Validates and wraps each status once, and shares the result among all subscribers. */
const toEnvelope = lazyPerKey((status: ClusterStatus) => tracked(status.observedAt, ClusterStatusSchema.parse(status)));

/**
 * Streams the current status and then every change. Event IDs are the observation times. The stream ends with
 * `STOPPING` when the listener closes.
 */
const watchCluster = memberProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/watch',
      summary: 'Stream the cluster status, starting with the current state',
      tag: 'cluster',
      events: ClusterStatusSchema,
    },
  })
  .input(WatchInputSchema)
  .subscription(async function* ({ ctx, signal }): AsyncGenerator<TrackedEnvelope<ClusterStatus>, void, unknown> {
    const statuses = streamUntil({ closing: ctx.closing, signal }, (until) => ctx.services.cluster.watch(until));
    for await (const status of statuses) yield toEnvelope(getVisibleStatus(ctx.actor, status));
  });

export const clusterRouter = t.router({
  status: clusterStatus,
  watch: watchCluster,
  members: clusterMembers,
  previewRemoval,
  removeMember,
  addReplica,
  addReplicaStatus,
  promoteMember,
  rebuildMember,
  rejoins,
  approveRejoin,
  denyRejoin,
  previewLeadership,
  transferLeadership,
  ...dutiesProcedures,
  takeOver,
  simulate,
});
