/**
 * Formats the records in a cluster backup, and their differences from other data, for `quorate cluster backup browse`, `diff`
 * and `find`.
 */

import type {
  CompareRecordOutput,
  DiffSnapshotOutput,
  LastSeenOutput,
  ListRecordKindsOutput,
  ListRecordsOutput,
  RecordDifference,
  RecordHead,
  RecordKind,
  ShowRecordOutput,
} from '@quorate/core/api/browse';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { count } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats a table with the number and size of the records of each kind. */
export const formatRecordKinds = ({ snapshot, kinds }: ListRecordKindsOutput): string => {
  const list = formatTable<RecordKind>(
    [
      { title: 'KIND', cell: ({ kind }) => kind },
      { title: 'RECORDS', cell: ({ records }) => String(records), align: 'right' },
      { title: 'SIZE', cell: (kind) => (kind.bytes === null ? '…' : formatBytes(kind.bytes)), align: 'right' },
      { title: '', cell: ({ isInternal }) => (isInternal ? 'internal' : '') },
    ],
    kinds,
  );
  const note = kinds.some((kind) => kind.bytes === null)
    ? 'Sizes are still being calculated. Run the command again to see them.\n'
    : '';
  return `${list}${note}\n${snapshot.name} at revision ${snapshot.revision}\n`;
};

/** Formats a page of records. */
export const formatRecords = ({ records }: ListRecordsOutput): string =>
  records.length === 0
    ? 'No matching records found.\n'
    : formatTable<RecordHead>(
        [
          { title: 'RECORD', cell: ({ path }) => path },
          { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
          { title: 'MOD REVISION', cell: ({ modRevision }) => modRevision, align: 'right' },
          { title: '', cell: ({ isLeased }) => (isLeased ? 'leased' : '') },
        ],
        records,
      );

export const formatRecord = ({ snapshot, record }: ShowRecordOutput): string => {
  const details = formatKeyValues([
    ['record', record.path],
    ['kind', record.kind],
    ['size', formatBytes(record.sizeBytes)],
    ['created at', `revision ${record.createRevision}`],
    ['modified at', `revision ${record.modRevision}`],
    ['lease', record.isLeased ? 'yes (deleted when the lease expires)' : null],
    ['backup', `${snapshot.name} at revision ${snapshot.revision}`],
    ['secrets', record.isRedacted ? 'redacted (administrators can use --secrets)' : null],
    ['problem', record.problem],
  ]);
  return `${details}\n${formatJson(record.value, 2)}\n`;
};

const SIGNS = { added: '+', removed: '-', changed: '~' } as const satisfies Record<RecordDifference['change'], string>;

/** Formats a page of differences, marking each record as added (+), removed (-) or changed (~). */
export const formatDiff = ({ before, after, differences, nextCursor }: DiffSnapshotOutput): string => {
  const lines = differences.map(({ change, path }) => `${SIGNS[change]} ${sanitizeLine(path)}\n`).join('');
  const emptyMessage = nextCursor === null ? 'No differences.\n' : 'No differences in the records searched so far.\n';
  const summary = `\n${before.name} (revision ${before.revision}) → ${after.name} (revision ${after.revision}): ${count(differences.length, 'difference')}\n`;
  return (lines === '' ? emptyMessage : lines) + summary;
};

/** Formats the old and the new value of each field that differs in one record. */
export const formatRecordComparison = ({ before, after, records, fields }: CompareRecordOutput): string => {
  const lines = fields.map(({ field, ...sides }) => {
    const oldLine = sides.before === undefined ? '' : `  - ${sanitizeLine(formatJson(sides.before, 0))}\n`;
    const newLine = sides.after === undefined ? '' : `  + ${sanitizeLine(formatJson(sides.after, 0))}\n`;
    return `${sanitizeLine(field === '' ? 'record' : field)}\n${oldLine}${newLine}`;
  });
  const describeRevision = (record: RecordHead | null): string =>
    record === null ? 'does not exist' : `modified at revision ${record.modRevision}`;
  return `${lines.length === 0 ? 'No differences.\n' : lines.join('')}\n- ${before.name}: ${describeRevision(records.before)}\n+ ${after.name}: ${describeRevision(records.after)}\n`;
};

const OUTCOME_LABELS = {
  found: 'found',
  'not-found': 'not found',
  'not-local': 'skipped (stored on another replica)',
  corrupt: 'skipped (cannot be opened)',
} as const satisfies Record<LastSeenOutput['searched'][number]['outcome'], string>;

/** Formats the outcome for each backup that was searched for a record, and the command to run next. */
export const formatLastSeen = ({ found, searched, nextName }: LastSeenOutput, path: string): string => {
  const lines = searched.map(({ name, outcome }) => `${name}  ${OUTCOME_LABELS[outcome]}\n`).join('');
  if (found !== null)
    return `${lines}\nTo show the record, run: quorate cluster backup browse ${found.name} --record ${sanitizeLine(path)}\n`;
  return (
    lines +
    (nextName === null
      ? '\nThere are no older backups.\n'
      : `\nTo search older backups, run: quorate cluster backup browse --find ${nextName} ${sanitizeLine(path)}\n`)
  );
};

/** Quotes text, if necessary, so that it can be pasted into a shell as one argument. */
export const shellQuote = (text: string): string =>
  /^[\w./:-]+$/.test(text) ? text : `'${sanitizeLine(text).replaceAll("'", "'\\''")}'`;

/**
 * Formats a value from a backup as JSON that is safe to print. `JSON.stringify` escapes the C0 control characters, and
 * this function replaces DEL, the C1 controls and the invisible format characters.
 */
const formatJson = (json: unknown, indent: number): string =>
  JSON.stringify(json, null, indent).replaceAll(/[\u007f-\u009f\p{Cf}]/gu, ' ');
