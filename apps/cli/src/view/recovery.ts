import type {
  Recovery,
  RecoveryPlanOutput,
  RecoveryReport,
  RecoveryStatus,
  Survivor,
} from '@quorate/core/api/recovery';
import { formatTime } from '@quorate/core/text/format';
import { RECOVERY_PHASE_TEXT } from '@quorate/kit/terminal/phase-text';
import { oneLine, pairs, table } from './table';
import { seconds } from './words';

/** Who is left, and how far the log of each goes. */
export const recoveryReportView = ({ members }: RecoveryReport): string => table(memberColumns, members);

/** What going on alone would mean, and what is in the way. */
export const recoveryPlanView = (plan: RecoveryPlanOutput): string => {
  const line = (text: string): string => `- ${oneLine(text)}\n`;
  const parts = [
    `${oneLine(plan.memberName)} will become the only replica of cluster ${plan.clusterId} (generation ${plan.fromGeneration} → ${plan.toGeneration})\n`,
    table(memberColumns, plan.members),
    plan.losses.length === 0
      ? 'No acknowledged writes will be lost.\n'
      : `Possible data loss:\n${plan.losses.map(line).join('')}`,
    plan.replicasToStop.length === 0
      ? ''
      : `Replicas that will be stopped: ${oneLine(plan.replicasToStop.join(', '))}\n`,
    plan.blockers.length === 0
      ? ''
      : `Blockers:\n${plan.blockers.map(({ text, fix }) => `${line(text)}  to fix: ${oneLine(fix)}\n`).join('')}`,
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** Whether one may begin, and how far the newest is. */
export const recoveryStatusView = (status: RecoveryStatus): string => {
  const { recovery, lostForMs } = status;
  const parts = [
    pairs([
      ['replica', `${status.name}, generation ${status.generation}`],
      ['quorum', lostForMs === null ? 'available' : `lost for ${seconds(Math.floor(lostForMs / 1_000))}`],
      ['can recover', status.refusal === null ? 'yes: quorate recover plan' : `no: ${status.refusal}`],
    ]),
    recovery === null
      ? 'No recovery has been run on this host.\n'
      : pairs([...recoveryRows(recovery), ['can be undone', undoWords(status)]]),
  ];
  return parts.join('\n');
};

const outcomeText = ({ outcome, phase }: NonNullable<RecoveryStatus['recovery']>): string => {
  const state = outcome === 'open' ? 'in progress' : outcome;
  return phase === null || phase === outcome ? state : `${state} (${RECOVERY_PHASE_TEXT[phase]})`;
};

const undoWords = ({ undoRefusal }: RecoveryStatus): string =>
  undoRefusal === null ? 'yes: quorate recover undo' : `no: ${undoRefusal}`;

const recoveryRows = (recovery: Recovery): [string, string | null][] => [
  [recovery.kind === 'recover' ? 'recovery' : 'undo', outcomeText(recovery)],
  ['started by', `${recovery.by} at ${formatTime(recovery.askedAt)}`],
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

const stateOf = ({ isSelf, report, answersAt, refusal }: Survivor): string => {
  if (isSelf) return 'this replica';
  if (report === null) return answersAt.length === 0 ? 'unreachable' : `reachable at ${answersAt.join(', ')}`;
  return refusal === null ? 'running, will be stopped' : `running, cannot be stopped: ${refusal}`;
};

const memberColumns = [
  { title: 'MEMBER', cell: ({ name, id }: Survivor) => name || id },
  { title: 'STATE', cell: stateOf },
  { title: 'TERM', cell: ({ report }: Survivor) => report?.lastTerm ?? '-', align: 'right' as const },
  { title: 'INDEX', cell: ({ report }: Survivor) => report?.lastIndex ?? '-', align: 'right' as const },
  { title: 'LAST WRITE', cell: ({ report }: Survivor) => (report === null ? '-' : formatTime(report.lastWriteAtMs)) },
];
