// The routes for the BMC and the power of a host.

import {
  BmcSchema,
  HostBmcSchema,
  HostPowerSchema,
  PlanPowerInputSchema,
  PowerInputSchema,
  PowerPlanSchema,
  SetBmcInputSchema,
} from '@quorate/core/api/host-bmc';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { TaskSchema } from '@quorate/core/api/tasks';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { BmcService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly hostBmcs: BmcService;
  }
}

const bmc = { method: 'GET', path: '/v1/hosts/{name}/bmc', status: 200, tag: 'hosts' } as const;
const power = { ...bmc, path: '/v1/hosts/{name}/power' } as const;

export const hostBmcsRouter = t.router({
  get: adminProcedure
    .meta({ rest: { ...bmc, summary: 'Get the BMC of a host' } })
    .input(NamedHostSchema)
    .output(HostBmcSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostBmcs.get(input.name, signal ?? ctx.closing)),

  set: adminProcedure
    .meta({ rest: { ...bmc, method: 'PATCH', summary: 'Add or change the BMC of a host, after a test' } })
    .input(SetBmcInputSchema.strict())
    .output(BmcSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostBmcs.set(input, toMutationContext(ctx, signal))),

  test: adminProcedure
    .meta({ rest: { ...bmc, method: 'POST', path: `${bmc.path}/test`, summary: 'Test the BMC of a host' } })
    .input(NamedHostSchema.strict())
    .output(BmcSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostBmcs.test(input.name, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({ rest: { ...bmc, method: 'DELETE', summary: "Delete the address and the login of a host's BMC" } })
    .input(NamedHostSchema.strict())
    .output(HostBmcSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostBmcs.delete(input.name, toMutationContext(ctx, signal))),

  getPower: adminProcedure
    .meta({ rest: { ...power, summary: 'Query the power state of a host from its BMC' } })
    .input(NamedHostSchema)
    .output(HostPowerSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostBmcs.getPower(input.name, signal ?? ctx.closing)),

  planPower: adminProcedure
    .meta({ rest: { ...power, path: `${power.path}/plan`, summary: 'Run the safety check of a power action' } })
    .input(PlanPowerInputSchema)
    .output(PowerPlanSchema)
    .query(({ ctx, input, signal }) => ctx.services.hostBmcs.planPower(input, signal ?? ctx.closing)),

  power: adminProcedure
    .meta({ rest: { ...power, method: 'POST', status: 202, summary: 'Power a host on or off, or cycle it' } })
    .input(PowerInputSchema.strict())
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.hostBmcs.power(input, toMutationContext(ctx, signal))),
});
