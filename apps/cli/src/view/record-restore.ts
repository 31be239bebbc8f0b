/** Formats the text output of `quorate cluster backup restore-records` and `quorate cluster backup restore-records --undo`. */
import type {
  ApplyRecordRestoreOutput,
  PlannedRecord,
  RecordRestore,
  RecordRestorePlan,
} from '@quorate/core/api/record-restore';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { count, formatTimeAgo, formatTimeUntil } from './format';
import { formatTable } from './table';

const SIGNS = { create: '+', change: '~', equal: '=', refused: '!' } as const satisfies Record<
  PlannedRecord['action'],
  string
>;

/** Formats the planned action for each record, followed by the totals. */
export const formatRecordRestorePlan = ({
  snapshot,
  live,
  counts,
  records,
  rejectedKinds,
  onlyLive,
}: RecordRestorePlan): string => {
  const lines = records
    .map(
      (record) =>
        `${SIGNS[record.action]} ${sanitizeLine(record.path)}${formatDetail(record)}\n${formatWarning(record)}`,
    )
    .join('');
  const kinds = rejectedKinds
    .map(
      ({ kind, records: recordCount, reason }) =>
        `! ${kind}: ${count(recordCount, 'record')} cannot be restored: ${reason}\n`,
    )
    .join('');
  const totals = [
    `${counts.create} to create (+)`,
    `${counts.change} to update (~)`,
    `${counts.equal} unchanged`,
    `${counts.refused} rejected (!)`,
    ...(onlyLive === 0 ? [] : [`${onlyLive} not in the backup (kept)`]),
  ];
  const body = lines + kinds;
  return `${body === '' ? 'No records need to be restored.\n' : body}\n${totals.join(', ')}\n${snapshot.name} (revision ${snapshot.revision}) → live (revision ${live.revision})\n`;
};

const formatWarning = ({ warning }: PlannedRecord): string =>
  warning === undefined ? '' : `    ${sanitizeLine(warning)}\n`;

const formatDetail = ({ action, fields, reason }: PlannedRecord): string => {
  if (reason !== null) return `  ${sanitizeLine(reason)}`;
  return action === 'change' ? `  ${sanitizeLine(fields.join(', '))}` : '';
};

/** Formats the result of a record restore and the command that undoes it. */
export const formatRecordsRestored = ({ restore, counts }: ApplyRecordRestoreOutput): string => {
  const others = `${counts.equal} unchanged, ${counts.refused} rejected`;
  if (restore === null) return `No records were restored (${others}).\n`;
  return `Restored ${count(restore.written, 'record')} (${others}).\nTo undo this within 24 hours, run: quorate cluster backup restore-records --undo ${restore.id}\n`;
};

/** Formats a table of the record restores of the last 24 hours. */
export const formatRecordRestores = (restores: readonly RecordRestore[], nowMs: number): string => {
  if (restores.length === 0) return 'No records were restored in the last 24 hours.\n';
  return formatTable<RecordRestore>(
    [
      { title: 'ID', cell: ({ id }) => id },
      { title: 'RECORDS', cell: ({ selection }) => selection },
      { title: 'BACKUP', cell: ({ snapshot }) => snapshot },
      { title: 'RESTORED BY', cell: ({ by }) => by },
      { title: 'TIME', cell: ({ at }) => formatTimeAgo(at, nowMs) },
      {
        title: 'RESTORED',
        cell: ({ written, planned }) => (written === planned ? String(written) : `${written} of ${planned}`),
        align: 'right',
      },
      { title: 'UNDONE', cell: ({ undone }) => String(undone), align: 'right' },
      {
        title: 'UNDO',
        cell: ({ undoUntil }) => (undoUntil === null ? 'no' : `expires ${formatTimeUntil(undoUntil, nowMs)}`),
      },
    ],
    restores,
  );
};

/** Formats the result of an undo. `skipped` lists the records that were modified after the restore. */
export const formatRecordsUndone = (restore: RecordRestore, skipped: readonly string[]): string =>
  `Reverted ${restore.undone} of ${count(restore.written, 'record')} restored from ${restore.snapshot}.\n${skipped.map((path) => `! ${sanitizeLine(path)}  skipped (modified after the restore)\n`).join('')}`;
