import type { MemberList, QuorumReport } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { JoinProgress } from '@quorate/core/join/saga';
import { type Column, oneLine, type Reader, table } from './table';
import { ago, bytes, seconds } from './words';

/** The members with every figure, and what the quorum survives. */
export const membersView = (list: MemberList, nowMs: number, reader?: Reader): string =>
  `${list.members.length === 0 ? 'No members have been reported yet.\n' : membersTable(list.members, nowMs, reader)}\n${quorumLine(list.quorum)}\n`;

/** One line per member. The leader is marked by a word, not by a colour. */
export const membersTable = (members: readonly Member[], nowMs: number, reader?: Reader): string =>
  table(columns(nowMs), members, reader);

const PHASE_STYLES = { unreachable: 'red', stalled: 'red', unstarted: 'yellow', slow: 'yellow' } as const;

/** "quorum: 3 of 3 voters reachable, 2 needed; survives 1 more failure". */
export const quorumLine = (quorum: QuorumReport): string =>
  `quorum: ${quorum.reachable} of ${quorum.voters} voters reachable, ${quorum.needed} required; ${quorum.summary}`;

const columns = (nowMs: number): readonly Column<Member>[] => [
  { title: 'ID', cell: (member) => member.id, extra: 1 },
  {
    title: 'NAME',
    cell: (member) => `${member.name === '' ? '(not started)' : member.name}${member.isSelf ? ' (connected)' : ''}`,
  },
  { title: 'ROLE', cell: roleText },
  {
    title: 'PHASE',
    cell: phaseText,
    style: ({ phase }) => (phase in PHASE_STYLES ? PHASE_STYLES[phase as keyof typeof PHASE_STYLES] : null),
  },
  { title: 'LAG', cell: (member) => number(member.lagEntries), align: 'right' },
  { title: 'INDEX', cell: (member) => member.raftAppliedIndex ?? '-', align: 'right', extra: 5 },
  {
    title: 'DB SIZE',
    cell: (member) => (member.dbSizeBytes === null ? '-' : bytes(member.dbSizeBytes)),
    align: 'right',
    extra: 2,
  },
  { title: 'ETCD', cell: (member) => member.etcdVersion ?? '-', extra: 3 },
  { title: 'QUORATE', cell: (member) => member.quorateVersion ?? '-', extra: 4 },
  { title: 'LAST CONTACT', cell: (member) => (member.isSelf ? 'now' : ago(member.lastContactAt, nowMs)) },
  { title: 'PEER URL', cell: (member) => member.peerUrls.join(','), extra: 6 },
  { title: 'API URL', cell: (member) => member.publicUrl ?? '-', isWideOnly: true },
  {
    title: 'RTT',
    cell: ({ rttMs }) => (rttMs === null ? '-' : `${rttMs.toFixed(1)} ms`),
    align: 'right',
    isWideOnly: true,
  },
];

const roleText = ({ role, isLeader, leadership }: Member): string =>
  [
    leadership === 'never' ? 'witness' : role,
    ...(isLeader ? ['leader'] : []),
    ...(leadership === 'preferred' ? ['preferred'] : []),
  ].join(', ');

const phaseText = ({ phase, join, maintenance }: Member): string =>
  `${phase}${join === null ? '' : progressText(join)}${maintenance === null ? '' : ', maintenance'}`;

const progressText = (join: JoinProgress): string => {
  const percent = join.percent === null ? '' : ` ${join.percent}%`;
  return join.etaSeconds === null ? percent : `${percent}, ${seconds(join.etaSeconds)} left`;
};

const number = (value: number | null): string => (value === null ? '-' : String(value));

/** What a join does at the moment: "n4  catching-up 63 %, 12 s left", "n5  waiting, 1st in the queue". */
export const joinLine = (join: JoinProgress): string => {
  const state =
    join.queuePosition === null
      ? `${join.phase}${progressText(join)}`
      : `waiting at position ${join.queuePosition} in the join queue`;
  const stall = join.stallReason === null ? '' : `; stalled: ${join.stallReason}`;
  return oneLine(`${join.name}  ${state}${stall}`);
};
