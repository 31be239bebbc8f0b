// Formats the text output of `quorate cluster recover`, which recovers a cluster from a permanent quorum loss.

import type {
  Recovery,
  RecoveryPlanOutput,
  RecoveryReport,
  RecoveryStatus,
  Survivor,
} from '@quorate/core/api/recovery';
import { describeDisarmedHostRisk, describeOldQuorumRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { formatTime } from '@quorate/core/text/format';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import { RECOVERY_PHASE_TEXT } from '@quorate/kit/terminal/phase-text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats a table with the reachability and the last Raft log position of each member. */
export const formatRecoveryReport = ({ members }: RecoveryReport): string => formatTable(memberColumns, members);

/** Formats a plan to continue with a single replica, including possible data loss and blockers. */
export const formatRecoveryPlan = (plan: RecoveryPlanOutput): string => {
  const formatBullet = (text: string): string => `- ${sanitizeLine(text)}\n`;
  const parts = [
    `${sanitizeLine(plan.memberName)} will become the only replica of cluster ${plan.clusterId} (generation ${plan.fromGeneration} → ${plan.toGeneration})\n`,
    formatTable(memberColumns, plan.members),
    plan.losses.length === 0
      ? 'No acknowledged writes will be lost.\n'
      : `Possible data loss:\n${plan.losses.map(formatBullet).join('')}`,
    plan.replicasToStop.length === 0
      ? ''
      : `Replicas that will be stopped: ${sanitizeLine(plan.replicasToStop.join(', '))}\n`,
    `Warning: ${describeOldQuorumRisk(sanitizeLine(plan.memberName))}\n`,
    `Warning: ${describeDisarmedHostRisk(sanitizeLine(plan.memberName))}\n`,
    plan.pauseWarning === null ? '' : `Warning: ${sanitizeLine(plan.pauseWarning)}\n`,
    plan.blockers.length === 0 ? '' : `Blockers:\n${formatChecks(plan.blockers)}`,
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** Formats whether a recovery can be started, and the progress of the latest recovery. */
export const formatRecoveryStatus = (status: RecoveryStatus): string => {
  const { recovery, lostForMs } = status;
  const parts = [
    formatKeyValues([
      ['replica', `${status.name}, generation ${status.generation}`],
      ['quorum', lostForMs === null ? 'available' : `lost for ${formatSeconds(Math.floor(lostForMs / 1_000))}`],
      [
        'can recover',
        status.rejection === null ? 'yes: quorate cluster recover apply --dry-run' : `no: ${status.rejection}`,
      ],
    ]),
    recovery === null ? 'No recovery has been run on this host.\n' : formatKeyValues(recoveryRows(recovery)),
  ];
  return parts.join('\n');
};

const formatOutcome = ({ outcome, phase }: NonNullable<RecoveryStatus['recovery']>): string => {
  const state = outcome === 'open' ? 'in progress' : outcome;
  return phase === null || phase === outcome ? state : `${state} (${RECOVERY_PHASE_TEXT[phase]})`;
};

const recoveryRows = (recovery: Recovery): [string, string | null][] => [
  ['recovery', formatOutcome(recovery)],
  ['started by', `${recovery.by} at ${formatTime(recovery.requestedAt)}`],
  ['generation', `${recovery.fromGeneration} to ${recovery.toGeneration}`],
  [
    'data',
    recovery.verification === null
      ? null
      : `${recovery.verification.keys} keys, replayed to revision ${recovery.verification.revision}`,
  ],
  ['old data', recovery.folder === null ? null : `set-aside/${recovery.folder}`],
  ['may be lost', recovery.losses.length === 0 ? null : recovery.losses.join('; ')],
  ['problem', recovery.problem],
];

const formatMemberState = ({ isSelf, report, reachableAddresses, rejection }: Survivor): string => {
  if (isSelf) return 'this replica';
  if (report === null)
    return reachableAddresses.length === 0 ? 'unreachable' : `reachable at ${reachableAddresses.join(', ')}`;
  return rejection === null ? 'running, will be stopped' : `running, cannot be stopped: ${rejection}`;
};

const memberColumns = [
  { title: 'MEMBER', cell: ({ name, id }: Survivor) => name || id },
  { title: 'STATE', cell: formatMemberState },
  { title: 'TERM', cell: ({ report }: Survivor) => report?.lastTerm ?? '-', align: 'right' as const },
  { title: 'INDEX', cell: ({ report }: Survivor) => report?.lastIndex ?? '-', align: 'right' as const },
  { title: 'LAST WRITE', cell: ({ report }: Survivor) => (report === null ? '-' : formatTime(report.lastWriteAtMs)) },
];
