/** Chooses the owner of a load balancer: the node that serves its address inside the network. */

import type { NodeInfo } from '@quorate/core/nodes/node';
import { hasCapability } from '@quorate/core/placement/capabilities';

type Node = Pick<NodeInfo, 'capabilities' | 'isAlive' | 'name' | 'since' | 'state'>;
type Cluster = {
  readonly nodes: readonly Node[];
  /** The owner of each existing load balancer. */
  readonly owners: readonly (string | null)[];
  readonly nowMs: number;
  /** Since when each node has been unable to run load balancers, in Unix milliseconds. */
  readonly outagesSinceMs?: ReadonlyMap<string, number>;
};

/** HAProxy keeps running while a node's daemon restarts, so a short absence must not reset its connections. */
const FAILOVER_DELAY_MS = 10_000;
/** If only the network service of a node is down, HAProxy is most likely still running. */
const SERVICE_OUTAGE_DELAY_MS = 300_000;

/** Returns true if the node is reachable and can run load balancers. */
export const canServe = (node: Node): boolean => node.isAlive && hasCapability(node, 'overlay');

/**
 * Keeps the current owner unless it has failed, was drained or was removed. Otherwise returns the node that owns the
 * fewest load balancers. Without such a node, a registered owner is kept, because its HAProxy may still be running.
 */
export const chooseOwner = (
  current: string | null,
  { nodes, owners, nowMs, outagesSinceMs }: Cluster,
): string | null => {
  const candidates = nodes.filter((node) => canServe(node) && node.state !== 'maintenance');
  const owner = nodes.find(({ name }) => name === current);
  if (owner !== undefined) {
    const mayBeRestarting = !owner.isAlive && nowMs - Date.parse(owner.since) < FAILOVER_DELAY_MS;
    const outageMs = nowMs - (outagesSinceMs?.get(owner.name) ?? nowMs);
    const isServing = owner.isAlive && owner.state !== 'maintenance' && outageMs < SERVICE_OUTAGE_DELAY_MS;
    if (mayBeRestarting || isServing) return current;
  }
  const ranked = candidates
    .map(({ name }) => ({ name, count: owners.filter((other) => other === name).length }))
    .sort((a, b) => a.count - b.count);
  return (ranked[0] ?? owner)?.name ?? null;
};
