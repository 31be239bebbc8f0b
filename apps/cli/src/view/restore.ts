// Formats the text output of `quorate cluster restore`.

import type {
  RestorePlan,
  RestorePreview,
  RestoreStatus,
  RestoreStatusOutput,
  UndoPlan,
} from '@quorate/core/api/restore';
import { getChangedKinds } from '@quorate/core/browse/restore-changes';
import { describeCounts } from '@quorate/core/cluster-restore/restore/counts';
import type { RestoreChange, RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import {
  describeChangeCounts,
  describeReviewState,
  formatChangeLines,
  listReviewWarnings,
} from '@quorate/core/cluster-restore/restore/review-text';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import { restorePhaseText } from '@quorate/kit/terminal/phase-text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatKeyValues, formatTable } from './table';

/** Formats a restore plan: its checks, its changes, the record counts, and the consequences. */
export const formatRestorePlan = (plan: RestorePlan): string => {
  const changes = getChangedKinds(plan);
  const parts = [
    formatKeyValues([
      ['backup', plan.name],
      ['created', formatTime(plan.takenAt)],
      ['size', formatBytes(plan.sizeBytes)],
      ['revision', plan.revision],
      ['replicas', plan.replicas.join(', ')],
    ]),
    formatChecks(plan.checks),
    plan.preview === null
      ? ''
      : formatPreview(plan.preview, `quorate cluster restore status --changes --backup ${plan.name}`),
    changes.length === 0 ? 'The record counts would not change.\n' : formatTable(changeColumns, changes),
    plan.consequences.map((line) => `- ${sanitizeLine(line)}\n`).join(''),
    plan.isAllowed ? '' : 'The restore cannot start. Apply the fix shown for each failed check.\n',
  ];
  return parts.filter((part) => part !== '').join('\n');
};

/** Formats the changes and the consequences of an undo. */
export const formatUndoPlan = ({ id, preview, consequences }: UndoPlan): string =>
  `${formatPreview(preview, `quorate cluster restore status --changes --undo ${id}`)}\n${formatLines(consequences.map((line) => `- ${line}`))}`;

/** Formats each change with its details. */
export const formatChanges = (changes: readonly RestoreChange[]): string => formatLines(formatChangeLines(changes));

/** Formats the totals and one page of changes. `command` lists all of them. */
export const formatPreview = (preview: RestorePreview, command: string): string =>
  formatLines([
    describeChangeCounts(preview),
    ...formatChangeLines(preview.changes),
    ...(preview.nextCursor === null ? [] : [`To list all changes, run: ${command}`]),
    ...listReviewWarnings(preview),
  ]);

/** Formats the review of the latest restore, and the commands that apply to it. */
export const formatReview = (review: RestoreReview): string =>
  formatLines([
    `Review of ${review.id}: ${describeChangeCounts(review)}`,
    ...listReviewWarnings(review),
    String(describeReviewState(review)),
    ...(review.counts.total === 0 ? [] : ['To list the changes, run: quorate cluster restore status --changes']),
    ...(review.state === 'pending' && review.counts.decisions > 0
      ? ['Records marked [DECIDE] are rolled back only with: quorate cluster restore accept --roll-back ID (or "all")']
      : []),
  ]);

/** Formats everything that `quorate cluster restore status` reports. A restore on a single host has only a review. */
export const formatRestoreReport = ({ restore, refused, review }: RestoreStatusOutput): string => {
  const parts = [
    ...(restore === null && review !== null ? [] : [formatRestoreStatus(restore)]),
    ...(review === null ? [] : [formatReview(review)]),
  ];
  return `${parts.join('\n')}${formatRejectedRestore(refused)}`;
};

const formatLines = (lines: readonly string[]): string => lines.map((line) => `${sanitizeLine(line)}\n`).join('');

/** Formats the status of a restore and each replica's phase. `restore` is null if there is none. */
export const formatRestoreStatus = (restore: RestoreStatus | null): string => {
  if (restore === null) return 'This cluster has not been restored since it was created or recovered.\n';
  const parts = [
    formatKeyValues([
      [restore.kind, restore.id],
      ['backup', restore.name],
      ['started by', `${restore.by} on ${restore.coordinator} at ${formatTime(restore.startedAt)}`],
      ['generation', `${restore.fromGeneration} to ${restore.toGeneration}`],
      ['phase', restorePhaseText(restore.phase)],
      ['reason', restore.reason],
      ['records', restore.counts === null ? null : describeCounts(restore.counts)],
      ['can be undone', restore.canUndo ? `yes: quorate cluster restore undo ${restore.id}` : 'no'],
    ]),
    formatTable(replicaColumns, restore.replicas),
  ];
  return parts.join('\n');
};

/** Formats a notice about a later restore request that was rejected. Returns an empty string if there is none. */
const formatRejectedRestore = (refused: RestoreStatusOutput['refused']): string =>
  refused === null
    ? ''
    : `\n${sanitizeLine(`A later restore, requested by ${refused.by} at ${formatTime(refused.at)}, was rejected: ${refused.reason}`)}\n`;

type Change = RestorePlan['changes'][number];
const formatOptionalCount = (value: number | null): string => (value === null ? '?' : String(value));
const changeColumns = [
  { title: 'KIND', cell: ({ kind }: Change) => kind },
  { title: 'NOW', cell: ({ now }: Change) => String(now), align: 'right' as const },
  { title: 'IN BACKUP', cell: ({ inSnapshot }: Change) => String(inSnapshot), align: 'right' as const },
  { title: 'REMOVED', cell: ({ lost }: Change) => formatOptionalCount(lost), align: 'right' as const },
  { title: 'RESTORED', cell: ({ returning }: Change) => formatOptionalCount(returning), align: 'right' as const },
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
