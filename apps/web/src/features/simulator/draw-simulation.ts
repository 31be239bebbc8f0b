import type { ReplicaOutlook } from '@quorate/core/api/cluster';
import type { LinkPair } from '@quorate/core/cluster/cuts';
import type { DrawnLink } from '../../components/topology/topology-link';
import type { DrawnNode } from '../../components/topology/topology-node';
import type { Tone } from '../../ui/tone';
import { isGhost, isSamePair, type Scenario, type Simulated } from './scenario';

/** How each outlook of a replica is told. */
export const outlookLooks = {
  leads: { tone: 'ok', words: 'Leader' },
  follows: { tone: 'ok', words: 'Follower' },
  copies: { tone: 'info', words: 'Replicating' },
  undecided: { tone: 'warning', words: 'Uncertain' },
  alone: { tone: 'warning', words: 'Read-only' },
  down: { tone: 'critical', words: 'Down' },
} as const satisfies Record<ReplicaOutlook['outlook'], { readonly tone: Tone; readonly words: string }>;

/** Every pair of members, and whether it is cut now, cut here, or up. */
export const linksOf = ({ members, cutNow }: Pick<Simulated, 'members' | 'cutNow'>, scenario: Scenario) =>
  members.flatMap((from, index) =>
    members.slice(index + 1).map((to) => {
      const pair: LinkPair = [from.id, to.id];
      const has = (pairs: readonly LinkPair[]): boolean => pairs.some((other) => isSamePair(other, pair));
      return { from, to, pair, isCutNow: has(cutNow), isCutHere: has(scenario.cut) };
    }),
  );

/** The simulated cluster as it is drawn. */
export const drawSimulation = (
  simulated: Simulated,
  scenario: Scenario,
): { readonly nodes: DrawnNode[]; readonly links: DrawnLink[] } => {
  const { then } = simulated;
  const nodes = then.replicas.map((replica): DrawnNode => {
    const mayLead = then.leaderId === null && then.candidateIds.includes(replica.id);
    return {
      id: replica.id,
      label: replica.name,
      caption: mayLead ? 'Candidate' : outlookLooks[replica.outlook].words,
      look: lookOf(replica.outlook),
      percent: replica.outlook === 'copies' ? 100 : null,
      isGhost: isGhost(replica.id),
      isMuted: replica.outlook === 'alone' || replica.outlook === 'undecided',
    };
  });
  const isDown = (id: string): boolean =>
    then.replicas.some((replica) => replica.id === id && replica.outlook === 'down');
  const links = linksOf(simulated, scenario).map(({ pair: [fromId, toId], isCutNow, isCutHere }): DrawnLink => {
    const state = isDown(fromId) || isDown(toId) ? 'off' : isCutNow || isCutHere ? 'cut' : 'up';
    return { fromId, toId, state, label: null };
  });
  return { nodes, links };
};

const lookOf = (outlook: ReplicaOutlook['outlook']): DrawnNode['look'] => {
  if (outlook === 'leads') return 'leader';
  if (outlook === 'down') return 'down';
  return outlook === 'copies' ? 'learner' : 'voter';
};
