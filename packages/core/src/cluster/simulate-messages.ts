/** Turns the results of `simulate-links.ts` into messages for users. */

import type { QuorumMember } from './quorum';
import type { QuorumReport, ReplicaPrediction, SimulatedGroup } from './reports';

/** One replica's simulated outcome. `PREDICTED_STATES` explains the values of `prediction`. */
type ReplicaFacts = {
  readonly member: QuorumMember;
  readonly prediction: ReplicaPrediction['prediction'];
  /** The leader, or the leader candidates, that the member can reach. */
  readonly reachableLeaders: readonly QuorumMember[];
};

/** Describes what a replica can still do. */
export const describeAbility = ({ member, prediction, reachableLeaders }: ReplicaFacts): string => {
  switch (prediction) {
    case 'leader':
      return 'Is the leader. Serves reads and writes, and replicates the writes to the other members.';
    case 'follower':
      return reachableLeaders.includes(member)
        ? 'Keeps serving reads and writes, and can become the leader.'
        : 'Keeps serving reads and writes.';
    case 'undecided':
      return `Stays available only if ${joinWithOr(reachableLeaders.map(displayName))} wins the election.`;
    case 'learner':
      return 'Keeps replicating data, but does not vote.';
    case 'no-leader':
      return member.role !== 'voter'
        ? 'Cannot reach a leader, so its data becomes stale.'
        : 'Cannot reach a leader. Rejects writes and linearizable reads, and serves its last known data.';
    case 'down':
      return 'Is down and does not respond.';
  }
};

/** Describes what a client that is connected to the replica experiences. */
export const describeClient = ({ member, prediction }: ReplicaFacts): string => {
  switch (prediction) {
    case 'leader':
    case 'follower':
      return 'All requests succeed.';
    case 'undecided':
      return 'Writes succeed or fail, depending on which voter wins the election.';
    case 'learner':
      return member.role === 'standby'
        ? 'All requests succeed. The standby forwards writes to the leader.'
        : 'Reads succeed. Writes fail, because a learner does not forward them to the leader.';
    case 'no-leader':
      return member.role === 'learner'
        ? 'Reads return the last known data of the replica. Writes fail.'
        : 'Reads return the last known data of the replica. Writes fail, and the client retries on another replica.';
    case 'down':
      return 'Requests get no response, and the client fails over to another replica.';
  }
};

type SimulationResult = {
  readonly report: QuorumReport;
  readonly leaderId: string | null;
  readonly candidateIds: readonly string[];
  readonly needsElection: boolean;
  readonly groups: readonly SimulatedGroup[];
  readonly replicas: readonly ReplicaPrediction[];
};

/** Summarizes a simulation in a few sentences, most important first. */
export const describeSimulation = (simulation: SimulationResult): string[] => {
  const { report, groups, replicas, leaderId, candidateIds, needsElection } = simulation;
  const getName = (id: string): string =>
    displayName(replicas.find((replica) => replica.id === id) ?? { id, name: '' });
  const lines: string[] = [];
  if (needsElection)
    lines.push(
      leaderId === null
        ? `The remaining voters elect ${joinWithOr(candidateIds.map(getName))} as the new leader. Writes pause for about one or two election timeouts.`
        : `${getName(leaderId)} is the only voter that can become the leader. Writes pause for about one or two election timeouts.`,
    );
  if (groups.length > 1) {
    const parts = groups.map(
      (group) => `${group.memberIds.map(getName).join(' + ')}${group.hasQuorum ? ' (has quorum)' : ''}`,
    );
    lines.push(`The cluster is split into ${groups.length} network partitions: ${parts.join(' | ')}.`);
  }
  for (const replica of replicas)
    if (replica.prediction !== 'down') lines.push(`${displayName(replica)}: ${replica.capability}`);
  if (groups.length === 0) lines.push('All replicas are down. The cluster is unavailable until a replica is started.');
  if (!report.hasQuorum && report.voters > 0)
    lines.push(
      `Writes resume as soon as one voter can reach ${report.needed} of the ${report.voters} voters, including itself. No data is lost.`,
    );
  return lines;
};

const joinWithOr = (labels: readonly string[]): string =>
  labels.length < 2 ? labels.join('') : `${labels.slice(0, -1).join(', ')} or ${labels[labels.length - 1] ?? ''}`;

const displayName = (member: { readonly id: string; readonly name: string }): string =>
  member.name === '' ? member.id : member.name;
