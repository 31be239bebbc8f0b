import { AppError } from '../errors/app-error';
import { type LinkPair, reportPartitionedQuorum } from './partitions';
import { type QuorumMember, reportQuorum } from './quorum';
import type { SimulateInput, SimulateOutput } from './reports';
import { simulateLinks } from './simulate-links';
import { describeSimulation } from './simulate-messages';

export type CurrentCluster = {
  readonly members: readonly QuorumMember[];
  /** The links that are already cut. */
  readonly cut: readonly LinkPair[];
};

/**
 * Simulates member failures and cut links in addition to the current ones. This function resolves member names and
 * formats the result, and `simulateLinks` runs the simulation.
 *
 * @throws AppError `MEMBER_NOT_FOUND` if an entry of `down` is not a member's ID or name.
 * @throws AppError `INVALID_INPUT` if an entry of `links` does not identify exactly one pair of members.
 */
export const simulateCluster = (current: CurrentCluster, { down, links }: SimulateInput): SimulateOutput => {
  const { members } = current;
  const failed = new Set(down.map((idOrName) => requireMember(members, idOrName).id));
  const requestedCuts = links.map((link) => parseLink(members, link));
  const cut = dedupe([...current.cut, ...requestedCuts]);
  const simulation = simulateLinks({ members, down: [...failed], cut });
  const toMemberRef = (id: string): { id: string; name: string } => ({
    id,
    name: members.find((member) => member.id === id)?.name ?? '',
  });
  return {
    down: members.filter(({ id }) => failed.has(id)).map(({ id }) => toMemberRef(id)),
    cut: cut.map(([from, to]) => ({ from: toMemberRef(from), to: toMemberRef(to) })),
    now:
      current.cut.length === 0
        ? reportQuorum(members)
        : reportPartitionedQuorum({ members, down: [], cut: current.cut }),
    then: simulation.report,
    groups: [...simulation.groups],
    replicas: [...simulation.replicas],
    consequences: describeSimulation(simulation),
  };
};

/**
 * Parses "a-b" into two member IDs. Names can contain dashes, so every dash is tried, and exactly one must separate two
 * members.
 */
const parseLink = (members: readonly QuorumMember[], link: string): LinkPair => {
  const pairs = dedupe(
    [...link.matchAll(/-/g)].flatMap(({ index }): LinkPair[] => {
      const from = lookUpMember(members, link.slice(0, index));
      const to = lookUpMember(members, link.slice(index + 1));
      return from && to && from !== to ? [[from.id, to.id]] : [];
    }),
  );
  const [pair] = pairs;
  if (pair === undefined || pairs.length > 1) {
    const message = `"${link}" ${pair === undefined ? 'must be two member names or IDs separated by a dash' : 'is ambiguous; use member IDs instead of names'}`;
    throw new AppError('INVALID_INPUT', {
      message,
      data: { link, members: members.map(({ name, id }) => (name === '' ? id : name)).join(', ') },
    });
  }
  return pair;
};

const requireMember = (members: readonly QuorumMember[], idOrName: string): QuorumMember => {
  const found = lookUpMember(members, idOrName);
  if (!found) {
    const memberNames = members.map(({ id, name }) => (name === '' ? id : name)).join(', ');
    throw new AppError('MEMBER_NOT_FOUND', {
      message: `no member has the ID or name "${idOrName}"; the members are ${memberNames}`,
      data: { idOrName },
    });
  }
  return found;
};

/** Finds a member by ID or, if no ID matches, by name. */
const lookUpMember = (members: readonly QuorumMember[], idOrName: string): QuorumMember | undefined =>
  members.find((member) => member.id === idOrName) ??
  members.find((member) => member.name !== '' && member.name === idOrName);

const dedupe = (pairs: readonly LinkPair[]): LinkPair[] => [
  ...new Map(pairs.map((pair) => [[...pair].sort().join(' '), pair])).values(),
];
