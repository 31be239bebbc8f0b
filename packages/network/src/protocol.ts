/** The requests that the agent sends to the node's network service over its Unix socket. */
import { RuleSetSchema } from '@quorate/core/compute/network-rules';
import { ClusterNetworkStateSchema, LocalPortSchema } from '@quorate/core/compute/network-state';
import { z } from 'zod';

/** Everything that the network service configures. The service stores it, and restores it without the agent. */
export const DesiredStateSchema = z.object({
  /** Null until a replica has sent the state, and after the node has left its cluster. */
  cluster: ClusterNetworkStateSchema.nullable(),
  ports: z.array(LocalPortSchema),
  /** The endpoints of the control plane. DNS names are already resolved. See `compileFilter`. */
  protectedEndpoints: z.array(
    z.object({ service: z.string(), hosts: z.array(z.string()), ports: z.array(z.number().int()) }),
  ),
  outboundRules: RuleSetSchema.shape.networks,
  /** The host address on which port forwards and published ports listen. */
  forwardAddress: z.union([z.ipv4(), z.ipv6()]),
});
export type DesiredState = z.infer<typeof DesiredStateSchema>;
