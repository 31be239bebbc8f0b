// The tRPC and REST routes for security groups and for explaining connections.

import { isIP } from 'node:net';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import {
  ConnectionExplanationSchema,
  CreateSecurityGroupInputSchema,
  ExplainConnectionInputSchema,
  ListSecurityGroupsOutputSchema,
  NamedSecurityGroupSchema,
  PROXY_SOURCE,
  SecurityGroupSchema,
  UpdateSecurityGroupInputSchema,
} from '@quorate/core/api/security-groups';
import { t } from '../../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NAME, FILTERED } from '../admission/route-rules';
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
    .meta({ project: FILTERED, rest: { ...GROUPS, summary: 'List security groups' } })
    .input(SelectorInputSchema)
    .output(ListSecurityGroupsOutputSchema)
    .query(async ({ ctx, input, signal }) => ({
      groups: filterBySelector(await ctx.services.securityGroups.list(signal ?? ctx.closing), input?.selector).filter(
        ({ name }) => ctx.projects.includesName(name),
      ),
    })),

  get: viewerProcedure
    .meta({ project: BY_NAME, rest: { ...GROUP, summary: 'Get a security group and the VMs that it applies to' } })
    .input(NamedSecurityGroupSchema.strict())
    .output(SecurityGroupSchema)
    .query(({ ctx, input, signal }) => ctx.services.securityGroups.get(input.name, signal ?? ctx.closing)),

  explain: viewerProcedure
    .meta({
      project: { names: ['from', 'to'], isShared: (name) => name === PROXY_SOURCE || isIP(name) !== 0 },
      rest: { ...GROUPS, path: '/v1/network-explain', summary: 'Explain whether a connection is allowed' },
    })
    .input(ExplainConnectionInputSchema.strict())
    .output(ConnectionExplanationSchema)
    .query(({ ctx, input, signal }) => ctx.services.securityGroups.explain(input, signal ?? ctx.closing, ctx.projects)),

  create: operatorProcedure
    .meta({ project: BY_NAME, rest: { ...GROUPS, method: 'POST', status: 201, summary: 'Create a security group' } })
    .input(CreateSecurityGroupInputSchema.strict())
    .output(SecurityGroupSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.securityGroups.create(input, toMutationContext(ctx, signal))),

  update: operatorProcedure
    .meta({
      project: BY_NAME,
      rest: { ...GROUP, method: 'PUT', summary: 'Replace the selector and the rules of a security group' },
    })
    .input(UpdateSecurityGroupInputSchema.strict())
    .output(SecurityGroupSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.securityGroups.update(input, toMutationContext(ctx, signal))),

  delete: operatorProcedure
    .meta({ project: BY_NAME, rest: { ...GROUP, method: 'DELETE', summary: 'Delete a security group' } })
    .input(NamedSecurityGroupSchema.strict())
    .output(NamedSecurityGroupSchema)
    .mutation(({ ctx, input, signal }) =>
      ctx.services.securityGroups.remove(input.name, toMutationContext(ctx, signal)),
    ),
});
