import type { LeadershipPreview } from '@quorate/core/api/cluster';
import { quorumLine } from './members';
import { oneLine, table } from './table';

type Candidate = LeadershipPreview['candidates'][number];

/** Who leads, and who could. */
export const leadershipView = (leadership: LeadershipPreview): string => {
  const leader = leadership.leader === null ? 'none' : `${leadership.leader.name} (${leadership.leader.id})`;
  const { candidates } = leadership;
  return `leader: ${oneLine(leader)}\n${candidates.length === 0 ? '' : `\n${table(columns, candidates)}`}\n${quorumLine(leadership.quorum)}\n`;
};

/** What handing leadership over would mean. */
export const transferView = ({ leader, successor, consequences }: LeadershipPreview): string => {
  const title = `transfer leadership from ${leader?.name ?? '(none)'} to ${successor?.name ?? '(none)'}`;
  return `${oneLine(title)}\n\n${consequences.map((line) => `- ${oneLine(line)}\n`).join('')}`;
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
