// Formats etcd members, the quorum and join progress for the member and status commands.

import type { MemberList } from '@quorate/core/api/cluster';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import type { Member } from '@quorate/core/cluster/member';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds, formatTimeAgo } from './format';
import { type Column, type DisplayOptions, formatTable } from './table';

/** Formats the member table, followed by the quorum summary. */
export const formatMembers = (list: MemberList, nowMs: number, display?: DisplayOptions): string =>
  `${list.members.length === 0 ? 'No members have been reported yet.\n' : formatMemberTable(list.members, nowMs, display)}\n${formatQuorumLine(list.quorum)}\n`;

/** Formats a table with one row per member. The leader is marked with text, so the table does not depend on color. */
export const formatMemberTable = (members: readonly Member[], nowMs: number, display?: DisplayOptions): string =>
  formatTable(columns(nowMs), members, display);

const PHASE_STYLES = { unreachable: 'red', stalled: 'red', unstarted: 'yellow', slow: 'yellow' } as const;

/** Formats the numbers of reachable and required voters, and the failure tolerance, as one line. */
export const formatQuorumLine = (quorum: QuorumReport): string =>
  `quorum: ${quorum.reachable} of ${quorum.voters} voters reachable, ${quorum.needed} required; ${quorum.summary}`;

const columns = (nowMs: number): readonly Column<Member>[] => [
  { title: 'ID', cell: (member) => member.id, extra: 1 },
  {
    title: 'NAME',
    cell: (member) => `${member.name === '' ? '(not started)' : member.name}${member.isSelf ? ' (connected)' : ''}`,
  },
  { title: 'ROLE', cell: formatRole },
  {
    title: 'PHASE',
    cell: formatPhase,
    style: ({ phase }) => (phase in PHASE_STYLES ? PHASE_STYLES[phase as keyof typeof PHASE_STYLES] : null),
  },
  { title: 'LAG', cell: (member) => formatOptionalNumber(member.lagEntries), align: 'right' },
  { title: 'INDEX', cell: (member) => member.raftAppliedIndex ?? '-', align: 'right', extra: 5 },
  {
    title: 'DB SIZE',
    cell: (member) => (member.dbSizeBytes === null ? '-' : formatBytes(member.dbSizeBytes)),
    align: 'right',
    extra: 2,
  },
  { title: 'ETCD', cell: (member) => member.etcdVersion ?? '-', extra: 3 },
  { title: 'QUORATE', cell: (member) => member.quorateVersion ?? '-', extra: 4 },
  { title: 'LAST CONTACT', cell: (member) => (member.isSelf ? 'now' : formatTimeAgo(member.lastContactAt, nowMs)) },
  { title: 'PEER URL', cell: (member) => member.peerUrls.join(','), extra: 6 },
  { title: 'API URL', cell: (member) => member.publicUrl ?? '-', isWideOnly: true },
  {
    title: 'RTT',
    cell: ({ rttMs }) => (rttMs === null ? '-' : `${rttMs.toFixed(1)} ms`),
    align: 'right',
    isWideOnly: true,
  },
];

const formatRole = ({ role, isLeader, leadership }: Member): string =>
  [
    leadership === 'never' ? 'witness' : role,
    ...(isLeader ? ['leader'] : []),
    ...(leadership === 'preferred' ? ['preferred'] : []),
  ].join(', ');

const formatPhase = ({ phase, join, maintenance }: Member): string =>
  `${phase}${join === null ? '' : formatProgress(join)}${maintenance === null ? '' : ', maintenance'}`;

const formatProgress = (join: JoinProgress): string => {
  const percent = join.percent === null ? '' : ` ${join.percent}%`;
  return join.etaSeconds === null ? percent : `${percent}, ${formatSeconds(join.etaSeconds)} left`;
};

const formatOptionalNumber = (value: number | null): string => (value === null ? '-' : String(value));

/** Formats the current phase, progress or queue position of a join as one line. */
export const formatJoinLine = (join: JoinProgress): string => {
  const state =
    join.queuePosition === null
      ? `${join.phase}${formatProgress(join)}`
      : `waiting at position ${join.queuePosition} in the join queue`;
  const stall = join.stallReason === null ? '' : `; stalled: ${join.stallReason}`;
  return sanitizeLine(`${join.name}  ${state}${stall}`);
};
