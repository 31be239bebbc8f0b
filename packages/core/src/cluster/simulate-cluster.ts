import type { SimulateInput, SimulateOutput } from '../api/cluster';
import { AppError } from '../errors/app-error';
import { type LinkPair, reportCuts } from './cuts';
import { type QuorumMember, reportQuorum } from './quorum';
import { simulateLinks } from './simulate-links';
import { describeSimulation } from './simulate-words';

/** The cluster as it is. */
export type PresentCluster = {
  readonly members: readonly QuorumMember[];
  /** Links that are cut already. */
  readonly cut: readonly LinkPair[];
};

/**
 * What would be true if these members failed and these links were cut as well, on top of what is down and cut already. Names are resolved here;
 * `simulateLinks` does the thinking.
 *
 * @throws AppError MEMBER_NOT_FOUND for a member that is neither id nor name; INVALID_INPUT for a link that is no pair of members.
 */
export const simulateCluster = (present: PresentCluster, { down, links }: SimulateInput): SimulateOutput => {
  const { members } = present;
  const failed = new Set(down.map((idOrName) => findMember(members, idOrName).id));
  const asked = links.map((link) => parseLink(members, link));
  const cut = dedupe([...present.cut, ...asked]);
  const simulation = simulateLinks({ members, down: [...failed], cut });
  const named = (id: string): { id: string; name: string } => ({
    id,
    name: members.find((member) => member.id === id)?.name ?? '',
  });
  return {
    down: members.filter(({ id }) => failed.has(id)).map(({ id }) => named(id)),
    cut: cut.map(([from, to]) => ({ from: named(from), to: named(to) })),
    now: present.cut.length === 0 ? reportQuorum(members) : reportCuts({ members, down: [], cut: present.cut }),
    then: simulation.report,
    groups: [...simulation.groups],
    replicas: [...simulation.replicas],
    consequences: describeSimulation(simulation),
  };
};

/** "a-b" as two ids. Names may hold dashes themselves: every dash is tried, and exactly one must stand between two members. */
const parseLink = (members: readonly QuorumMember[], link: string): LinkPair => {
  const pairs = dedupe(
    [...link.matchAll(/-/g)].flatMap(({ index }): LinkPair[] => {
      const from = memberOf(members, link.slice(0, index));
      const to = memberOf(members, link.slice(index + 1));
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

const findMember = (members: readonly QuorumMember[], idOrName: string): QuorumMember => {
  const found = memberOf(members, idOrName);
  if (!found) {
    const known = members.map(({ id, name }) => (name === '' ? id : name)).join(', ');
    throw new AppError('MEMBER_NOT_FOUND', {
      message: `no member has the ID or name "${idOrName}"; the members are ${known}`,
      data: { idOrName },
    });
  }
  return found;
};

/** An id wins over an equal name. */
const memberOf = (members: readonly QuorumMember[], idOrName: string): QuorumMember | undefined =>
  members.find((member) => member.id === idOrName) ??
  members.find((member) => member.name !== '' && member.name === idOrName);

const dedupe = (pairs: readonly LinkPair[]): LinkPair[] => [
  ...new Map(pairs.map((pair) => [[...pair].sort().join(' '), pair])).values(),
];
