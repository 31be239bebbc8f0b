// Formats previews of membership changes and simulated failures. Each preview compares the quorum before and after.

import type { Member } from '@quorate/core/cluster/member';
import type { QuorumReport, RemovalPreview, SimulateOutput } from '@quorate/core/cluster/reports';
import type { Safety } from '@quorate/core/health/safety';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatTable } from './table';

/** Formats the effect of removing a member. */
export const formatRemoval = (preview: RemovalPreview): string => {
  const { member } = preview;
  const title = `remove ${member.name === '' ? 'unstarted member' : member.name} (${member.id}): ${member.role}${member.isLeader ? ', leader' : ''}, ${member.phase}`;
  return `${sanitizeLine(title)}\n\n${formatQuorumTable(preview.before, preview.after)}${formatConsequences(preview.consequences)}`;
};

/** Formats the effect of demoting a voter to a standby. */
export const formatDemotion = (
  { name, id }: Member,
  preview: Pick<RemovalPreview, 'before' | 'after' | 'consequences'>,
): string =>
  `${sanitizeLine(`demote ${name} (${id})`)}\n\n${formatQuorumTable(preview.before, preview.after)}${formatConsequences(preview.consequences)}`;

/** Formats the effect of promoting a learner or standby to a voter. */
export const formatPromotion = (
  member: Member,
  { before, after }: { before: QuorumReport; after: QuorumReport },
): string => {
  const title = `promote ${member.name === '' ? 'unstarted member' : member.name} (${member.id}): ${member.role}, ${member.phase}`;
  return `${sanitizeLine(title)}\n\n${formatQuorumTable(before, after)}`;
};

/** Formats whether a member can be stopped safely. If it cannot, the caller reports the reasons as an error. */
export const formatSafety = ({ isSafe, member, before, after }: Safety): string =>
  `${isSafe ? 'safe' : 'not safe'}${member === null ? ': the cluster has no leader' : ` to stop ${sanitizeLine(member.name)}`}\n\n${formatQuorumTable(before, after)}`;

/** Formats the effect of simulated member and network link failures. */
export const formatSimulation = (simulated: SimulateOutput): string => {
  const down = simulated.down.map(({ name, id }) => `${name} (${id})`).join(', ');
  const partitionedLinks = simulated.cut
    .map(({ from, to }) => `${from.name || from.id} - ${to.name || to.id}`)
    .join(', ');
  const title = `members down: ${sanitizeLine(down === '' ? 'none' : down)}${partitionedLinks === '' ? '' : `\nlinks down: ${sanitizeLine(partitionedLinks)}`}`;
  return `${title}\n\n${formatQuorumTable(simulated.now, simulated.then)}${formatConsequences(simulated.consequences)}`;
};

const formatQuorumTable = (before: QuorumReport, after: QuorumReport): string => {
  const rows: readonly (readonly [string, (report: QuorumReport) => string])[] = [
    ['voters', (report) => String(report.voters)],
    ['reachable', (report) => String(report.reachable)],
    ['required', (report) => String(report.needed)],
    ['failure tolerance', (report) => String(report.toleranceNow)],
    ['summary', (report) => report.summary],
  ];
  return formatTable(
    [
      { title: '', cell: ([name]) => name },
      { title: 'NOW', cell: ([, value]) => value(before) },
      { title: 'AFTER', cell: ([, value]) => value(after) },
    ],
    rows,
  );
};

/** Formats lines as a bulleted list after a blank line. Returns an empty string if there are no lines. */
export const formatConsequences = (lines: readonly string[]): string =>
  lines.length === 0 ? '' : `\n${lines.map((line) => `- ${sanitizeLine(line)}\n`).join('')}`;
