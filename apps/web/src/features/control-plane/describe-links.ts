/** Describes the state of the Raft links. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Link } from '@quorate/core/cluster/links';
import type { Member } from '@quorate/core/cluster/member';
import type { Tone } from '../../ui/tone';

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
