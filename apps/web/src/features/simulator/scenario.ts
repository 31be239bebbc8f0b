/**
 * The scenario of the failure simulator: which replicas and links fail, and how many replicas are added. This file
 * converts a scenario to and from URL parameters and computes its effect on the cluster.
 */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { findCutLinks, type LinkPair } from '@quorate/core/cluster/partitions';
import { type QuorumMember, toQuorumMember } from '@quorate/core/cluster/quorum';
import { type LinkSimulation, simulateLinks } from '@quorate/core/cluster/simulate-links';
import { memberLabel, sortMembers } from '../../components/member-label';

/** The hypothetical changes to the cluster. */
export type Scenario = {
  /** The member IDs of the replicas that fail. */
  readonly down: readonly string[];
  /** The network links that fail. */
  readonly cut: readonly LinkPair[];
  /** The number of replicas that are added as voters. */
  readonly added: number;
};

/** Updates the scenario by applying a function to its latest value. */
export type ChangeScenario = (edit: (current: Scenario) => Scenario) => void;

export const EMPTY_SCENARIO: Scenario = { down: [], cut: [], added: 0 };
/** The largest number of voters that etcd recommends. */
export const MAX_VOTERS = 7;

/** Parses a scenario from URL parameters. Invalid values are ignored. */
export const parseScenario = (query: URLSearchParams): Scenario => {
  const list = (name: string): string[] => (query.get(name) ?? '').split(',').filter((part) => part !== '');
  const added = Number(query.get('add') ?? 0);
  return {
    down: [...new Set(list('down'))],
    cut: list('cut').flatMap((pair): LinkPair[] => {
      const [from, to, ...rest] = pair.split('-');
      return from && to && from !== to && rest.length === 0 ? [[from, to]] : [];
    }),
    added: Number.isInteger(added) && added > 0 ? Math.min(added, MAX_VOTERS) : 0,
  };
};

/**
 * Formats a scenario as a query string without the leading "?". The result is empty if the scenario changes nothing.
 */
export const formatScenario = ({ down, cut, added }: Scenario): string => {
  const parts = [
    ...(down.length > 0 ? [`down=${down.join(',')}`] : []),
    ...(cut.length > 0 ? [`cut=${cut.map((pair) => pair.join('-')).join(',')}`] : []),
    ...(added > 0 ? [`add=${added}`] : []),
  ];
  return parts.join('&');
};

/** Fails the replica, or restores it if the scenario already fails it. */
export const toggleDown = (scenario: Scenario, id: string): Scenario => ({
  ...scenario,
  down: scenario.down.includes(id) ? scenario.down.filter((other) => other !== id) : [...scenario.down, id],
});

/** Fails the link, or restores it if the scenario already fails it. */
export const toggleLink = (scenario: Scenario, pair: LinkPair): Scenario => {
  const rest = scenario.cut.filter((other) => !isSamePair(other, pair));
  return { ...scenario, cut: rest.length < scenario.cut.length ? rest : [...scenario.cut, pair] };
};

/** Returns whether two links connect the same members, in either direction. */
export const isSamePair = ([a, b]: LinkPair, [c, d]: LinkPair): boolean => (a === c && b === d) || (a === d && b === c);

/** The cluster's current state (`current`) and its state under a scenario (`projected`). */
export type SimulationResult = {
  /** The real members in their current state, followed by the added replicas, in display order. */
  readonly members: readonly QuorumMember[];
  /** The links that are really down. */
  readonly cutNow: readonly LinkPair[];
  readonly current: LinkSimulation;
  readonly projected: LinkSimulation;
};

/**
 * Computes the cluster's state now and under the scenario. Added replicas start as healthy voters that can reach every
 * member.
 */
export const simulateScenario = (status: ClusterStatus, scenario: Scenario): SimulationResult => {
  const realMembers = sortMembers(status.members).map((member) => ({
    ...toQuorumMember(member),
    name: memberLabel(member),
  }));
  const cutNow = findCutLinks(realMembers, status.links);
  const members = [...realMembers, ...createAddedMembers(scenario.added)];
  return {
    members,
    cutNow,
    current: simulateLinks({ members: realMembers, down: [], cut: cutNow }),
    projected: simulateLinks({ members, down: scenario.down, cut: [...cutNow, ...scenario.cut] }),
  };
};

/** Creates the added replicas. Their IDs cannot collide with real member IDs, which are hexadecimal. */
const createAddedMembers = (count: number): QuorumMember[] =>
  Array.from({ length: count }, (_, index) => ({
    id: `new${index + 1}`,
    name: `new-${index + 1}`,
    role: 'voter',
    up: true,
    isLeader: false,
  }));

/** Returns whether an ID belongs to a replica that exists only in the simulation. */
export const isAddedMember = (id: string): boolean => id.startsWith('new');
