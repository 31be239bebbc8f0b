/** API schemas for load balancers, shared by the daemon, the CLI and the dashboard. */
import { z } from 'zod';
import { BackendHealthSchema, LoadBalancerSpecSchema } from '../compute/load-balancer';
import { FullNameSchema } from '../compute/vm';
import { DescriptionSchema, LABEL_FIELDS, LabelsSchema } from '../resources/metadata';

export const LoadBalancerSchema = z.object({
  name: z.string(),
  ...LABEL_FIELDS,
  resourceVersion: z.string(),
  spec: z.object(LoadBalancerSpecSchema.shape),
  /** The address inside the network, whether it was requested or assigned. */
  address: z.string(),
  /** The node that serves the address, or null if no node can. */
  node: z.string().nullable(),
  /**
   * `degraded` means that a backend is down or that a node cannot publish the port. `unavailable` means that no backend
   * is up. `pending` means that the node has not reported yet.
   */
  state: z.enum(['pending', 'healthy', 'degraded', 'unavailable']),
  /** Why the load balancer is not healthy, or an empty string. */
  message: z.string(),
  /** The VMs that the selector matches. `detail` is the reason for a failed health check. */
  backends: z.array(
    z.object({
      vm: z.string(),
      node: z.string(),
      address: z.string(),
      port: z.number(),
      health: BackendHealthSchema,
      detail: z.string(),
    }),
  ),
  /** Up to 16 `HOST:PORT` addresses of the published port, starting with the cluster's virtual IP. */
  endpoints: z.array(z.string()),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type LoadBalancer = z.infer<typeof LoadBalancerSchema>;

export const ListLoadBalancersOutputSchema = z.object({ loadBalancers: z.array(LoadBalancerSchema) });
export const NamedLoadBalancerSchema = z.object({ name: FullNameSchema });

export const CreateLoadBalancerInputSchema = NamedLoadBalancerSchema.extend({
  spec: LoadBalancerSpecSchema,
  labels: LabelsSchema.optional().describe('Labels of the load balancer. An update without labels keeps them.'),
  description: DescriptionSchema.optional().describe('Description. An update without a description keeps it.'),
});
export type CreateLoadBalancerInput = z.output<typeof CreateLoadBalancerInputSchema>;

export const UpdateLoadBalancerInputSchema = CreateLoadBalancerInputSchema.extend({
  resourceVersion: z
    .string()
    .regex(/^\d{1,20}$/, 'must be the value of resourceVersion')
    .optional()
    .describe('If set, the update fails with CONFLICT unless the load balancer still has this `resourceVersion`.'),
});
export type UpdateLoadBalancerInput = z.output<typeof UpdateLoadBalancerInputSchema>;
