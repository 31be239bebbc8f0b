// The health checks for the nodes that run VMs. `evaluateLocalReplica` includes them in its results.

import type { HealthCheck } from './health-check';
import type { HealthView } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** Returns the failing checks about the nodes, as this replica sees them. */
export const evaluateNodes = ({ unresponsiveNodes = [], sharedUserNodes = [] }: HealthView): HealthCheck[] => [
  ...unresponsiveNodes.map((node) => buildHealthCheck('NODE_NOT_READY', node)),
  ...sharedUserNodes.map((name) => buildHealthCheck('NODE_SHARED_USER', { name })),
];
