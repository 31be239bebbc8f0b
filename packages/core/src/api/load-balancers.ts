/** API schemas for load balancers, shared by the daemon, the CLI and the dashboard. */

import * as z from 'zod';
import { BackendHealthSchema, LoadBalancerSpecSchema } from '../networks/load-balancer';
import { advice, step } from '../steps/advice';
import { defineKind, type ResourceOf } from './resources';

export const loadBalancerKind = defineKind({
  kind: 'LoadBalancer',
  plural: 'load-balancers',
  noun: 'load balancer',
  command: 'network load-balancer',
  scope: 'project',
  restoreRejection: advice`has an address and a port that may be in use now; use ${step('create-load-balancer')} instead`,
  example: { name: 'shop', spec: { port: 80, selector: 'app=web' } },
  spec: LoadBalancerSpecSchema,
  responseSpec: z.object(LoadBalancerSpecSchema.shape),
  status: {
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
    /**
     * The VMs that the selector matches. `detail` is the reason for a failed health check. A VM whose health is
     * `isolated` receives no connections, and does not count toward the state.
     */
    backends: z.array(
      z.object({
        vm: z.string(),
        node: z.string(),
        address: z.string(),
        port: z.number(),
        health: z.enum([...BackendHealthSchema.options, 'isolated']),
        detail: z.string(),
      }),
    ),
    /** Up to 16 `HOST:PORT` addresses of the published port, starting with the cluster's virtual IP. */
    endpoints: z.array(z.string()),
  },
});
export type LoadBalancer = ResourceOf<typeof loadBalancerKind>;

export const PlanBackendsInputSchema = z.strictObject({
  network: LoadBalancerSpecSchema.shape.network.unwrap(),
  selector: LoadBalancerSpecSchema.shape.selector,
});
export type PlanBackendsInput = z.output<typeof PlanBackendsInputSchema>;
export const BackendsPlanSchema = z.object({
  backends: z.array(z.string()).describe('The VMs that would receive connections.'),
  skipped: z
    .array(z.object({ vm: z.string(), reason: z.string() }))
    .describe('The other VMs that match the selector, and why they would receive none.'),
});

/** Describes a health check, for example as "HTTPS GET /primary on port 8008 every 2 s". */
export const describeHealthCheck = (check: LoadBalancer['spec']['healthCheck']): string => {
  const { httpPath, port, tls, intervalSeconds, closeConnections } = check;
  const [transport, scheme] = tls ? ['TLS', 'HTTPS'] : ['TCP', 'HTTP'];
  const request = httpPath === undefined ? transport : `${scheme} GET ${httpPath}`;
  const effect = closeConnections ? ', closes connections on failure' : '';
  return `${request}${port === undefined ? '' : ` on port ${port}`} every ${intervalSeconds} s${effect}`;
};

/** Counts the backends that are up, and all that are not isolated. */
export const countBackends = (backends: LoadBalancer['status']['backends']): { up: number; total: number } => ({
  up: backends.filter(({ health }) => health === 'up').length,
  total: backends.filter(({ health }) => health !== 'isolated').length,
});
