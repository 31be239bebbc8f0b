/** The procedures of the cluster itself: its members, their leader, what would be left without some of them. */
import {
  type ClusterStatus,
  ClusterStatusSchema,
  LeadershipPreviewSchema,
  MemberListSchema,
  PromoteMemberInputSchema,
  PromoteMemberOutputSchema,
  RebuildMemberInputSchema,
  RebuildMemberOutputSchema,
  RemovalPreviewSchema,
  RemoveMemberInputSchema,
  RemoveMemberOutputSchema,
  SimulateInputSchema,
  SimulateOutputSchema,
  TakeOverOutputSchema,
  TransferLeadershipInputSchema,
  TransferLeadershipOutputSchema,
} from '@quorate/core/api/cluster';
import { PullInInputSchema, PullInStateInputSchema, PullInStateSchema } from '@quorate/core/api/push-join';
import { DecideRejoinInputSchema, ListRejoinsOutputSchema, RejoinSchema } from '@quorate/core/api/rejoins';
import { isAppError } from '@quorate/core/errors/app-error';
import { lazyFor } from '@quorate/kit/lazy';
import { type TrackedEnvelope, tracked } from '@trpc/server';
import { z } from 'zod';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  admissionProcedure,
  changeOf,
  operatorProcedure,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import { streamUntil } from '../../../platform/rpc/stream';
import type { CorruptionRoom } from '../corruption/service';
import { dutiesProcedures } from '../duties/router';
import type { PullIn } from '../join/pull-in';
import type { OutwardRoom } from '../suspension/outward-room';
import type { Rejoins } from './rejoins';
import type { MembershipRoom } from './service';
import type { ClusterView } from './view';

export type ClusterPort = ClusterView &
  Pick<
    MembershipRoom,
    'demoteMember' | 'previewLeadership' | 'previewRemoval' | 'promoteMember' | 'removeMember' | 'transferLeadership'
  > & {
    readonly rebuildMember: CorruptionRoom['rebuild'];
    readonly takeOver: OutwardRoom['takeOver'];
  };

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly cluster: ClusterPort;
    /** This cluster, asking a fresh host to join it. */
    readonly pullIn: PullIn;
    readonly rejoins: Pick<Rejoins, 'decide' | 'list'>;
  }
}

/** Members with role, lag, phase and join progress, and what the quorum survives. */
const clusterMembers = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/members',
      status: 200,
      summary: "List the etcd members and the cluster's failure tolerance",
      tag: 'cluster',
    },
  })
  .output(MemberListSchema)
  .query(({ ctx }) => ctx.services.cluster.members());

/** Who leads, who could, and what handing leadership over would mean; changes nothing. */
const previewLeadership = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/leader',
      status: 200,
      summary: 'Get the current leader and preview a leadership transfer',
      tag: 'cluster',
    },
  })
  .input(TransferLeadershipInputSchema.strict())
  .output(LeadershipPreviewSchema)
  .query(({ ctx, input }) => ctx.services.cluster.previewLeadership(input.to ?? null));

/** What removing a member would do to the quorum; changes nothing. */
const previewRemoval = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/members/{id}/removal',
      status: 200,
      summary: 'Preview the effect of removing a member',
      tag: 'cluster',
    },
  })
  .input(z.strictObject({ id: RemoveMemberInputSchema.shape.id }))
  .output(RemovalPreviewSchema)
  .query(({ ctx, input }) => ctx.services.cluster.previewRemoval(input.id));

/** Gives a learner its vote now, if it passes the gates; MEMBER_NOT_READY says which one it does not pass. */
const promoteMember = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/members/{id}/promote',
      status: 200,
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

/** How far a host is that was pulled in; on any replica. */
const addReplicaStatus = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/replicas/{tokenId}',
      status: 200,
      summary: 'Get the join progress of a replica that is being added',
      tag: 'cluster',
    },
  })
  .input(PullInStateInputSchema.strict())
  .output(PullInStateSchema)
  .query(({ ctx, input, signal }) => ctx.services.pullIn.state(input.tokenId, signal ?? ctx.closing));

/** Pulls a fresh host into this cluster by its URL; its credential goes to that host alone. */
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
  .input(PullInInputSchema.strict())
  .output(PullInStateSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.pullIn.start(input, changeOf(ctx, signal)));

/** Removes a member that a majority found to hold other data, and has it join again with nothing of them. */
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
  .mutation(({ ctx, input, signal }) => ctx.services.cluster.rebuildMember(input, changeOf(ctx, signal)));

const rejoins = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/rejoins',
      status: 200,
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
      status: 200,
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
      status: 200,
      summary: 'Deny a rejoin request, regardless of the rejoin policy',
      tag: 'cluster',
    },
  })
  .input(DecideRejoinInputSchema.strict())
  .output(RejoinSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.rejoins.decide(input.name, { state: 'refused', by: ctx.actor.name }, signal ?? ctx.closing),
  );

/** Removes a member, dangling learners included; refuses what the quorum would not survive unless forced. */
const removeMember = operatorProcedure
  .meta({
    rest: {
      method: 'DELETE',
      path: '/v1/cluster/members/{id}',
      status: 200,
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
    // Its etcd is gone once it has removed itself: the others write down what it did.
    if (member?.isSelf === true) ctx.audit.endsStore();
    try {
      return await ctx.services.cluster.removeMember(input, ctx.actor, signal ?? ctx.closing);
    } catch (error) {
      // An earlier try of the same request removed it: the wish is fulfilled.
      if (ctx.once.isRepeat && isAppError(error, 'MEMBER_NOT_FOUND'))
        return { removedId: input.id, before: quorum, after: quorum, revokedCertificates: null };
      throw error;
    }
  });

/** What would be left if these members were down and these links cut; changes nothing. */
const simulate = viewerProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/simulate',
      status: 200,
      summary: 'Simulate the failure of members and network links',
      tag: 'cluster',
    },
  })
  .input(SimulateInputSchema.strict())
  .output(SimulateOutputSchema)
  .query(({ ctx, input }) => ctx.services.cluster.simulate(input));

/** The whole cluster as the answering replica sees it; from memory, also without quorum. */
const clusterStatus = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster',
      status: 200,
      summary: 'Get the cluster status as seen by this replica',
      tag: 'cluster',
    },
  })
  .output(ClusterStatusSchema)
  .query(({ ctx }) => ctx.services.cluster.status());

/** The one word that a copy waits for. */
const takeOver = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/take-over',
      status: 200,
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

/** Hands leadership to a voter, asked of any replica. */
const transferLeadership = operatorProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/cluster/leader',
      status: 200,
      summary: 'Transfer leadership to another voter',
      tag: 'cluster',
    },
  })
  .input(TransferLeadershipInputSchema.strict())
  .output(TransferLeadershipOutputSchema)
  .mutation(async ({ ctx, input, signal }) => {
    const { leader } = ctx.services.cluster.previewLeadership(null);
    ctx.audit.change({ before: { leader }, ...(input.to === undefined ? {} : { target: input.to }) });
    const moved = await ctx.services.cluster.transferLeadership(input, ctx.actor, signal ?? ctx.closing);
    ctx.audit.change({ target: moved.leaderId, after: { leader: { id: moved.leaderId, name: moved.name } } });
    return moved;
  });

/** A client that reconnects says which event it saw last. Nothing is replayed: the first event is always the present state. */
const WatchInputSchema = z.strictObject({ lastEventId: z.string().max(128).nullish() }).optional();

/** One for all who follow. */
const envelopeOf = lazyFor((status: ClusterStatus) => tracked(status.observedAt, ClusterStatusSchema.parse(status)));

/**
 * The present status at once, then each changed one. Event ids are the observation times. When the listener closes the stream ends
 * with STOPPING.
 */
const watchCluster = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/cluster/watch',
      status: 200,
      summary: 'Stream the cluster status, starting with the current state',
      tag: 'cluster',
      events: ClusterStatusSchema,
    },
  })
  .input(WatchInputSchema)
  .subscription(async function* ({ ctx, signal }): AsyncGenerator<TrackedEnvelope<ClusterStatus>, void, unknown> {
    const statuses = streamUntil({ closing: ctx.closing, signal }, (until) => ctx.services.cluster.watch(until));
    for await (const status of statuses) yield envelopeOf(status);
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
