/**
 * The rules by which a node's report may affect other nodes. `modules/nodes/REPORTS.md` in the daemon lists
 * what each report decides.
 */

/** Both fields come from the node's record, which the node cannot change. */
export type NodeTrust = { readonly isReplica?: boolean | undefined; readonly isTrusted?: boolean | undefined };

export const isTrustedNode = ({ isReplica, isTrusted }: NodeTrust): boolean => isReplica === true || isTrusted === true;

/** Returns the trusted nodes, or all nodes if none is trusted. */
export const preferTrusted = <T extends NodeTrust>(nodes: readonly T[]): readonly T[] =>
  nodes.some(isTrustedNode) ? nodes.filter(isTrustedNode) : nodes;

/**
 * Returns true if a trusted node or most nodes report something. Half of the nodes are enough if no trusted node
 * disagrees.
 *
 * @param reporters - The nodes among `nodes` that report it.
 */
export const isCorroborated = (reporters: readonly NodeTrust[], nodes: readonly NodeTrust[]): boolean => {
  const share = reporters.length / nodes.length;
  return reporters.some(isTrustedNode) || share > 0.5 || (share === 0.5 && !nodes.some(isTrustedNode));
};

/** Returns true for an IPv4 block that is larger than /16. Such a local route does not describe a host's addresses. */
export const isBroadBlock = (text: string): boolean => Number(text.split('/')[1]) < 16;
