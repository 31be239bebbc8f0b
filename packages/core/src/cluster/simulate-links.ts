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
import { describeQuorum, type QuorumMember, votesNeeded } from './quorum';
import { describeAbility, describeClient } from './simulate-words';

/** The ids of two members whose link is cut; the order does not matter. */
export type LinkPair = readonly [string, string];

export type CutCluster = {
  /** As they are now; those with `up: false` are down already. */
  readonly members: readonly QuorumMember[];
  /** Ids of members that fail as well. */
  readonly down: readonly string[];
  readonly cut: readonly LinkPair[];
};

export type LinkSimulation = {
  /** `reachable`: the most voters that one voter reaches directly, itself included. `toleranceNow`: counted, not derived. */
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

/** Sets of failures are counted out up to here; above, tolerance is what the votes alone allow. */
const MOST_COUNTED_VOTERS = 9;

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
    report: reportOf(net, candidates),
    leaderId: leader?.id ?? null,
    candidateIds,
    needsElection: !stays && candidates.length > 0,
    groups: groupsOf(net, candidateIds),
    replicas: cluster.members.map((member) => {
      const near = leaders.filter((leader) => net.isLinked(member.id, leader.id));
      const outlook = outlookOf(net, member, { leaders, near });
      const facts = { member, outlook, near };
      return { id: member.id, name: member.name, outlook, ability: describeAbility(facts), client: describeClient(facts) };
    }),
  };
};

type Net = {
  readonly voters: readonly QuorumMember[];
  readonly up: readonly QuorumMember[];
  /** True for a member and itself, and for two whose link is not cut; whether they are up is not asked. */
  readonly isLinked: (a: string, b: string) => boolean;
};

const toNet = ({ members, down, cut }: CutCluster): Net => {
  const cuts = new Set(cut.flatMap(([a, b]) => (a === b ? [] : [`${a} ${b}`, `${b} ${a}`])));
  return {
    voters: members.filter((member) => member.role === 'voter'),
    up: members.filter((member) => member.up && !down.includes(member.id)),
    isLinked: (a, b) => !cuts.has(`${a} ${b}`),
  };
};

const reachOf = (net: Net, up: readonly QuorumMember[], id: string): number =>
  up.filter((other) => other.role === 'voter' && net.isLinked(id, other.id)).length;

const candidatesOf = (net: Net, up: readonly QuorumMember[]): QuorumMember[] => {
  const needed = votesNeeded(net.voters.length);
  return up.filter((member) => member.role === 'voter' && reachOf(net, up, member.id) >= needed);
};

const reportOf = (net: Net, candidates: readonly QuorumMember[]): QuorumReport => {
  const voters = net.voters.length;
  const needed = votesNeeded(voters);
  const upVoters = net.up.filter((member) => member.role === 'voter');
  const reachable = Math.max(0, ...upVoters.map((member) => reachOf(net, net.up, member.id)));
  const hasQuorum = candidates.length > 0;
  const figures = { voters, needed, reachable, hasQuorum, toleranceNominal: Math.max(0, voters - needed), toleranceNow: hasQuorum ? toleranceOf(net) : 0 };
  return { ...figures, words: !hasQuorum && reachable < upVoters.length ? describeSplit(voters, needed) : describeQuorum(figures) };
};

const describeSplit = (voters: number, needed: number): string => `cannot write: no replica reaches ${needed} of ${voters} voters`;

/** The most further failures after which somebody can lead, whichever members fail. */
const toleranceOf = (net: Net): number => {
  const upVoters = net.up.filter((member) => member.role === 'voter');
  const most = upVoters.length - votesNeeded(net.voters.length);
  if (net.voters.length > MOST_COUNTED_VOTERS) return Math.max(0, most);
  let tolerance = 0;
  while (tolerance < most && subsets(upVoters, tolerance + 1).every((failed) => survives(net, failed))) tolerance += 1;
  return tolerance;
};

const survives = (net: Net, failed: readonly QuorumMember[]): boolean =>
  candidatesOf(
    net,
    net.up.filter((member) => !failed.includes(member)),
  ).length > 0;

const subsets = <Item>(items: readonly Item[], size: number): Item[][] => {
  if (size === 0) return [[]];
  return items.flatMap((item, index) => subsets(items.slice(index + 1), size - 1).map((rest) => [item, ...rest]));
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

type Leaders = { readonly leaders: readonly QuorumMember[] /** Those that the member reaches. */; readonly near: readonly QuorumMember[] };

const outlookOf = (net: Net, member: QuorumMember, { leaders, near }: Leaders): ReplicaOutlook['outlook'] => {
  if (!net.up.includes(member)) return 'down';
  if (leaders.length === 1 && leaders[0] === member) return 'leads';
  if (near.length === 0) return 'alone';
  if (near.length < leaders.length) return 'undecided';
  return member.role === 'voter' ? 'follows' : 'copies';
};
