/** The procedures about what members are to do: lead or not, rest, restart. They belong to the noun `cluster`. */
import {
  BeginMaintenanceInputSchema,
  DemotedSchema,
  DemoteMemberInputSchema,
  FailoverSafeInputSchema,
  MemberOutputSchema,
  NamedMemberInputSchema,
  RebootSafeInputSchema,
  RestartMemberInputSchema,
  SafetySchema,
  SetMemberInputSchema,
} from '@quorate/core/api/duties';
import { changeOf, operatorProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { DutiesRoom } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly duties: Pick<
      DutiesRoom,
      'beginMaintenance' | 'endMaintenance' | 'failoverSafe' | 'rebootSafe' | 'restartMember' | 'setMember'
    >;
  }
}

const rest = { status: 200, tag: 'cluster' } as const;

export const dutiesProcedures = {
  setMember: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'PATCH',
        path: '/v1/cluster/members/{id}',
        summary: "Set a voter's leadership preference, or the delay before a standby replaces a failed voter",
      },
    })
    .input(SetMemberInputSchema.strict())
    .output(MemberOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.duties.setMember(input, changeOf(ctx, signal))),

  demoteMember: operatorProcedure
    .meta({
      rest: {
        ...rest,
        status: 202,
        method: 'POST',
        path: '/v1/cluster/members/{id}/demote',
        summary: 'Demote a voter to a standby',
      },
    })
    .input(DemoteMemberInputSchema.strict())
    .output(DemotedSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const { members, quorum } = ctx.services.cluster.members();
      const member = members.find(({ id }) => id === input.id);
      // An earlier try of the same request removed it: the wish is fulfilled.
      if (member === undefined && ctx.once.isRepeat) return { name: '', before: quorum, after: quorum };
      ctx.audit.change({
        target: member?.name ?? input.id,
        before: { role: member?.role },
        after: { role: 'standby' },
      });
      // Its etcd is gone once it has removed itself: the others write down what it did.
      if (member?.isSelf === true) ctx.audit.endsStore();
      return ctx.services.cluster.demoteMember(input, ctx.actor, signal ?? ctx.closing);
    }),

  beginMaintenance: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'PUT',
        path: '/v1/cluster/members/{id}/maintenance',
        summary: 'Put a replica in maintenance mode, in which it does not act as leader, run jobs or trigger alerts',
      },
    })
    .input(BeginMaintenanceInputSchema.strict())
    .output(MemberOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.duties.beginMaintenance(input, changeOf(ctx, signal))),

  endMaintenance: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: '/v1/cluster/members/{id}/maintenance',
        summary: 'Take a replica out of maintenance mode',
      },
    })
    .input(NamedMemberInputSchema.strict())
    .output(MemberOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.duties.endMaintenance(input, changeOf(ctx, signal))),

  restartMember: operatorProcedure
    .meta({
      rest: {
        ...rest,
        status: 202,
        method: 'POST',
        path: '/v1/cluster/members/{id}/restart',
        summary: 'Restart a replica if the cluster can keep quorum without it',
      },
    })
    .input(RestartMemberInputSchema.strict())
    .output(SafetySchema)
    .mutation(({ ctx, input, signal }) => ctx.services.duties.restartMember(input, changeOf(ctx, signal))),

  rebootSafe: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/cluster/members/{id}/reboot-safe',
        summary: 'Check whether a member can be stopped without losing quorum',
      },
    })
    .input(RebootSafeInputSchema.strict())
    .output(SafetySchema)
    .query(({ ctx, input, signal }) => ctx.services.duties.rebootSafe(input, signal ?? ctx.closing)),

  failoverSafe: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/cluster/failover-safe',
        summary: 'Check whether another voter can take over if the leader fails',
      },
    })
    .input(FailoverSafeInputSchema.strict())
    .output(SafetySchema)
    .query(({ ctx, input, signal }) => ctx.services.duties.failoverSafe(input, signal ?? ctx.closing)),
};
