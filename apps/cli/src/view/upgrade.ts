import type { UpgradePlan, UpgradeStatus } from '@quorate/core/api/upgrade';
import type { Gate } from '@quorate/core/cluster/upgrade';
import { wordsOf } from '@quorate/core/cluster/upgrade';
import { formatTime } from '@quorate/core/text/format';
import { oneLine, pairs, table } from './table';

const MARKS = { ok: 'ok', warning: 'note', red: 'FAILED' } as const;
const CHECK_NAMES: Partial<Record<Gate['gate'], string>> = { programs: 'versions', snapshot: 'backup' };
const ROUND_STATES = { done: 'done', now: 'in progress', next: 'pending' } as const;

/** What runs and what is there, the rounds, and what stands against them. */
export const upgradePlanView = ({ replicas, rounds, missing, gates, notes, confirm }: UpgradePlan): string => {
  const parts = [
    table(replicaColumns, replicas),
    rounds.length === 0
      ? 'Nothing to upgrade: every replica already runs the versions installed on its host.\n'
      : rounds.map((round, at) => `${at + 1}. ${wordsOf(round)}: ${orderOf(replicas)}\n`).join(''),
    table(gateColumns, gates),
    [...missing, ...notes].map((line) => `- ${oneLine(line)}\n`).join(''),
    confirm === null && rounds.length > 0 ? 'The upgrade cannot start. Fix the failed checks, then try again.\n' : '',
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** How far it is, replica by replica. */
export const upgradeView = (upgrade: UpgradeStatus | null): string => {
  if (upgrade === null) return 'No upgrade has been run with "quorate upgrade" on this cluster.\n';
  const { id, state, rounds, now, startedAt, startedBy, endedAt, snapshot, replicas } = upgrade;
  const head = pairs([
    ['upgrade', id],
    ['state', STATES[state]],
    ['status', now],
    ...rounds.map(
      (round, at) =>
        [`round ${at + 1} of ${rounds.length}`, `${wordsOf(round)}: ${ROUND_STATES[round.state]}`] as const,
    ),
    ['backup', snapshot],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
    ['finished', endedAt === null ? null : formatTime(endedAt)],
  ]);
  return `${head}\n${table(statusColumns, replicas)}`;
};

const STATES: Readonly<Record<UpgradeStatus['state'], string>> = {
  running: 'running',
  paused: 'paused; to continue, run "quorate upgrade resume"',
  stopped: 'STOPPED: fix the cause shown here, then run "quorate upgrade resume"',
  done: 'done',
};

const orderOf = (replicas: UpgradePlan['replicas']): string =>
  replicas.map(({ name, isLeader }) => (isLeader ? `${name} (transfers leadership first)` : name)).join(', ');

type Planned = UpgradePlan['replicas'][number];
const replicaColumns = [
  { title: 'REPLICA', cell: ({ name, isLeader }: Planned) => `${name}${isLeader ? ' (leader)' : ''}` },
  { title: 'QUORATE', cell: ({ programs }: Planned) => programs?.quorate.running ?? '?' },
  {
    title: 'AVAILABLE',
    cell: ({ programs }: Planned) => (programs === null ? '?' : (programs.quorate.onDisk ?? programs.quorate.running)),
  },
  { title: 'ETCD', cell: ({ programs }: Planned) => programs?.etcd.running ?? '?' },
  {
    title: 'AVAILABLE',
    cell: ({ programs }: Planned) =>
      programs?.etcd.found
        .flatMap(({ version, file }) => (version === null ? [] : [`${version} (${file})`]))
        .join(', ') ?? '?',
  },
];
const gateColumns = [
  { title: 'CHECK', cell: ({ gate }: Gate) => CHECK_NAMES[gate] ?? gate },
  { title: 'OUTCOME', cell: ({ outcome }: Gate) => MARKS[outcome] },
  { title: 'DETAIL', cell: ({ detail }: Gate) => detail },
];
type Row = UpgradeStatus['replicas'][number];
const statusColumns = [
  { title: 'REPLICA', cell: ({ name, isLeader }: Row) => `${name}${isLeader ? ' (leader)' : ''}` },
  { title: 'REACHABLE', cell: ({ isReachable }: Row) => (isReachable ? 'yes' : 'NO') },
  { title: 'QUORATE', cell: ({ quorate }: Row) => quorate ?? '?' },
  { title: 'ETCD', cell: ({ etcd }: Row) => etcd ?? '?' },
  { title: 'CURRENT ROUND', cell: ({ isThere }: Row) => (isThere ? 'done' : 'not yet') },
];
