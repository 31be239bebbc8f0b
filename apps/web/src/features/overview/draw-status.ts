/** The cluster as it is drawn and told at a glance. Pure. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Link } from '@quorate/core/cluster/links';
import type { Member } from '@quorate/core/cluster/member';
import { memberLabel, sortMembers } from '../../components/member-label';
import type { DrawnLink } from '../../components/topology/topology-link';
import type { DrawnNode } from '../../components/topology/topology-node';
import { capitalise, formatList, formatPlural, formatRoundTrip } from '../../lib/format';
import type { Tone } from '../../ui/tone';

/** Nodes in the order of the table, so nothing moves when the leader changes. */
export const drawStatus = (status: ClusterStatus): { readonly nodes: DrawnNode[]; readonly links: DrawnLink[] } => ({
  nodes: sortMembers(status.members).map((member) => ({
    id: member.id,
    label: memberLabel(member),
    caption: captionOf(member),
    look: lookOf(member),
    percent: member.join?.percent ?? null,
  })),
  links: status.links.map((link) => ({
    ...link,
    ...(isAwaited(link, status.members) ? { state: 'off' as const } : {}),
    label: link.state === 'up' && link.rttMs !== null ? formatRoundTrip(link.rttMs) : null,
  })),
});

/** Everything that the drawing shows, as one sentence for those who do not see it. */
export const describeDrawing = (status: ClusterStatus): string => {
  const leader = status.members.find((member) => member.isLeader);
  const members = sortMembers(status.members).map(
    (member) => `${memberLabel(member)}: ${captionOf(member).toLowerCase()}`,
  );
  const links = status.links.length === 0 ? '' : ` Links: ${describeLinks(status).words}.`;
  return `Topology of ${formatPlural(status.members.length, 'replica')}: ${formatList(members)}. ${leader ? `${memberLabel(leader)} is the leader.` : 'There is no leader.'}${links}`;
};

/** A learner that is not there has no links yet: what is wrong with it is told where it stands. */
const isAwaited = ({ fromId, toId }: Link, members: readonly Member[]): boolean =>
  members.some(
    ({ id, role, phase }) =>
      (id === fromId || id === toId) && role === 'learner' && ['stalled', 'unreachable', 'unstarted'].includes(phase),
  );

/** All links in a few words, what is wrong first. */
export const describeLinks = (
  status: Pick<ClusterStatus, 'links' | 'members'>,
): { readonly tone: Tone; readonly words: string } => {
  const links = status.links.filter((link) => !isAwaited(link, status.members));
  const count = (state: Link['state']): number => links.filter((link) => link.state === state).length;
  const up = count('up');
  const cut = count('cut');
  const oneWay = count('one-way');
  const unknown = count('unknown');
  if (links.length === 0) return { tone: 'neutral', words: 'none' };
  if (cut + oneWay > 0) {
    const parts = [...(cut > 0 ? [`${cut} down`] : []), ...(oneWay > 0 ? [`${oneWay} one-way`] : [])];
    return { tone: cut > 0 ? 'critical' : 'warning', words: parts.join(', ') };
  }
  return unknown > 0
    ? { tone: 'neutral', words: `${up} of ${links.length} up, ${unknown} unknown` }
    : { tone: 'ok', words: `${up} of ${links.length} up` };
};

/** How the state of one link is told in a table. */
export const linkWords = {
  up: { tone: 'ok', words: 'Up' },
  'one-way': { tone: 'warning', words: 'One-way' },
  cut: { tone: 'critical', words: 'Down' },
  unknown: { tone: 'neutral', words: 'Unknown' },
} as const satisfies Record<Link['state'], { readonly tone: Tone; readonly words: string }>;

const lookOf = (member: Member): DrawnNode['look'] => {
  if (member.phase === 'unreachable' || member.phase === 'unstarted') return 'down';
  if (member.phase === 'stalled') return 'stalled';
  if (member.isLeader) return 'leader';
  return member.role === 'learner' ? 'learner' : 'voter';
};

const captionOf = (member: Member): string => {
  if (member.phase === 'unreachable') return 'Unreachable';
  if (member.phase === 'unstarted') return 'Not started';
  const role = member.isLeader ? 'Leader' : capitalise(member.role);
  if (member.phase === 'stalled') return 'Stalled';
  if (member.phase === 'slow') return `${role}, slow`;
  if (member.join?.percent != null) return `${role}, ${Math.floor(member.join.percent)}%`;
  return member.isSelf ? `${role}, serving` : role;
};
