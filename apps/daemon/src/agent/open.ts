/**
 * The agent: what runs machines on a node, within a replica or as a process of its own. It does what replicas call for over its links, keeps on disk what it
 * needs without them, and never knows etcd. Loaded only on nodes.
 */

import type { NodeFacts } from '@quorate/core/compute/node';
import type { Config } from '@quorate/core/config/schema';
import type { AgentHere } from './here';

/** Opens the parts, each given what it needs of those before it. No replica is dialled before this is done. Resolves to what the node says of its QEMU. */
export const openParts = async (_here: AgentHere, _config: Config['node']): Promise<Pick<NodeFacts, 'accel' | 'qemuVersion'>> => {
  return { accel: null, qemuVersion: null };
};
