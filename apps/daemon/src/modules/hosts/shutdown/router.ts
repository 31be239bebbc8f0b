// The routes that plan and start a cluster shutdown.

import { StartShutdownInputSchema } from '@quorate/core/api/cluster-shutdown';
import { TaskSchema } from '@quorate/core/api/tasks';
import { ShutdownPlanSchema } from '@quorate/core/hosts/shutdown';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../../platform/rpc/procedures';
import type { ShutdownService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly clusterShutdown: ShutdownService;
  }
}

const PATH = '/v1/cluster-shutdown';
const get = { method: 'GET', tag: 'hosts' } as const;
const post = { ...get, method: 'POST' } as const;

export const clusterShutdownRouter = t.router({
  plan: adminProcedure
    .meta({ rest: { ...get, path: `${PATH}/plan`, summary: 'Show what a cluster shutdown would stop' } })
    .output(ShutdownPlanSchema)
    .query(({ ctx, signal }) => ctx.services.clusterShutdown.plan(signal ?? ctx.closing)),

  start: adminProcedure
    .meta({ rest: { ...post, path: PATH, summary: 'Shut down all guests, and then power off all hosts' } })
    .input(StartShutdownInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.clusterShutdown.start(input, toMutationContext(ctx, signal))),
});
