// Formats the text output of `quorate cluster leader`.

import type { LeadershipPreview } from '@quorate/core/cluster/reports';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatQuorumLine } from './members';
import { formatTable } from './table';

type Candidate = LeadershipPreview['candidates'][number];

/** Formats the current leader, the candidates that could take over, and the quorum. */
export const formatLeadership = (leadership: LeadershipPreview): string => {
  const leader = leadership.leader === null ? 'none' : `${leadership.leader.name} (${leadership.leader.id})`;
  const { candidates } = leadership;
  return `leader: ${sanitizeLine(leader)}\n${candidates.length === 0 ? '' : `\n${formatTable(columns, candidates)}`}\n${formatQuorumLine(leadership.quorum)}\n`;
};

export const formatLeadershipTransfer = ({ leader, successor, consequences }: LeadershipPreview): string => {
  const title = `transfer leadership from ${leader?.name ?? '(none)'} to ${successor?.name ?? '(none)'}`;
  return `${sanitizeLine(title)}\n\n${consequences.map((line) => `- ${sanitizeLine(line)}\n`).join('')}`;
};

const columns = [
  { title: 'ID', cell: (candidate: Candidate) => candidate.id },
  { title: 'NAME', cell: (candidate: Candidate) => (candidate.name === '' ? '(not started)' : candidate.name) },
  {
    title: 'LAG',
    cell: (candidate: Candidate) => (candidate.lagEntries === null ? '-' : String(candidate.lagEntries)),
    align: 'right' as const,
  },
  { title: 'CAN LEAD', cell: (candidate: Candidate) => candidate.reason ?? 'yes' },
];
