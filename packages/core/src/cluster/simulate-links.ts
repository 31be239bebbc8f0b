/**
 * What a cluster can still do when members are down and Raft links are cut: "what would be if", for API, CLI and page.
 *
 * Pure. It follows what etcd does with PreVote and CheckQuorum, which are always on:
 * - Raft talks from member to member, never through a third one. A leader needs a majority of voters (itself included) that it reaches directly.
 * - A leader that loses that majority steps down; one that keeps it stays, whoever else would like to lead.
 * - A replica passes writes and confirmed reads to the leader: without a direct link to it, it can do neither.
 * Which of several candidates wins also depends on how far their logs are, which nobody knows beforehand: then it says "it depends".
 */
import type { QuorumReport, ReplicaOutlook, SimulatedGroup } from '../api/cluster';
import { type CutCluster, candidatesOf, type Net, reportCuts, toNet } from './cuts';
import type { QuorumMember } from './quorum';
import { describeAbility, describeClient } from './simulate-words';

export type LinkSimulation = {
  readonly report: QuorumReport;
  /** Who leads for certain; null when nobody does, or when an election decides. */
  readonly leaderId: string | null;
  /** Every voter that could lead. */
  readonly candidateIds: readonly string[];
  /** True when the present leader no longer can lead, and somebody else can. */
  readonly needsElection: boolean;
  /** The largest first. */
  readonly groups: readonly SimulatedGroup[];
  /** In the order of the members. */
  readonly replicas: readonly ReplicaOutlook[];
};

/** What is left of the cluster. Pairs with an id that no member has, and pairs of one id, change nothing. */
export const simulateLinks = (cluster: CutCluster): LinkSimulation => {
  const net = toNet(cluster);
  const candidates = candidatesOf(net, net.up);
  const candidateIds = candidates.map(({ id }) => id);
  const present = cluster.members.find((member) => member.isLeader) ?? null;
  const stays = present !== null && candidateIds.includes(present.id);
  const leader = stays ? present : candidates.length === 1 ? (candidates[0] ?? null) : null;
  const leaders = leader === null ? candidates : [leader];
  return {
    report: reportCuts(cluster),
    leaderId: leader?.id ?? null,
    candidateIds,
    needsElection: !stays && candidates.length > 0,
    groups: groupsOf(net, candidateIds),
    replicas: cluster.members.map((member) => {
      const near = leaders.filter((leader) => net.isLinked(member.id, leader.id));
      const outlook = outlookOf(net, member, { leaders, near });
      const facts = { member, outlook, near };
      return {
        id: member.id,
        name: member.name,
        outlook,
        ability: describeAbility(facts),
        client: describeClient(facts),
      };
    }),
  };
};

const groupsOf = (net: Net, candidateIds: readonly string[]): SimulatedGroup[] => {
  const left = [...net.up];
  const groups: SimulatedGroup[] = [];
  for (let first = left.shift(); first !== undefined; first = left.shift()) {
    const group = [first];
    for (const member of group) {
      const near = left.filter((other) => net.isLinked(member.id, other.id));
      for (const other of near) left.splice(left.indexOf(other), 1);
      group.push(...near);
    }
    const memberIds = net.up.filter((member) => group.includes(member)).map(({ id }) => id);
    groups.push({
      memberIds,
      voters: group.filter((member) => member.role === 'voter').length,
      hasQuorum: memberIds.some((id) => candidateIds.includes(id)),
    });
  }
  return groups.sort((a, b) => b.voters - a.voters || b.memberIds.length - a.memberIds.length);
};

type Leaders = {
  readonly leaders: readonly QuorumMember[] /** Those that the member reaches. */;
  readonly near: readonly QuorumMember[];
};

const outlookOf = (net: Net, member: QuorumMember, { leaders, near }: Leaders): ReplicaOutlook['outlook'] => {
  if (!net.up.includes(member)) return 'down';
  if (leaders.length === 1 && leaders[0] === member) return 'leads';
  if (near.length === 0) return 'alone';
  if (near.length < leaders.length) return 'undecided';
  return member.role === 'voter' ? 'follows' : 'copies';
};
