import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { compareNatural } from '@quorate/core/text/natural-order';
import { memberLabel } from '../../components/member-label';

/** A server of the cluster. It runs a replica, a node or both, which then have the same name. */
export type Host = { readonly name: string; readonly member: Member | null; readonly node: Node | null };

/** Joins replicas and nodes by name, in natural order. A replica that has no name yet is listed last, under its ID. */
export const joinHosts = (members: readonly Member[], nodes: readonly Node[]): Host[] => {
  const membersByName = new Map(members.map((member) => [memberLabel(member), member]));
  const nodesByName = new Map(nodes.map((node) => [node.metadata.name, node]));
  const isUnnamed = (name: string): number => Number(membersByName.get(name)?.name === '');
  return [...new Set([...membersByName.keys(), ...nodesByName.keys()])]
    .sort((a, b) => isUnnamed(a) - isUnnamed(b) || compareNatural(a, b))
    .map((name) => ({ name, member: membersByName.get(name) ?? null, node: nodesByName.get(name) ?? null }));
};

/** Returns true if the host's replica or node is not responding. The safety report uses the same rule. */
export const isHostDown = ({ member, node }: Host): boolean =>
  node?.status.isAlive === false || (member !== null && !toQuorumMember(member).up);

/** Returns what the host runs, such as "replica and node, 0.5.0". A replica may be a node until the nodes are known. */
export const describeHost = ({ member, node }: Host, areNodesKnown: boolean): string => {
  const version = node?.status.quorateVersion ?? member?.quorateVersion;
  const replicaOnly = areNodesKnown ? 'replica only' : 'replica';
  const kind = node === null ? replicaOnly : member === null ? 'node only' : 'replica and node';
  return [kind, node?.status.isTrusted && 'trusted', version].filter(Boolean).join(', ');
};
