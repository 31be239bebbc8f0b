/** What is thought away and added, as the address of the page holds it, and what that means. Pure. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type LinkPair, presentCuts } from '@quorate/core/cluster/cuts';
import { type QuorumMember, toQuorumMember } from '@quorate/core/cluster/quorum';
import { type LinkSimulation, simulateLinks } from '@quorate/core/cluster/simulate-links';
import { memberLabel, sortMembers } from '../../components/member-label';

export type Scenario = {
  /** Ids of replicas that fail. */
  readonly down: readonly string[];
  readonly cut: readonly LinkPair[];
  /** Replicas that are added as voters. */
  readonly added: number;
};

/** Changes what is thought away, whatever it is by then. */
export type ChangeScenario = (edit: (now: Scenario) => Scenario) => void;

export const NOTHING: Scenario = { down: [], cut: [], added: 0 };
/** etcd itself advises against more voters. */
export const MOST_VOTERS = 7;

/** Reads the query string; what makes no sense in it is left out. */
export const parseScenario = (query: URLSearchParams): Scenario => {
  const list = (name: string): string[] => (query.get(name) ?? '').split(',').filter((part) => part !== '');
  const added = Number(query.get('add') ?? 0);
  return {
    down: [...new Set(list('down'))],
    cut: list('cut').flatMap((pair): LinkPair[] => {
      const [from, to, ...rest] = pair.split('-');
      return from && to && from !== to && rest.length === 0 ? [[from, to]] : [];
    }),
    added: Number.isInteger(added) && added > 0 ? Math.min(added, MOST_VOTERS) : 0,
  };
};

/** The query string of a scenario, without its "?"; empty when nothing is changed. */
export const formatScenario = ({ down, cut, added }: Scenario): string => {
  const parts = [
    ...(down.length > 0 ? [`down=${down.join(',')}`] : []),
    ...(cut.length > 0 ? [`cut=${cut.map((pair) => pair.join('-')).join(',')}`] : []),
    ...(added > 0 ? [`add=${added}`] : []),
  ];
  return parts.join('&');
};

export const toggleDown = (scenario: Scenario, id: string): Scenario => ({
  ...scenario,
  down: scenario.down.includes(id) ? scenario.down.filter((other) => other !== id) : [...scenario.down, id],
});

export const toggleLink = (scenario: Scenario, pair: LinkPair): Scenario => {
  const rest = scenario.cut.filter((other) => !isSamePair(other, pair));
  return { ...scenario, cut: rest.length < scenario.cut.length ? rest : [...scenario.cut, pair] };
};

export const isSamePair = ([a, b]: LinkPair, [c, d]: LinkPair): boolean => (a === c && b === d) || (a === d && b === c);

export type Simulated = {
  /** The members and those that are added, in the order in which they are shown; their present state. */
  readonly members: readonly QuorumMember[];
  /** Links that are cut already. */
  readonly cutNow: readonly LinkPair[];
  readonly now: LinkSimulation;
  readonly then: LinkSimulation;
};

/** The cluster as it is, and as it would be. Replicas that are added start up and reach everybody. */
export const simulateScenario = (status: ClusterStatus, scenario: Scenario): Simulated => {
  const present = sortMembers(status.members).map((member) => ({
    ...toQuorumMember(member),
    name: memberLabel(member),
  }));
  const cutNow = presentCuts(present, status.links);
  const members = [...present, ...ghosts(scenario.added)];
  return {
    members,
    cutNow,
    now: simulateLinks({ members: present, down: [], cut: cutNow }),
    then: simulateLinks({ members, down: scenario.down, cut: [...cutNow, ...scenario.cut] }),
  };
};

/** Ids that no member has: they are not hexadecimal. */
const ghosts = (count: number): QuorumMember[] =>
  Array.from({ length: count }, (_, index) => ({
    id: `new${index + 1}`,
    name: `new-${index + 1}`,
    role: 'voter',
    up: true,
    isLeader: false,
  }));

export const isGhost = (id: string): boolean => id.startsWith('new');
