/** Joins the replicas and the nodes of the cluster to its hosts. */

import { isUp, type Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { respondsToPings } from '@quorate/core/nodes/network-faults';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { advice, step } from '@quorate/core/steps/advice';
import { compareNatural } from '@quorate/core/text/natural-order';

export type ClusterHost = {
  readonly name: string;
  readonly member: Member | null;
  readonly node: NodeInfo | null;
  /** True if the host's replica responds, or if the node of a host without a replica sends heartbeats. */
  readonly isOnline: boolean;
  /** True if the node is silent, but the other nodes reach its host. */
  readonly respondsToPings?: boolean;
};

/** Lists the hosts by name. Throws the errors of an etcd read. */
export type ListClusterHosts = (signal: AbortSignal) => Promise<readonly ClusterHost[]>;

/** A learner is not a host yet, because its join can still be rolled back. */
export const joinHosts = (allMembers: readonly Member[], allNodes: readonly NodeInfo[]): ClusterHost[] => {
  const members = new Map(allMembers.filter(({ role }) => role !== 'learner').map((member) => [member.name, member]));
  const nodes = new Map(allNodes.map((node) => [node.name, node]));
  return [...new Set([...members.keys(), ...nodes.keys()])].sort(compareNatural).map((name) => {
    const member = members.get(name) ?? null;
    const node = nodes.get(name) ?? null;
    const isOnline = member === null ? node?.isAlive === true : isUp(member);
    return {
      name,
      member,
      node,
      isOnline,
      respondsToPings: node?.isAlive === false && respondsToPings(name, allNodes),
    };
  });
};

/** Returns the version of Quorate that the host's replica or agent runs, or null if it is unknown. */
export const getRunningVersion = (host: {
  readonly member: Pick<Member, 'quorateVersion'> | null;
  readonly node: Pick<NodeInfo, 'quorateVersion'> | null;
}): string | null => host.member?.quorateVersion ?? host.node?.quorateVersion ?? null;

/** Returns the named host. Throws `NOT_FOUND`. */
export const findHost = (hosts: readonly ClusterHost[], name: string): ClusterHost => {
  const host = hosts.find((candidate) => candidate.name === name);
  if (host !== undefined) return host;
  throw new AppError('NOT_FOUND', {
    message: `host ${name} does not exist`,
    hint: advice`Run ${step('list-hosts')} to see the hosts.`,
  });
};
