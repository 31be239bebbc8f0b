import type { QuorumReport, RemovalPreview, SimulateOutput } from '@quorate/core/api/cluster';
import type { Safety } from '@quorate/core/api/duties';
import type { Member } from '@quorate/core/cluster/member';
import { oneLine, table } from './table';

/** What removing a member does to the quorum, and what will be true afterwards. */
export const removalView = (preview: RemovalPreview): string => {
  const { member } = preview;
  const title = `remove ${member.name === '' ? 'unstarted member' : member.name} (${member.id}): ${member.role}${member.isLeader ? ', leader' : ''}, ${member.phase}`;
  return `${oneLine(title)}\n\n${change({ now: preview.before, then: preview.after, thenTitle: 'AFTER' })}${consequences(preview.consequences)}`;
};

/** What taking a vote leaves. */
export const demotionView = (
  { name, id }: Member,
  preview: Pick<RemovalPreview, 'before' | 'after' | 'consequences'>,
): string =>
  `${oneLine(`demote ${name} (${id})`)}\n\n${change({ now: preview.before, then: preview.after, thenTitle: 'AFTER' })}${consequences(preview.consequences)}`;

/** What the vote of a learner changes. */
export const promotionView = (
  member: Member,
  { before, after }: { before: QuorumReport; after: QuorumReport },
): string => {
  const title = `promote ${member.name === '' ? 'unstarted member' : member.name} (${member.id}): ${member.role}, ${member.phase}`;
  return `${oneLine(title)}\n\n${change({ now: before, then: after, thenTitle: 'AFTER' })}`;
};

/** Whether the cluster can do without a member now; why not is told as the error that it is. */
export const safetyView = ({ isSafe, member, before, after }: Safety): string =>
  `${isSafe ? 'safe' : 'not safe'}${member === null ? ': the cluster has no leader' : ` to stop ${oneLine(member.name)}`}\n\n${change({ now: before, then: after, thenTitle: 'AFTER' })}`;

/** What the loss of members and links would mean. */
export const simulationView = (simulated: SimulateOutput): string => {
  const down = simulated.down.map(({ name, id }) => `${name} (${id})`).join(', ');
  const cut = simulated.cut.map(({ from, to }) => `${from.name || from.id} - ${to.name || to.id}`).join(', ');
  const title = `members down: ${oneLine(down === '' ? 'none' : down)}${cut === '' ? '' : `\nlinks down: ${oneLine(cut)}`}`;
  return `${title}\n\n${change({ now: simulated.now, then: simulated.then, thenTitle: 'AFTER' })}${consequences(simulated.consequences)}`;
};

const change = ({ now, then, thenTitle }: { now: QuorumReport; then: QuorumReport; thenTitle: string }): string => {
  const rows: readonly (readonly [string, (report: QuorumReport) => string])[] = [
    ['voters', (report) => String(report.voters)],
    ['reachable', (report) => String(report.reachable)],
    ['required', (report) => String(report.needed)],
    ['failure tolerance', (report) => String(report.toleranceNow)],
    ['summary', (report) => report.summary],
  ];
  return table(
    [
      { title: '', cell: ([name]) => name },
      { title: 'NOW', cell: ([, value]) => value(now) },
      { title: thenTitle, cell: ([, value]) => value(then) },
    ],
    rows,
  );
};

/** As a list, behind an empty line. */
export const consequences = (lines: readonly string[]): string =>
  lines.length === 0 ? '' : `\n${lines.map((line) => `- ${oneLine(line)}\n`).join('')}`;
