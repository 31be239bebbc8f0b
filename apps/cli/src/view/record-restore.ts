/** What putting records of a snapshot back would do, and what was done, as people read it. Pure. */
import type {
  ApplyRecordRestoreOutput,
  PlannedRecord,
  RecordRestore,
  RecordRestorePlan,
} from '@quorate/core/api/record-restore';
import { oneLine, table } from './table';
import { ago, count, until } from './words';

const SIGNS = { create: '+', change: '~', equal: '=', refused: '!' } as const satisfies Record<
  PlannedRecord['action'],
  string
>;

export const recordRestorePlanView = ({
  snapshot,
  live,
  counts,
  records,
  refusedKinds,
  onlyLive,
}: RecordRestorePlan): string => {
  const lines = records.map((record) => `${SIGNS[record.action]} ${oneLine(record.path)}${detail(record)}\n`).join('');
  const kinds = refusedKinds
    .map(({ kind, records: number, reason }) => `! ${kind}: ${count(number, 'record')} cannot be restored: ${reason}\n`)
    .join('');
  const facts = [
    `${counts.create} to create (+)`,
    `${counts.change} to update (~)`,
    `${counts.equal} unchanged`,
    `${counts.refused} rejected (!)`,
    ...(onlyLive === 0 ? [] : [`${onlyLive} not in the backup (kept)`]),
  ];
  const body = lines + kinds;
  return `${body === '' ? 'No records need to be restored.\n' : body}\n${facts.join(', ')}\n${snapshot.name} (revision ${snapshot.revision}) → live (revision ${live.revision})\n`;
};

const detail = ({ action, fields, reason }: PlannedRecord): string => {
  if (reason !== null) return `  ${oneLine(reason)}`;
  return action === 'change' ? `  ${oneLine(fields.join(', '))}` : '';
};

export const recordsRestoredView = ({ restore, counts }: ApplyRecordRestoreOutput): string => {
  const others = `${counts.equal} unchanged, ${counts.refused} rejected`;
  if (restore === null) return `No records were restored (${others}).\n`;
  return `Restored ${count(restore.written, 'record')} (${others}).\nTo undo this within 24 hours, run: quorate backup undo-records ${restore.id}\n`;
};

export const recordRestoresView = (restores: readonly RecordRestore[], nowMs: number): string => {
  if (restores.length === 0) return 'No records were restored in the last 24 hours.\n';
  return table<RecordRestore>(
    [
      { title: 'ID', cell: ({ id }) => id },
      { title: 'RECORDS', cell: ({ selection }) => selection },
      { title: 'BACKUP', cell: ({ snapshot }) => snapshot },
      { title: 'RESTORED BY', cell: ({ by }) => by },
      { title: 'TIME', cell: ({ at }) => ago(at, nowMs) },
      {
        title: 'RESTORED',
        cell: ({ written, planned }) => (written === planned ? String(written) : `${written} of ${planned}`),
        align: 'right',
      },
      { title: 'UNDONE', cell: ({ undone }) => String(undone), align: 'right' },
      { title: 'UNDO', cell: ({ undoUntil }) => (undoUntil === null ? 'no' : `expires ${until(undoUntil, nowMs)}`) },
    ],
    restores,
  );
};

export const recordsUndoneView = (restore: RecordRestore, skipped: readonly string[]): string =>
  `Reverted ${restore.undone} of ${count(restore.written, 'record')} restored from ${restore.snapshot}.\n${skipped.map((path) => `! ${oneLine(path)}  skipped (modified after the restore)\n`).join('')}`;
