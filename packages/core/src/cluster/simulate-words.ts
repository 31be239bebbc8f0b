/** The sentences of a simulation. Pure; the facts come from `simulate-links.ts`. */
import type { QuorumReport, ReplicaOutlook, SimulatedGroup } from '../api/cluster';
import type { QuorumMember } from './quorum';

type Facts = {
  readonly member: QuorumMember;
  readonly outlook: ReplicaOutlook['outlook'];
  /** Those it reaches among the leader, or among those that may become it. */
  readonly near: readonly QuorumMember[];
};

/** What a replica can still do. */
export const describeAbility = ({ member, outlook, near }: Facts): string => {
  switch (outlook) {
    case 'leads':
      return 'Leads: reads, writes, and tells the others.';
    case 'follows':
      return near.includes(member) ? 'Goes on reading and writing, and may lead.' : 'Goes on reading and writing.';
    case 'undecided':
      return `It depends on the election: works if ${listOr(near.map(labelOf))} leads, and not otherwise.`;
    case 'copies':
      return 'Goes on copying the data; it has no vote.';
    case 'alone':
      return member.role !== 'voter'
        ? 'Keeps its copy, which grows old; it hears of no leader.'
        : 'Hears of no leader: refuses writes and confirmed reads, and shows what it knew last.';
    case 'down':
      return 'Is down: answers nothing.';
  }
};

/** What a program sees that is connected to this replica. */
export const describeClient = ({ member, outlook }: Facts): string => {
  switch (outlook) {
    case 'leads':
    case 'follows':
      return 'Everything works.';
    case 'undecided':
      return 'Everything works, or writes are refused: the election decides.';
    case 'copies':
      return member.role === 'standby'
        ? 'Everything works: it passes writes on to the leader.'
        : 'It can look; writes are refused, because a learner passes none on.';
    case 'alone':
      return member.role === 'learner'
        ? 'It can look at what the replica knew last; nothing can be changed.'
        : 'It can look at what the replica knew last; every change is refused, and the client tries another replica.';
    case 'down':
      return 'No answer: the client goes to another replica.';
  }
};

type Simulated = {
  readonly report: QuorumReport;
  readonly leaderId: string | null;
  readonly candidateIds: readonly string[];
  readonly needsElection: boolean;
  readonly groups: readonly SimulatedGroup[];
  readonly replicas: readonly ReplicaOutlook[];
};

/** The whole in a few sentences, the most important first. */
export const describeSimulation = (simulation: Simulated): string[] => {
  const { report, groups, replicas, leaderId, candidateIds, needsElection } = simulation;
  const nameOf = (id: string): string => labelOf(replicas.find((replica) => replica.id === id) ?? { id, name: '' });
  const lines: string[] = [];
  if (needsElection)
    lines.push(
      leaderId === null
        ? `The others elect a new leader: ${listOr(candidateIds.map(nameOf))}; writes wait for that, about one to two election time-outs.`
        : `${nameOf(leaderId)} is the only one that can lead; writes wait for its election, about one to two election time-outs.`,
    );
  if (groups.length > 1) {
    const parts = groups.map((group) => `${group.memberIds.map(nameOf).join(' + ')}${group.hasQuorum ? ' (goes on)' : ''}`);
    lines.push(`The cluster is in ${groups.length} parts that do not hear each other: ${parts.join(' | ')}.`);
  }
  for (const replica of replicas) if (replica.outlook !== 'down') lines.push(`${labelOf(replica)}: ${replica.ability}`);
  if (groups.length === 0) lines.push('No replica is left: nothing answers until one is started.');
  if (!report.hasQuorum && report.voters > 0)
    lines.push(`Writes return as soon as one voter reaches ${report.needed} of the ${report.voters} voters, itself included. No data is lost.`);
  return lines;
};

const listOr = (labels: readonly string[]): string =>
  labels.length < 2 ? labels.join('') : `${labels.slice(0, -1).join(', ')} or ${labels[labels.length - 1] ?? ''}`;

const labelOf = (member: { readonly id: string; readonly name: string }): string => (member.name === '' ? member.id : member.name);
