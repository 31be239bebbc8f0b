import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import {
  formatDiff,
  formatLastSeen,
  formatRecord,
  formatRecordComparison,
  formatRecordKinds,
  formatRecords,
} from './browse';

const NAME = 'quorate-20260606T031500Z.db';
const snapshot = { name: NAME, revision: '12' };
const live = { name: 'live', revision: '40' };
const recordHead = (path: string, overrides: Partial<RecordHead> = {}): RecordHead => ({
  path,
  kind: 'schedules',
  sizeBytes: 1_536,
  createRevision: '3',
  modRevision: '9',
  isLeased: false,
  ...overrides,
});
const record = (overrides: Partial<SnapshotRecord> = {}): SnapshotRecord => ({
  ...recordHead('schedules/nightly'),
  form: 'json',
  value: { v: 1, name: 'nightly' },
  problem: null,
  isRedacted: false,
  ...overrides,
});
const kind = (name: string, bytes: number | null, isInternal = false) => ({
  kind: name,
  family: name,
  records: 3,
  bytes,
  isInternal,
});

describe('formatting the contents of a backup', () => {
  it('shows the record kinds, with their sizes once they have been calculated', () => {
    expect(formatRecordKinds({ snapshot, kinds: [kind('events', 2_048), kind('rare', 10, true)] })).toBe(
      [
        'KIND    RECORDS   SIZE',
        'events        3  2 KiB',
        'rare          3   10 B  internal',
        '',
        `${NAME} at revision 12`,
        '',
      ].join('\n'),
    );
    expect(formatRecordKinds({ snapshot, kinds: [kind('events', null)] })).toContain(
      'Sizes are still being calculated',
    );
  });

  it('lists records and shows how to get the next page', () => {
    const view = formatRecords({
      snapshot,
      records: [recordHead('schedules/a'), recordHead('schedules/b', { isLeased: true })],
      searched: 7,
      nextCursor: "schedules/it's",
    });
    expect(view).toContain('schedules/a  1.5 KiB             9\n');
    expect(view).toContain('schedules/b  1.5 KiB             9  leased\n');
    expect(formatRecords({ snapshot, records: [], searched: 0, nextCursor: null })).toBe(
      'No matching records found.\n',
    );
  });

  it('shows a record with its redaction notice and its problem', () => {
    const view = formatRecord({ snapshot, record: record({ isRedacted: true, problem: 'invalid format' }) });
    expect(view).toContain('"name": "nightly"');
    expect(view).toContain('redacted (administrators can use --secrets)');
    expect(view).toContain('invalid format');
    expect(formatRecord({ snapshot, record: record() })).not.toContain('secrets');
  });

  it('removes control characters from record data', () => {
    const maliciousText = 'a\u001b[2Jb\u009bc\u202ed';
    const views = [
      formatRecord({ snapshot, record: record({ value: { name: maliciousText } }) }),
      formatRecordComparison({
        before: snapshot,
        after: live,
        records: { before: null, after: null },
        fields: [{ field: maliciousText, before: maliciousText }],
      }),
      formatDiff({
        before: snapshot,
        after: live,
        differences: [{ path: maliciousText, kind: 'x', change: 'added', before: null, after: null }],
        searched: 1,
        nextCursor: maliciousText,
      }),
    ];
    for (const view of views) expect(view.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
  });
});

describe('formatting a comparison', () => {
  it('marks added, removed and changed records', () => {
    const difference = (change: 'added' | 'removed' | 'changed', path: string) => ({
      path,
      kind: 'schedules',
      change,
      before: null,
      after: null,
    });
    const differences = [
      difference('added', 'schedules/a'),
      difference('removed', 'schedules/b'),
      difference('changed', 'schedules/c'),
    ];
    const view = formatDiff({ before: snapshot, after: live, differences, searched: 9, nextCursor: null });
    expect(view).toBe(
      `+ schedules/a\n- schedules/b\n~ schedules/c\n\n${NAME} (revision 12) → live (revision 40): 3 differences\n`,
    );
    expect(formatDiff({ before: snapshot, after: live, differences: [], searched: 9, nextCursor: null })).toMatch(
      /^No differences\.\n/,
    );
    expect(formatDiff({ before: snapshot, after: live, differences: [], searched: 9, nextCursor: '40.x' })).toMatch(
      /^No differences in the records searched so far\.\n/,
    );
  });

  it('shows the differences in a record field by field', () => {
    const fields = [
      { field: 'job.queue', before: 'mail', after: 'default' },
      { field: 'isPaused', after: true },
    ];
    const view = formatRecordComparison({
      before: snapshot,
      after: live,
      records: { before: record(), after: null },
      fields,
    });
    expect(view).toBe(
      `job.queue\n  - "mail"\n  + "default"\nisPaused\n  + true\n\n- ${NAME}: modified at revision 9\n+ live: does not exist\n`,
    );
  });
});

describe('formatting a search across backups', () => {
  it('shows which backup contains the record and which command to run next', () => {
    const searched = [
      { name: 'b', outcome: 'not-local' as const },
      { name: 'a', outcome: 'found' as const },
    ];
    expect(
      formatLastSeen(
        { found: { name: 'a', record: recordHead('schedules/x') }, searched, nextName: null },
        'schedules/x',
      ),
    ).toBe(
      'b  skipped (stored on another replica)\na  found\n\nTo show the record, run: quorate cluster backup browse a --record schedules/x\n',
    );
    expect(formatLastSeen({ found: null, searched: [], nextName: 'c' }, 'schedules/x')).toContain(
      'To search older backups, run: quorate cluster backup browse --find c schedules/x',
    );
    expect(formatLastSeen({ found: null, searched: [], nextName: null }, 'schedules/x')).toContain(
      'There are no older backups.',
    );
  });
});
