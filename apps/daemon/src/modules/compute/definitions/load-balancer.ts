/** Stores load balancers, by name. */
import { BalancerReportSchema, LoadBalancerSpecSchema } from '@quorate/core/compute/load-balancer';
import { FullNameSchema } from '@quorate/core/compute/vm';
import { z } from 'zod';
import {
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { createCodec } from '../../../platform/store/records';

const LoadBalancerRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  name: FullNameSchema,
  /** Derived from the idempotency key of the creating request, so that a retry recognizes the record. */
  id: z.string(),
  /** The same for the last update. */
  changeId: z.string().optional(),
  spec: z.object(LoadBalancerSpecSchema.shape),
  address: z.ipv4(),
  /** The node that serves the address, or null if no node can. */
  owner: z.string().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type LoadBalancerRecord = z.infer<typeof LoadBalancerRecordSchema>;
export const loadBalancerCodec = createCodec(LoadBalancerRecordSchema);

/** The health of the backends as the owner sees it, and the nodes that do not serve the load balancer. */
const LoadBalancerReportSchema = BalancerReportSchema.pick({ backends: true }).extend({
  nodeErrors: z.array(z.object({ node: z.string(), message: z.string() })),
});
export type LoadBalancerReport = z.infer<typeof LoadBalancerReportSchema>;

const loadBalancerResource: ResourceDefinition<LoadBalancerRecord, LoadBalancerReport, 'network' | 'port'> = {
  kind: 'load-balancers',
  schema: LoadBalancerRecordSchema,
  reportSchema: LoadBalancerReportSchema,
  getName: ({ name }) => name,
  getSpec: ({ spec }) => spec,
  indexes: {
    network: ({ spec }) => [spec.network],
    port: ({ spec }) => (spec.published === null ? [] : [String(spec.published.port)]),
  },
};

/** Returns the store of load balancers. A spec must be written together with the allocation guard of the VMs. */
export const createLoadBalancersStore = (resources: Resources) => resources.of(loadBalancerResource);
export type LoadBalancersStore = ReturnType<typeof createLoadBalancersStore>;
