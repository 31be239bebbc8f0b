/** Decides which hosts may hold the bucket's key and maintain backup repositories. See DESIGN.md. */

import type { NodeInfo } from '@quorate/core/nodes/node';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { hasCapability } from '@quorate/core/placement/capabilities';

type Candidate = Pick<NodeInfo, 'name' | 'isReplica' | 'isTrusted' | 'capabilities'>;

/** The repository thread of the replica that runs the job. No node can have this name. */
export const THIS_REPLICA = '(replica)';

/** Names a host for a message, such as "node rack-4". */
export const describeHost = (host: string): string => (host === THIS_REPLICA ? 'a control plane host' : `host ${host}`);

/**
 * Chooses the trusted host for a repository or an object.
 *
 * @param options.direct - The nodes that have the repository's directory. Absent for the object store.
 * @param options.preferred - A node that handles the data anyway. It comes first among equally suitable nodes.
 * @returns The name of a node, or `THIS_REPLICA` if no trusted node is connected and has restic.
 */
export const chooseTrustedHost = (
  nodes: readonly Candidate[],
  options: {
    readonly connected: readonly string[];
    readonly direct?: readonly string[] | undefined;
    readonly preferred?: string | undefined;
  },
): string => {
  const { connected, direct, preferred } = options;
  // An administrator trusts a node in order to take this work from the replicas.
  const score = ({ name, isReplica }: Candidate): number =>
    4 * Number(direct?.includes(name) ?? true) + 2 * Number(name === preferred) + Number(!isReplica);
  const [best] = nodes
    .filter((node) => isTrustedNode(node) && connected.includes(node.name) && hasCapability(node, 'restic'))
    .sort((a, b) => score(b) - score(a));
  return best?.name ?? THIS_REPLICA;
};
