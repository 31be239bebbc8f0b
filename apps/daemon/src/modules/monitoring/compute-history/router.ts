// The API procedures for the metrics history of VMs, hosts and storage pools.

import {
  BusiestVmsInputSchema,
  BusiestVmsOutputSchema,
  HistoryInputSchema,
  HistoryOutputSchema,
  HostLoadOutputSchema,
  PoolHistoryInputSchema,
} from '@quorate/core/api/history';
import { type RestMeta, t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { BY_NAME } from '../../resources/admission/route-rules';
import type { HistoryQueries } from './queries';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly history: HistoryQueries;
  }
}

const read = { method: 'GET' } as const;
/** Hosts and pools belong to no project, and their metrics reveal the activity of all projects. */
const clusterProcedure = (path: RestMeta['path'], tag: RestMeta['tag'], summary: string) =>
  viewerProcedure.meta({ project: 'cluster-only', rest: { ...read, path, tag, summary } });

export const historyRouter = t.router({
  vm: viewerProcedure
    .meta({
      project: BY_NAME,
      rest: {
        ...read,
        path: '/v1/vms/{name}/history',
        tag: 'vms',
        summary: "Get the history of a VM's CPU, memory, disk and network metrics",
      },
    })
    .input(HistoryInputSchema.strict())
    .output(HistoryOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.history.vm(input, signal ?? ctx.closing)),
  host: clusterProcedure(
    '/v1/hosts/{name}/history',
    'nodes',
    'Get the history of the CPU, memory, disk and network metrics of a node or a replica',
  )
    .input(HistoryInputSchema.strict())
    .output(HistoryOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.history.host(input, signal ?? ctx.closing)),
  busiestVms: clusterProcedure('/v1/hosts/{name}/busiest-vms', 'nodes', 'List the busiest VMs of a host in a period')
    .input(BusiestVmsInputSchema.strict())
    .output(BusiestVmsOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.history.busiestVms(input, signal ?? ctx.closing)),
  hostLoad: clusterProcedure('/v1/host-load', 'nodes', 'Get the current load of all nodes and replicas')
    .output(HostLoadOutputSchema)
    .query(({ ctx }) => ctx.services.history.hostLoad()),
  pool: clusterProcedure('/v1/pools/{name}/history', 'storage pools', "Get the history of a storage pool's used space")
    .input(PoolHistoryInputSchema.strict())
    .output(HistoryOutputSchema)
    .query(({ ctx, input, signal }) => ctx.services.history.pool(input, signal ?? ctx.closing)),
});
