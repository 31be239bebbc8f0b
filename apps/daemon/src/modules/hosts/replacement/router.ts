// The routes that replace a dead host.

import {
  FinishHostReplacementInputSchema,
  HostReplacementPlanSchema,
  HostReplacementSchema,
  ListHostReplacementsOutputSchema,
  StartHostReplacementInputSchema,
  StartHostReplacementOutputSchema,
} from '@quorate/core/api/host-replacements';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { TaskSchema } from '@quorate/core/api/tasks';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { HostReplacements } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostReplacements: HostReplacements;
  }
}

const path = '/v1/hosts/{name}/replacement';
const read = { method: 'GET', tag: 'hosts' } as const;

export const hostReplacementsRouter = t.router({
  list: adminProcedure
    .meta({
      rest: { ...read, path: '/v1/host-replacements', summary: 'List the replacements of hosts that need attention' },
    })
    .output(ListHostReplacementsOutputSchema)
    .query(({ ctx, signal }) => ctx.services.hostReplacements.list(signal ?? ctx.closing)),

  get: adminProcedure
    .meta({ rest: { ...read, path, summary: 'Get the latest replacement of a host' } })
    .input(NamedHostSchema)
    .output(HostReplacementSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostReplacements.get(input.name, signal ?? ctx.closing)),

  plan: adminProcedure
    .meta({ rest: { ...read, path: `${path}/plan`, summary: 'Preview the replacement of a dead host' } })
    .input(NamedHostSchema)
    .output(HostReplacementPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostReplacements.plan(input.name, signal ?? ctx.closing)),

  start: adminProcedure
    .meta({
      rest: {
        method: 'POST',
        path,
        status: 201,
        summary: 'Remove a dead host and return the invitation for its replacement',
        tag: 'hosts',
      },
    })
    .input(StartHostReplacementInputSchema)
    .output(StartHostReplacementOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostReplacements.start(input, toMutationContext(ctx, signal))),

  finish: adminProcedure
    .meta({
      rest: {
        method: 'POST',
        path: `${path}/finish`,
        status: 202,
        summary: 'Set up the new host, and restore the VMs of the old host',
        tag: 'hosts',
      },
    })
    .input(FinishHostReplacementInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostReplacements.finish(input, toMutationContext(ctx, signal))),
});
