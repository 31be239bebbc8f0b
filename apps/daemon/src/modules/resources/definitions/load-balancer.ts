/** Stores load balancers, by name. */
import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import { BalancerReportSchema } from '@quorate/core/networks/load-balancer';
import { FullNameSchema } from '@quorate/core/vms/vm';
import * as z from 'zod';
import { ProjectRecordSchema, type Resources } from '../../../platform/resources/resource-store';
import type { KindDefinition } from './standard';

const LoadBalancerRecordSchema = ProjectRecordSchema.extend({
  name: FullNameSchema,
  spec: loadBalancerKind.responseSpec,
  address: z.ipv4(),
  /** The node that serves the address, or null if no node can. */
  owner: z.string().nullable(),
});
export type LoadBalancerRecord = z.infer<typeof LoadBalancerRecordSchema>;

/** The health of the backends as the owner sees it, and the nodes that do not serve the load balancer. */
const LoadBalancerReportSchema = BalancerReportSchema.pick({ backends: true }).extend({
  nodeErrors: z.array(z.object({ node: z.string(), message: z.string() })),
});
export type LoadBalancerReport = z.infer<typeof LoadBalancerReportSchema>;

export const loadBalancerResource: KindDefinition<
  typeof loadBalancerKind,
  LoadBalancerRecord,
  LoadBalancerReport,
  'network' | 'port'
> = {
  kind: loadBalancerKind,
  schema: LoadBalancerRecordSchema,
  reportSchema: LoadBalancerReportSchema,
  getIdentity: (record) => record,
  getSpec: ({ spec }) => spec,
  indexes: {
    network: ({ spec }) => [spec.network],
    port: ({ spec }) => (spec.published === null ? [] : [String(spec.published.port)]),
  },
};

/** Returns the store of load balancers. A spec must be written together with the allocation guard of the VMs. */
export const createLoadBalancersStore = (resources: Resources) => resources.of(loadBalancerResource);
export type LoadBalancersStore = ReturnType<typeof createLoadBalancersStore>;
