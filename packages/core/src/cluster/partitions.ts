/**
 * Quorum arithmetic for a cluster in which some Raft links are cut (broken). A leader needs a majority of voters that
 * it can reach directly. The failure simulation uses these functions.
 */

import type { Link } from './links';
import { outageSummary } from './outage-summary';
import { describeQuorum, type QuorumMember, votesNeeded } from './quorum';
import type { QuorumReport } from './reports';

/** The IDs of two members whose link is cut, in any order. */
export type LinkPair = readonly [string, string];

/** A cluster together with the member failures and cut links to evaluate. */
export type PartitionedCluster = {
  /** The current members. Members with `up: false` are already down. */
  readonly members: readonly QuorumMember[];
  /** The IDs of additional members that fail. */
  readonly down: readonly string[];
  readonly cut: readonly LinkPair[];
};

/**
 * Up to this number of voters, every combination of failures is tested. Above it, failure tolerance is computed from
 * the number of votes alone.
 */
const MAX_ENUMERATED_VOTERS = 9;

/**
 * Returns the links that are currently broken between two running members. A one-way link counts as cut, because Raft
 * needs both directions.
 */
export const findCutLinks = (members: readonly QuorumMember[], links: readonly Link[]): LinkPair[] => {
  const isUp = (id: string): boolean => members.some((member) => member.id === id && member.up);
  return links.flatMap(({ state, fromId, toId }): LinkPair[] =>
    (state === 'cut' || state === 'one-way') && isUp(fromId) && isUp(toId) ? [[fromId, toId]] : [],
  );
};

/** The members that are up, and which of them can reach each other. */
export type Topology = {
  readonly voters: readonly QuorumMember[];
  readonly up: readonly QuorumMember[];
  /** Returns true unless the link between two members is cut, even if they are down. A member is linked to itself. */
  readonly isLinked: (a: string, b: string) => boolean;
};

/** Applies the failures and cut links to the member list. */
export const toTopology = ({ members, down, cut }: PartitionedCluster): Topology => {
  const cuts = new Set(cut.flatMap(([a, b]) => (a === b ? [] : [`${a} ${b}`, `${b} ${a}`])));
  return {
    voters: members.filter((member) => member.role === 'voter'),
    up: members.filter((member) => member.up && !down.includes(member.id)),
    isLinked: (a, b) => !cuts.has(`${a} ${b}`),
  };
};

const countReachableVoters = (topology: Topology, up: readonly QuorumMember[], id: string): number =>
  up.filter((other) => other.role === 'voter' && topology.isLinked(id, other.id)).length;

/** Returns the voters in `up` that can reach a majority directly, and could therefore become the leader. */
export const findLeaderCandidates = (topology: Topology, up: readonly QuorumMember[]): QuorumMember[] => {
  const needed = votesNeeded(topology.voters.length);
  return up.filter((member) => member.role === 'voter' && countReachableVoters(topology, up, member.id) >= needed);
};

/**
 * Computes the quorum of a cluster with cut links. `reachable` is the largest number of voters that a single voter can
 * reach directly, including itself. `toleranceNow` is found by testing combinations of failures.
 */
export const reportPartitionedQuorum = (cluster: PartitionedCluster): QuorumReport => {
  const topology = toTopology(cluster);
  const voters = topology.voters.length;
  const needed = votesNeeded(voters);
  const upVoters = topology.up.filter((member) => member.role === 'voter');
  const reachable = Math.max(0, ...upVoters.map((member) => countReachableVoters(topology, topology.up, member.id)));
  const hasQuorum = findLeaderCandidates(topology, topology.up).length > 0;
  const counts = {
    voters,
    needed,
    reachable,
    hasQuorum,
    toleranceNominal: Math.max(0, voters - needed),
    toleranceNow: hasQuorum ? computeTolerance(topology) : 0,
  };
  return {
    ...counts,
    summary: !hasQuorum && reachable < upVoters.length ? describeSplit(voters, needed) : describeQuorum(counts),
  };
};

const describeSplit = (voters: number, needed: number): string =>
  outageSummary(`no replica reaches ${needed} of ${voters} voters`);

/** Returns how many more voters can fail, in any combination, while some voter can still become the leader. */
const computeTolerance = (topology: Topology): number => {
  const upVoters = topology.up.filter((member) => member.role === 'voter');
  const upperBound = upVoters.length - votesNeeded(topology.voters.length);
  if (topology.voters.length > MAX_ENUMERATED_VOTERS) return Math.max(0, upperBound);
  let tolerance = 0;
  while (tolerance < upperBound && subsets(upVoters, tolerance + 1).every((failed) => survives(topology, failed)))
    tolerance += 1;
  return tolerance;
};

const survives = (topology: Topology, failed: readonly QuorumMember[]): boolean =>
  findLeaderCandidates(
    topology,
    topology.up.filter((member) => !failed.includes(member)),
  ).length > 0;

const subsets = <Item>(items: readonly Item[], size: number): Item[][] => {
  if (size === 0) return [[]];
  return items.flatMap((item, index) => subsets(items.slice(index + 1), size - 1).map((rest) => [item, ...rest]));
};
