// The tRPC and REST routes for security groups and for explaining connections.

import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import {
  ConnectionExplanationSchema,
  CreateSecurityGroupInputSchema,
  ExplainConnectionInputSchema,
  ListSecurityGroupsOutputSchema,
  NamedSecurityGroupSchema,
  SecurityGroupSchema,
  UpdateSecurityGroupInputSchema,
} from '@quorate/core/api/security-groups';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { SecurityGroupsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly securityGroups: SecurityGroupsService;
  }
}

const GROUPS = { method: 'GET', path: '/v1/security-groups', status: 200, tag: 'networks' } as const;
const GROUP = { ...GROUPS, path: '/v1/security-groups/{name}' } as const;

export const securityGroupsRouter = t.router({
  list: viewerProcedure
    .meta({ rest: { ...GROUPS, summary: 'List security groups' } })
    .input(SelectorInputSchema)
    .output(ListSecurityGroupsOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      groups: filterBySelector(await ctx.services.securityGroups.list(signal ?? ctx.closing), input?.selector),
    })),

  get: viewerProcedure
    .meta({ rest: { ...GROUP, summary: 'Get a security group and the VMs that it applies to' } })
    .input(NamedSecurityGroupSchema.strict())
    .output(SecurityGroupSchema)
    .query(({ ctx, input, signal }) => ctx.services.securityGroups.get(input.name, signal ?? ctx.closing)),

  explain: viewerProcedure
    .meta({ rest: { ...GROUPS, path: '/v1/network-explain', summary: 'Explain whether a connection is allowed' } })
    .input(ExplainConnectionInputSchema.strict())
    .output(ConnectionExplanationSchema)
    .query(({ ctx, input, signal }) => ctx.services.securityGroups.explain(input, signal ?? ctx.closing)),

  create: operatorProcedure
    .meta({ rest: { ...GROUPS, method: 'POST', status: 201, summary: 'Create a security group' } })
    .input(CreateSecurityGroupInputSchema.strict())
    .output(SecurityGroupSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.securityGroups.create(input, toMutationContext(ctx, signal))),

  update: operatorProcedure
    .meta({ rest: { ...GROUP, method: 'PUT', summary: 'Replace the selector and the rules of a security group' } })
    .input(UpdateSecurityGroupInputSchema.strict())
    .output(SecurityGroupSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.securityGroups.update(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({ rest: { ...GROUP, method: 'DELETE', summary: 'Delete a security group' } })
    .input(NamedSecurityGroupSchema.strict())
    .output(NamedSecurityGroupSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.securityGroups.remove(input.name, toMutationContext(ctx, signal)),
    ),
});
