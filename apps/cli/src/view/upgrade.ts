// Formats the text output of `quorate upgrade`. An upgrade consists of rounds, each of which restarts the replicas one
// at a time. The API calls a preflight check a gate.

import type { UpgradePlan, UpgradeStatus } from '@quorate/core/api/upgrade';
import type { Gate } from '@quorate/core/cluster/upgrade';
import { describeRound } from '@quorate/core/cluster/upgrade';
import { formatTime } from '@quorate/core/text/format';
import { formatKeyValues, formatTable, sanitizeLine } from './table';

const OUTCOME_LABELS = { ok: 'ok', warning: 'note', failed: 'FAILED' } as const;
const CHECK_NAMES: Partial<Record<Gate['gate'], string>> = { programs: 'versions', snapshot: 'backup' };
const ROUND_STATES = { done: 'done', now: 'in progress', next: 'pending' } as const;

/** Formats an upgrade plan: the running and available versions, the rounds, and the preflight checks. */
export const formatUpgradePlan = ({ replicas, rounds, missing, gates, notes, confirm }: UpgradePlan): string => {
  const parts = [
    formatTable(replicaColumns, replicas),
    rounds.length === 0
      ? 'Nothing to upgrade: every replica already runs the versions installed on its host.\n'
      : rounds
          .map((round, index) => `${index + 1}. ${describeRound(round)}: ${formatRestartOrder(replicas)}\n`)
          .join(''),
    formatTable(gateColumns, gates),
    [...missing, ...notes].map((line) => `- ${sanitizeLine(line)}\n`).join(''),
    confirm === null && rounds.length > 0 ? 'The upgrade cannot start. Fix the failed checks, then try again.\n' : '',
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** Formats the status of an upgrade and each replica's progress. `upgrade` is null if no upgrade was ever run. */
export const formatUpgrade = (upgrade: UpgradeStatus | null): string => {
  if (upgrade === null) return 'No upgrade has been run with "quorate upgrade" on this cluster.\n';
  const { id, state, rounds, now: activity, startedAt, startedBy, endedAt, snapshot, replicas } = upgrade;
  const head = formatKeyValues([
    ['upgrade', id],
    ['state', STATE_LABELS[state]],
    ['status', activity],
    ...rounds.map(
      (round, index) =>
        [`round ${index + 1} of ${rounds.length}`, `${describeRound(round)}: ${ROUND_STATES[round.state]}`] as const,
    ),
    ['backup', snapshot],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
    ['finished', endedAt === null ? null : formatTime(endedAt)],
  ]);
  return `${head}\n${formatTable(statusColumns, replicas)}`;
};

const STATE_LABELS: Readonly<Record<UpgradeStatus['state'], string>> = {
  running: 'running',
  paused: 'paused; to continue, run "quorate upgrade resume"',
  stopped: 'STOPPED: fix the cause shown here, then run "quorate upgrade resume"',
  done: 'done',
};

const formatRestartOrder = (replicas: UpgradePlan['replicas']): string =>
  replicas.map(({ name, isLeader }) => (isLeader ? `${name} (transfers leadership first)` : name)).join(', ');

type PlannedReplica = UpgradePlan['replicas'][number];
const replicaColumns = [
  { title: 'REPLICA', cell: ({ name, isLeader }: PlannedReplica) => `${name}${isLeader ? ' (leader)' : ''}` },
  { title: 'QUORATE', cell: ({ programs }: PlannedReplica) => programs?.quorate.running ?? '?' },
  {
    title: 'AVAILABLE',
    cell: ({ programs }: PlannedReplica) =>
      programs === null ? '?' : (programs.quorate.onDisk ?? programs.quorate.running),
  },
  { title: 'ETCD', cell: ({ programs }: PlannedReplica) => programs?.etcd.running ?? '?' },
  {
    title: 'AVAILABLE',
    cell: ({ programs }: PlannedReplica) =>
      programs?.etcd.found
        .flatMap(({ version, file }) => (version === null ? [] : [`${version} (${file})`]))
        .join(', ') ?? '?',
  },
];
const gateColumns = [
  { title: 'CHECK', cell: ({ gate }: Gate) => CHECK_NAMES[gate] ?? gate },
  { title: 'OUTCOME', cell: ({ outcome }: Gate) => OUTCOME_LABELS[outcome] },
  { title: 'DETAIL', cell: ({ detail }: Gate) => detail },
];
type Row = UpgradeStatus['replicas'][number];
const statusColumns = [
  { title: 'REPLICA', cell: ({ name, isLeader }: Row) => `${name}${isLeader ? ' (leader)' : ''}` },
  { title: 'REACHABLE', cell: ({ isReachable }: Row) => (isReachable ? 'yes' : 'NO') },
  { title: 'QUORATE', cell: ({ quorate }: Row) => quorate ?? '?' },
  { title: 'ETCD', cell: ({ etcd }: Row) => etcd ?? '?' },
  { title: 'CURRENT ROUND', cell: ({ isStepComplete }: Row) => (isStepComplete ? 'done' : 'not yet') },
];
