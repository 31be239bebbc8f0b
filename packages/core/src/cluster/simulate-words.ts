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
      return 'Is the leader. Serves reads and writes, and replicates the writes to the other members.';
    case 'follows':
      return near.includes(member)
        ? 'Keeps serving reads and writes, and can become the leader.'
        : 'Keeps serving reads and writes.';
    case 'undecided':
      return `Stays available only if ${listOr(near.map(labelOf))} wins the election.`;
    case 'copies':
      return 'Keeps replicating data, but does not vote.';
    case 'alone':
      return member.role !== 'voter'
        ? 'Cannot reach a leader, so its data becomes stale.'
        : 'Cannot reach a leader. Rejects writes and linearizable reads, and serves its last known data.';
    case 'down':
      return 'Is down and does not respond.';
  }
};

/** What a program sees that is connected to this replica. */
export const describeClient = ({ member, outlook }: Facts): string => {
  switch (outlook) {
    case 'leads':
    case 'follows':
      return 'All requests succeed.';
    case 'undecided':
      return 'Writes succeed or fail, depending on which voter wins the election.';
    case 'copies':
      return member.role === 'standby'
        ? 'All requests succeed. The standby forwards writes to the leader.'
        : 'Reads succeed. Writes fail, because a learner does not forward them to the leader.';
    case 'alone':
      return member.role === 'learner'
        ? 'Reads return the last known data of the replica. Writes fail.'
        : 'Reads return the last known data of the replica. Writes fail, and the client retries on another replica.';
    case 'down':
      return 'Requests get no response, and the client fails over to another replica.';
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
        ? `The remaining voters elect ${listOr(candidateIds.map(nameOf))} as the new leader. Writes pause for about one or two election timeouts.`
        : `${nameOf(leaderId)} is the only voter that can become the leader. Writes pause for about one or two election timeouts.`,
    );
  if (groups.length > 1) {
    const parts = groups.map(
      (group) => `${group.memberIds.map(nameOf).join(' + ')}${group.hasQuorum ? ' (has quorum)' : ''}`,
    );
    lines.push(`The cluster is split into ${groups.length} network partitions: ${parts.join(' | ')}.`);
  }
  for (const replica of replicas) if (replica.outlook !== 'down') lines.push(`${labelOf(replica)}: ${replica.ability}`);
  if (groups.length === 0) lines.push('All replicas are down. The cluster is unavailable until a replica is started.');
  if (!report.hasQuorum && report.voters > 0)
    lines.push(
      `Writes resume as soon as one voter can reach ${report.needed} of the ${report.voters} voters, including itself. No data is lost.`,
    );
  return lines;
};

const listOr = (labels: readonly string[]): string =>
  labels.length < 2 ? labels.join('') : `${labels.slice(0, -1).join(', ')} or ${labels[labels.length - 1] ?? ''}`;

const labelOf = (member: { readonly id: string; readonly name: string }): string =>
  member.name === '' ? member.id : member.name;
