/** What lies in a snapshot, and what is different, as people read it. Pure. */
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
import { oneLine, pairs, table } from './table';
import { bytes, count } from './words';

export const recordKindsView = ({ snapshot, kinds }: ListRecordKindsOutput): string => {
  const list = table<RecordKind>(
    [
      { title: 'KIND', cell: ({ kind }) => kind },
      { title: 'RECORDS', cell: ({ records }) => String(records), align: 'right' },
      { title: 'SIZE', cell: (kind) => (kind.bytes === null ? '…' : bytes(kind.bytes)), align: 'right' },
      { title: '', cell: ({ isInternal }) => (isInternal ? 'internal' : '') },
    ],
    kinds,
  );
  const note = kinds.some((kind) => kind.bytes === null)
    ? 'Sizes are still being calculated. Run the command again to see them.\n'
    : '';
  return `${list}${note}\n${snapshot.name} at revision ${snapshot.revision}\n`;
};

export const recordsView = ({ records, searched, nextCursor }: ListRecordsOutput): string => {
  const list =
    records.length === 0
      ? 'No matching records found.\n'
      : table<RecordHead>(
          [
            { title: 'RECORD', cell: ({ path }) => path },
            { title: 'SIZE', cell: ({ sizeBytes }) => bytes(sizeBytes), align: 'right' },
            { title: 'MOD REVISION', cell: ({ modRevision }) => modRevision, align: 'right' },
            { title: '', cell: ({ isLeased }) => (isLeased ? 'leased' : '') },
          ],
          records,
        );
  return list + more(searched, nextCursor);
};

export const recordView = ({ snapshot, record }: ShowRecordOutput): string => {
  const facts = pairs([
    ['record', record.path],
    ['kind', record.kind],
    ['size', bytes(record.sizeBytes)],
    ['created at', `revision ${record.createRevision}`],
    ['modified at', `revision ${record.modRevision}`],
    ['lease', record.isLeased ? 'yes (deleted when the lease expires)' : null],
    ['backup', `${snapshot.name} at revision ${snapshot.revision}`],
    ['secrets', record.isRedacted ? 'redacted (administrators can use --secrets)' : null],
    ['problem', record.problem],
  ]);
  return `${facts}\n${value(record.value, 2)}\n`;
};

const SIGNS = { added: '+', removed: '-', changed: '~' } as const satisfies Record<RecordDifference['change'], string>;

export const diffView = ({ before, after, differences, searched, nextCursor }: DiffSnapshotOutput): string => {
  const lines = differences.map(({ change, path }) => `${SIGNS[change]} ${oneLine(path)}\n`).join('');
  const none = nextCursor === null ? 'No differences.\n' : 'No differences in the records searched so far.\n';
  const sides = `\n${before.name} (revision ${before.revision}) → ${after.name} (revision ${after.revision}): ${count(differences.length, 'difference')}\n`;
  return (lines === '' ? none : lines) + sides + more(searched, nextCursor);
};

/** Each field that differs: as it was, as it is. */
export const comparedView = ({ before, after, records, fields }: CompareRecordOutput): string => {
  const lines = fields.map(({ field, ...sides }) => {
    const was = sides.before === undefined ? '' : `  - ${oneLine(value(sides.before, 0))}\n`;
    const is = sides.after === undefined ? '' : `  + ${oneLine(value(sides.after, 0))}\n`;
    return `${oneLine(field === '' ? 'record' : field)}\n${was}${is}`;
  });
  const at = (record: RecordHead | null): string =>
    record === null ? 'does not exist' : `modified at revision ${record.modRevision}`;
  return `${lines.length === 0 ? 'No differences.\n' : lines.join('')}\n- ${before.name}: ${at(records.before)}\n+ ${after.name}: ${at(records.after)}\n`;
};

const OUTCOMES = {
  there: 'found',
  'not-there': 'not found',
  elsewhere: 'skipped (stored on another replica)',
  broken: 'skipped (cannot be opened)',
} as const satisfies Record<LastSeenOutput['searched'][number]['outcome'], string>;

export const lastSeenView = ({ found, searched, nextName }: LastSeenOutput, path: string): string => {
  const lines = searched.map(({ name, outcome }) => `${name}  ${OUTCOMES[outcome]}\n`).join('');
  if (found !== null)
    return `${lines}\nTo show the record, run: quorate backup browse ${found.name} --record ${oneLine(path)}\n`;
  return (
    lines +
    (nextName === null
      ? '\nThere are no older backups.\n'
      : `\nTo search older backups, run: quorate backup find ${nextName} ${oneLine(path)}\n`)
  );
};

const more = (searched: number, nextCursor: string | null): string =>
  nextCursor === null
    ? ''
    : `\n${count(searched, 'record')} searched. To continue, use --cursor ${shellWord(nextCursor)} or --all.\n`;

/** As it is typed at a shell. */
export const shellWord = (text: string): string =>
  /^[\w./:-]+$/.test(text) ? text : `'${oneLine(text).replaceAll("'", "'\\''")}'`;

/** Values come from a snapshot: nothing of theirs reaches the terminal as a control character. JSON escapes all but those that have no mark. */
const value = (json: unknown, indent: number): string =>
  JSON.stringify(json, null, indent).replaceAll(/[\u007f-\u009f\p{Cf}]/gu, ' ');
