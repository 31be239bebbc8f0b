import type { RestoreCheck, RestorePlan, RestoreStatus, RestoreStatusOutput } from '@quorate/core/api/restore';
import { describeCounts } from '@quorate/core/restore/counts';
import { formatTime } from '@quorate/core/text/format';
import { restorePhaseText } from '@quorate/kit/terminal/phase-text';
import { oneLine, pairs, table } from './table';
import { bytes } from './words';

const MARKS = { passed: 'ok', warning: 'note', failed: 'FAILED' } as const;

/** The checks, what changes, and what that means. */
export const restorePlanView = (plan: RestorePlan): string => {
  const changes = plan.changes.filter(
    ({ inSnapshot, now, lost, returning }) => inSnapshot !== now || lost !== 0 || returning !== 0,
  );
  const parts = [
    pairs([
      ['backup', plan.name],
      ['created', formatTime(plan.takenAt)],
      ['size', bytes(plan.sizeBytes)],
      ['revision', plan.revision],
      ['replicas', plan.replicas.join(', ')],
    ]),
    table(checkColumns, plan.checks),
    plan.checks.map(toFix).join(''),
    changes.length === 0 ? 'The record counts would not change.\n' : table(changeColumns, changes),
    plan.consequences.map((line) => `- ${oneLine(line)}\n`).join(''),
    plan.isAllowed ? '' : 'The restore cannot start. Apply the fix shown for each failed check.\n',
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** How far it is, here and elsewhere. */
export const restoreStatusView = (restore: RestoreStatus | null): string => {
  if (restore === null) return 'This cluster has never been restored.\n';
  const parts = [
    pairs([
      [restore.kind, restore.id],
      ['backup', restore.name],
      ['started by', `${restore.by} on ${restore.coordinator} at ${formatTime(restore.startedAt)}`],
      ['generation', `${restore.fromGeneration} to ${restore.toGeneration}`],
      ['phase', restorePhaseText(restore.phase)],
      ['reason', restore.reason],
      ['records', restore.counts === null ? null : describeCounts(restore.counts)],
      ['can be undone', restore.canUndo ? `yes: quorate restore undo ${restore.id}` : 'no'],
    ]),
    table(replicaColumns, restore.replicas),
  ];
  return parts.join('\n');
};

/** One that was asked for later and came to nothing. */
export const refusedView = (refused: RestoreStatusOutput['refused']): string =>
  refused === null
    ? ''
    : `\n${oneLine(`A later restore, requested by ${refused.by} at ${formatTime(refused.at)}, was rejected: ${refused.reason}`)}\n`;

/** What to do about what failed, under the table: it is a sentence. */
const toFix = ({ outcome, replica, check, fix }: RestoreCheck): string =>
  outcome === 'failed' && fix !== null ? `To fix ${oneLine(replica ?? check)}: ${oneLine(fix)}\n` : '';

const checkColumns = [
  { title: 'CHECK', cell: ({ check }: RestoreCheck) => check },
  { title: 'REPLICA', cell: ({ replica }: RestoreCheck) => replica ?? '' },
  { title: 'OUTCOME', cell: ({ outcome }: RestoreCheck) => MARKS[outcome] },
  { title: 'DETAIL', cell: ({ detail }: RestoreCheck) => detail },
];

type Change = RestorePlan['changes'][number];
const figure = (value: number | null): string => (value === null ? '?' : String(value));
const changeColumns = [
  { title: 'KIND', cell: ({ kind }: Change) => kind },
  { title: 'NOW', cell: ({ now }: Change) => String(now), align: 'right' as const },
  { title: 'IN BACKUP', cell: ({ inSnapshot }: Change) => String(inSnapshot), align: 'right' as const },
  { title: 'REMOVED', cell: ({ lost }: Change) => figure(lost), align: 'right' as const },
  { title: 'RESTORED', cell: ({ returning }: Change) => figure(returning), align: 'right' as const },
];

type Replica = RestoreStatus['replicas'][number];
const replicaColumns = [
  { title: 'REPLICA', cell: ({ name }: Replica) => name },
  {
    title: 'PHASE',
    cell: ({ phase, isReachable }: Replica) =>
      isReachable ? (phase === null ? 'not started' : restorePhaseText(phase)) : 'unreachable',
  },
];
