// Converts a simulation result to the nodes and links of the topology drawing on the simulator page.

import type { LinkPair } from '@quorate/core/cluster/partitions';
import type { ReplicaPrediction } from '@quorate/core/cluster/reports';
import type { DrawnLink } from '../../components/topology/topology-link';
import type { DrawnNode } from '../../components/topology/topology-node';
import type { Tone } from '../../ui/tone';
import { isAddedMember, isSamePair, type Scenario, type SimulationResult } from './scenario';

export const PREDICTION_DISPLAY = {
  leader: { tone: 'ok', label: 'Leader' },
  follower: { tone: 'ok', label: 'Follower' },
  learner: { tone: 'info', label: 'Replicating' },
  undecided: { tone: 'warning', label: 'Uncertain' },
  'no-leader': { tone: 'warning', label: 'Read-only' },
  down: { tone: 'critical', label: 'Down' },
} as const satisfies Record<ReplicaPrediction['prediction'], { readonly tone: Tone; readonly label: string }>;

/**
 * Lists the link between every pair of members. `isCutNow` means that the link is really down, and `isCutInScenario`
 * that the scenario takes it down.
 */
export const listLinks = ({ members, cutNow }: Pick<SimulationResult, 'members' | 'cutNow'>, scenario: Scenario) =>
  members.flatMap((from, index) =>
    members.slice(index + 1).map((to) => {
      const pair: LinkPair = [from.id, to.id];
      const has = (pairs: readonly LinkPair[]): boolean => pairs.some((other) => isSamePair(other, pair));
      return { from, to, pair, isCutNow: has(cutNow), isCutInScenario: has(scenario.cut) };
    }),
  );

/** Builds the nodes and links that show the simulated cluster. */
export const drawSimulation = (
  simulated: SimulationResult,
  scenario: Scenario,
): { readonly nodes: DrawnNode[]; readonly links: DrawnLink[] } => {
  const { projected } = simulated;
  const nodes = projected.replicas.map((replica): DrawnNode => {
    const isCandidate = projected.leaderId === null && projected.candidateIds.includes(replica.id);
    return {
      id: replica.id,
      label: replica.name,
      caption: isCandidate ? 'Candidate' : PREDICTION_DISPLAY[replica.prediction].label,
      variant: toNodeStyle(replica.prediction),
      percent: replica.prediction === 'learner' ? 100 : null,
      isGhost: isAddedMember(replica.id),
      isMuted: replica.prediction === 'no-leader' || replica.prediction === 'undecided',
    };
  });
  const isDown = (id: string): boolean =>
    projected.replicas.some((replica) => replica.id === id && replica.prediction === 'down');
  const links = listLinks(simulated, scenario).map(({ pair: [fromId, toId], isCutNow, isCutInScenario }): DrawnLink => {
    const state = isDown(fromId) || isDown(toId) ? 'off' : isCutNow || isCutInScenario ? 'cut' : 'up';
    return { fromId, toId, state, label: null };
  });
  return { nodes, links };
};

const toNodeStyle = (prediction: ReplicaPrediction['prediction']): DrawnNode['variant'] => {
  if (prediction === 'leader') return 'leader';
  if (prediction === 'down') return 'down';
  return prediction === 'learner' ? 'learner' : 'voter';
};
