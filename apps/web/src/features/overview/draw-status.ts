/** Converts the cluster status to the nodes, links and text summaries of the topology diagram. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Link } from '@quorate/core/cluster/links';
import type { Member } from '@quorate/core/cluster/member';
import { memberLabel, sortMembers } from '../../components/member-label';
import type { DrawnLink } from '../../components/topology/topology-link';
import type { DrawnNode } from '../../components/topology/topology-node';
import { capitalize, formatList, formatPlural, formatRoundTrip } from '../../lib/format';
import type { Tone } from '../../ui/tone';

/** Returns the diagram's nodes and links. The nodes are sorted by name, so nothing moves when the leader changes. */
export const drawStatus = (status: ClusterStatus): { readonly nodes: DrawnNode[]; readonly links: DrawnLink[] } => ({
  nodes: sortMembers(status.members).map((member) => ({
    id: member.id,
    label: memberLabel(member),
    caption: getCaption(member),
    variant: getVariant(member),
    percent: member.join?.percent ?? null,
  })),
  links: status.links.map((link) => ({
    ...link,
    ...(connectsInactiveLearner(link, status.members) ? { state: 'off' as const } : {}),
    label: link.state === 'up' && link.rttMs !== null ? formatRoundTrip(link.rttMs) : null,
  })),
});

/** Returns the diagram's text alternative for screen readers. */
export const describeDrawing = (status: ClusterStatus): string => {
  const leader = status.members.find((member) => member.isLeader);
  const members = sortMembers(status.members).map(
    (member) => `${memberLabel(member)}: ${getCaption(member).toLowerCase()}`,
  );
  const links = status.links.length === 0 ? '' : ` Links: ${describeLinks(status).label}.`;
  return `Topology of ${formatPlural(status.members.length, 'replica')}: ${formatList(members)}. ${leader ? `${memberLabel(leader)} is the leader.` : 'There is no leader.'}${links}`;
};

/**
 * Returns true if one end of the link is a learner that is stalled, unreachable or not started. The problem is shown on
 * the learner instead of on its links.
 */
const connectsInactiveLearner = ({ fromId, toId }: Link, members: readonly Member[]): boolean =>
  members.some(
    ({ id, role, phase }) =>
      (id === fromId || id === toId) && role === 'learner' && ['stalled', 'unreachable', 'unstarted'].includes(phase),
  );

/** Summarizes the state of all links in a few words. If any links are broken, only those are counted. */
export const describeLinks = (
  status: Pick<ClusterStatus, 'links' | 'members'>,
): { readonly tone: Tone; readonly label: string } => {
  const links = status.links.filter((link) => !connectsInactiveLearner(link, status.members));
  const count = (state: Link['state']): number => links.filter((link) => link.state === state).length;
  const up = count('up');
  const cut = count('cut');
  const oneWay = count('one-way');
  const unknown = count('unknown');
  if (links.length === 0) return { tone: 'neutral', label: 'none' };
  if (cut + oneWay > 0) {
    const parts = [...(cut > 0 ? [`${cut} down`] : []), ...(oneWay > 0 ? [`${oneWay} one-way`] : [])];
    return { tone: cut > 0 ? 'critical' : 'warning', label: parts.join(', ') };
  }
  return unknown > 0
    ? { tone: 'neutral', label: `${up} of ${links.length} up, ${unknown} unknown` }
    : { tone: 'ok', label: `${up} of ${links.length} up` };
};

/** The display style of each link state in the link table. */
export const LINK_STATE_STYLES = {
  up: { tone: 'ok', label: 'Up' },
  'one-way': { tone: 'warning', label: 'One-way' },
  cut: { tone: 'critical', label: 'Down' },
  unknown: { tone: 'neutral', label: 'Unknown' },
} as const satisfies Record<Link['state'], { readonly tone: Tone; readonly label: string }>;

const getVariant = (member: Member): DrawnNode['variant'] => {
  if (member.phase === 'unreachable' || member.phase === 'unstarted') return 'down';
  if (member.phase === 'stalled') return 'stalled';
  if (member.isLeader) return 'leader';
  return member.role === 'learner' ? 'learner' : 'voter';
};

const getCaption = (member: Member): string => {
  if (member.phase === 'unreachable') return 'Unreachable';
  if (member.phase === 'unstarted') return 'Not started';
  const role = member.isLeader ? 'Leader' : capitalize(member.role);
  if (member.phase === 'stalled') return 'Stalled';
  if (member.phase === 'slow') return `${role}, slow`;
  if (member.join?.percent != null) return `${role}, ${Math.floor(member.join.percent)}%`;
  return member.isSelf ? `${role}, serving` : role;
};
