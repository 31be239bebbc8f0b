/**
 * Simulates what a cluster can still do when members are down and Raft links are cut. The API, the CLI and the
 * dashboard show the result.
 *
 * The model follows etcd with PreVote and CheckQuorum, which are always enabled:
 * - Raft messages are never relayed. A leader must reach a majority of voters directly, including itself.
 * - A leader that loses this majority steps down. A leader that keeps it cannot be displaced.
 * - A replica forwards writes and linearizable reads to the leader, so both need a direct link to the leader.
 *
 * Which of several candidates wins also depends on their logs and cannot be predicted. A replica whose availability
 * depends on the winner is reported as `undecided`.
 */

import {
  findLeaderCandidates,
  type PartitionedCluster,
  reportPartitionedQuorum,
  type Topology,
  toTopology,
} from './partitions';
import type { QuorumMember } from './quorum';
import type { QuorumReport, ReplicaPrediction, SimulatedGroup } from './reports';
import { describeAbility, describeClient } from './simulate-messages';

export type LinkSimulation = {
  readonly report: QuorumReport;
  /** The member that is certain to be the leader. Null if there is no leader or several candidates could win. */
  readonly leaderId: string | null;
  /** All voters that could become the leader. */
  readonly candidateIds: readonly string[];
  /** True if the current leader can no longer lead and another voter can. */
  readonly needsElection: boolean;
  /** The network partitions, largest first. */
  readonly groups: readonly SimulatedGroup[];
  /** The outcome for each member, in the order of the member list. */
  readonly replicas: readonly ReplicaPrediction[];
};

/** Runs the simulation. A cut link is ignored if it has an unknown member ID or the same ID at both ends. */
export const simulateLinks = (cluster: PartitionedCluster): LinkSimulation => {
  const topology = toTopology(cluster);
  const candidates = findLeaderCandidates(topology, topology.up);
  const candidateIds = candidates.map(({ id }) => id);
  const currentLeader = cluster.members.find((member) => member.isLeader) ?? null;
  const keepsLeader = currentLeader !== null && candidateIds.includes(currentLeader.id);
  const onlyCandidate = candidates.length === 1 ? (candidates[0] ?? null) : null;
  const leader = keepsLeader ? currentLeader : onlyCandidate;
  const leaders = leader === null ? candidates : [leader];
  return {
    report: reportPartitionedQuorum(cluster),
    leaderId: leader?.id ?? null,
    candidateIds,
    needsElection: !keepsLeader && candidates.length > 0,
    groups: findPartitions(topology, candidateIds),
    replicas: cluster.members.map((member) => {
      const reachableLeaders = leaders.filter((leader) => topology.isLinked(member.id, leader.id));
      const prediction = predictState(topology, member, { leaders, reachableLeaders });
      const facts = { member, prediction, reachableLeaders };
      return {
        id: member.id,
        name: member.name,
        prediction,
        capability: describeAbility(facts),
        client: describeClient(facts),
      };
    }),
  };
};

/** Finds the connected components of the running members with a breadth-first search. */
const findPartitions = (topology: Topology, candidateIds: readonly string[]): SimulatedGroup[] => {
  const unvisited = [...topology.up];
  const groups: SimulatedGroup[] = [];
  for (let first = unvisited.shift(); first !== undefined; first = unvisited.shift()) {
    const group = [first];
    for (const member of group) {
      const neighbors = unvisited.filter((other) => topology.isLinked(member.id, other.id));
      for (const other of neighbors) unvisited.splice(unvisited.indexOf(other), 1);
      group.push(...neighbors);
    }
    const memberIds = topology.up.filter((member) => group.includes(member)).map(({ id }) => id);
    groups.push({
      memberIds,
      voters: group.filter((member) => member.role === 'voter').length,
      hasQuorum: memberIds.some((id) => candidateIds.includes(id)),
    });
  }
  return groups.sort((a, b) => b.voters - a.voters || b.memberIds.length - a.memberIds.length);
};

type Leaders = {
  /** The leader or, if an election decides, all candidates. */
  readonly leaders: readonly QuorumMember[];
  /** The members of `leaders` that the replica can reach. */
  readonly reachableLeaders: readonly QuorumMember[];
};

const predictState = (
  topology: Topology,
  member: QuorumMember,
  { leaders, reachableLeaders }: Leaders,
): ReplicaPrediction['prediction'] => {
  if (!topology.up.includes(member)) return 'down';
  if (leaders.length === 1 && leaders[0] === member) return 'leader';
  if (reachableLeaders.length === 0) return 'no-leader';
  if (reachableLeaders.length < leaders.length) return 'undecided';
  return member.role === 'voter' ? 'follower' : 'learner';
};
