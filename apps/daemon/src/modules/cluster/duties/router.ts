/**
 * The API procedures for leadership preferences, maintenance mode, safety checks and replica restarts. They are served
 * as part of the `cluster` router.
 */
import {
  DemoteMemberInputSchema,
  DemoteMemberOutputSchema,
  FailoverSafeInputSchema,
  MemberOutputSchema,
  NamedMemberInputSchema,
  RebootSafeInputSchema,
  RestartMemberInputSchema,
  SetMemberInputSchema,
  StartMaintenanceInputSchema,
} from '@quorate/core/api/member-operations';
import { RebootSafetySchema, SafetySchema } from '@quorate/core/health/safety';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { HostChecks } from './hosted-vms';
import type { DutiesService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly duties: Pick<
      DutiesService,
      'beginMaintenance' | 'endMaintenance' | 'failoverSafe' | 'restartMember' | 'setMember'
    > &
      Pick<HostChecks, 'rebootSafe'>;
  }
}

const rest = { tag: 'cluster' } as const;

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
    .mutation(({ ctx, input, signal }) => ctx.services.duties.setMember(input, toMutationContext(ctx, signal))),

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
    .output(DemoteMemberOutputSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const { members, quorum } = ctx.services.cluster.members();
      const member = members.find(({ id }) => id === input.id);
      // An earlier attempt of the same request has already removed the member, so the request has succeeded.
      if (member === undefined && ctx.idempotency.isRetry) return { name: '', before: quorum, after: quorum };
      ctx.audit.change({
        target: member?.name ?? input.id,
        before: { role: member?.role },
        after: { role: 'standby' },
      });
      // A replica loses its etcd when it removes itself, so another replica must write the audit entry.
      if (member?.isSelf === true) ctx.audit.removesSelf();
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
    .input(StartMaintenanceInputSchema.strict())
    .output(MemberOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.duties.beginMaintenance(input, toMutationContext(ctx, signal))),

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
    .mutation(({ ctx, input, signal }) => ctx.services.duties.endMaintenance(input, toMutationContext(ctx, signal))),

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
    .mutation(({ ctx, input, signal }) => ctx.services.duties.restartMember(input, toMutationContext(ctx, signal))),

  rebootSafe: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/cluster/members/{id}/reboot-safe',
        summary: "Check whether a member's host can be rebooted without losing quorum or stopping a VM",
      },
    })
    .input(RebootSafeInputSchema.strict())
    .output(RebootSafetySchema)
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
