/** Quorum arithmetic where Raft links are cut: a leader needs a majority of voters that it reaches directly. Pure. */
import type { QuorumReport } from '../api/cluster';
import type { Link } from './links';
import { outageSummary } from './outage-summary';
import { describeQuorum, type QuorumMember, votesNeeded } from './quorum';

/** The ids of two members whose link is cut; the order does not matter. */
export type LinkPair = readonly [string, string];

export type CutCluster = {
  /** As they are now; those with `up: false` are down already. */
  readonly members: readonly QuorumMember[];
  /** Ids of members that fail as well. */
  readonly down: readonly string[];
  readonly cut: readonly LinkPair[];
};

/** Sets of failures are counted out up to here; above, tolerance is what the votes alone allow. */
const MOST_COUNTED_VOTERS = 9;

/** The links of a picture that carry nothing between two members that are up. One that is up in one direction only counts as cut: Raft needs both. */
export const presentCuts = (members: readonly QuorumMember[], links: readonly Link[]): LinkPair[] => {
  const isUp = (id: string): boolean => members.some((member) => member.id === id && member.up);
  return links.flatMap(({ state, fromId, toId }): LinkPair[] =>
    (state === 'cut' || state === 'one-way') && isUp(fromId) && isUp(toId) ? [[fromId, toId]] : [],
  );
};

export type Net = {
  readonly voters: readonly QuorumMember[];
  readonly up: readonly QuorumMember[];
  /** True for a member and itself, and for two whose link is not cut; whether they are up is not asked. */
  readonly isLinked: (a: string, b: string) => boolean;
};

/** Who is up, and who reaches whom. */
export const toNet = ({ members, down, cut }: CutCluster): Net => {
  const cuts = new Set(cut.flatMap(([a, b]) => (a === b ? [] : [`${a} ${b}`, `${b} ${a}`])));
  return {
    voters: members.filter((member) => member.role === 'voter'),
    up: members.filter((member) => member.up && !down.includes(member.id)),
    isLinked: (a, b) => !cuts.has(`${a} ${b}`),
  };
};

const reachOf = (net: Net, up: readonly QuorumMember[], id: string): number =>
  up.filter((other) => other.role === 'voter' && net.isLinked(id, other.id)).length;

/** Those of `up` that reach a majority directly, and so could lead. */
export const candidatesOf = (net: Net, up: readonly QuorumMember[]): QuorumMember[] => {
  const needed = votesNeeded(net.voters.length);
  return up.filter((member) => member.role === 'voter' && reachOf(net, up, member.id) >= needed);
};

/** `reachable`: the most voters that one voter reaches directly, itself included. `toleranceNow`: counted, not derived. */
export const reportCuts = (cluster: CutCluster): QuorumReport => {
  const net = toNet(cluster);
  const voters = net.voters.length;
  const needed = votesNeeded(voters);
  const upVoters = net.up.filter((member) => member.role === 'voter');
  const reachable = Math.max(0, ...upVoters.map((member) => reachOf(net, net.up, member.id)));
  const hasQuorum = candidatesOf(net, net.up).length > 0;
  const figures = {
    voters,
    needed,
    reachable,
    hasQuorum,
    toleranceNominal: Math.max(0, voters - needed),
    toleranceNow: hasQuorum ? toleranceOf(net) : 0,
  };
  return {
    ...figures,
    summary: !hasQuorum && reachable < upVoters.length ? describeSplit(voters, needed) : describeQuorum(figures),
  };
};

const describeSplit = (voters: number, needed: number): string =>
  outageSummary(`no replica reaches ${needed} of ${voters} voters`);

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
