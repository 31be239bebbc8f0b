import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { comparedView, diffView, lastSeenView, recordKindsView, recordsView, recordView } from './browse';

const NAME = 'quorate-20260606T031500Z.db';
const snapshot = { name: NAME, revision: '12' };
const live = { name: 'live', revision: '40' };
const head = (path: string, part: Partial<RecordHead> = {}): RecordHead => ({
  path,
  kind: 'schedules',
  sizeBytes: 1_536,
  createRevision: '3',
  modRevision: '9',
  isLeased: false,
  ...part,
});
const record = (part: Partial<SnapshotRecord> = {}): SnapshotRecord => ({
  ...head('schedules/nightly'),
  form: 'json',
  value: { v: 1, name: 'nightly' },
  problem: null,
  isRedacted: false,
  ...part,
});
const kind = (name: string, bytes: number | null, isInternal = false) => ({
  kind: name,
  family: name,
  records: 3,
  bytes,
  isInternal,
});

describe('a snapshot on the terminal', () => {
  it('shows its kinds with their sizes, once these are known', () => {
    expect(recordKindsView({ snapshot, kinds: [kind('events', 2_048), kind('once', 10, true)] })).toBe(
      [
        'KIND    RECORDS     SIZE',
        'events        3  2.0 KiB',
        'once          3     10 B  internal',
        '',
        `${NAME} at revision 12`,
        '',
      ].join('\n'),
    );
    expect(recordKindsView({ snapshot, kinds: [kind('events', null)] })).toContain('Sizes are still being calculated');
  });

  it('lists records, and says how to go on', () => {
    const view = recordsView({
      snapshot,
      records: [head('schedules/a'), head('schedules/b', { isLeased: true })],
      searched: 7,
      nextCursor: "schedules/it's",
    });
    expect(view).toContain('schedules/a  1.5 KiB             9\n');
    expect(view).toContain('schedules/b  1.5 KiB             9  leased\n');
    expect(view).toContain("7 records searched. To continue, use --cursor 'schedules/it'\\''s' or --all");
    expect(recordsView({ snapshot, records: [], searched: 0, nextCursor: null })).toBe('No matching records found.\n');
  });

  it('shows a record, what is left out of it, and what is wrong with it', () => {
    const view = recordView({ snapshot, record: record({ isRedacted: true, problem: 'invalid format' }) });
    expect(view).toContain('"name": "nightly"');
    expect(view).toContain('redacted (administrators can use --secrets)');
    expect(view).toContain('invalid format');
    expect(recordView({ snapshot, record: record() })).not.toContain('secrets');
  });

  it('lets no control character of a record through', () => {
    const nasty = 'a\u001b[2Jb\u009bc\u202ed';
    const views = [
      recordView({ snapshot, record: record({ value: { name: nasty } }) }),
      comparedView({
        before: snapshot,
        after: live,
        records: { before: null, after: null },
        fields: [{ field: nasty, before: nasty }],
      }),
      diffView({
        before: snapshot,
        after: live,
        differences: [{ path: nasty, kind: 'x', change: 'added', before: null, after: null }],
        searched: 1,
        nextCursor: nasty,
      }),
    ];
    for (const view of views) expect(view.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
  });
});

describe('a comparison on the terminal', () => {
  it('marks what was added, removed and changed', () => {
    const of = (change: 'added' | 'removed' | 'changed', path: string) => ({
      path,
      kind: 'schedules',
      change,
      before: null,
      after: null,
    });
    const differences = [of('added', 'schedules/a'), of('removed', 'schedules/b'), of('changed', 'schedules/c')];
    const view = diffView({ before: snapshot, after: live, differences, searched: 9, nextCursor: null });
    expect(view).toBe(
      `+ schedules/a\n- schedules/b\n~ schedules/c\n\n${NAME} (revision 12) → live (revision 40): 3 differences\n`,
    );
    expect(diffView({ before: snapshot, after: live, differences: [], searched: 9, nextCursor: null })).toMatch(
      /^No differences\.\n/,
    );
    expect(diffView({ before: snapshot, after: live, differences: [], searched: 9, nextCursor: '40.x' })).toMatch(
      /^No differences in the records searched so far\.\n/,
    );
  });

  it('shows a record field by field', () => {
    const fields = [
      { field: 'job.queue', before: 'mail', after: 'default' },
      { field: 'isPaused', after: true },
    ];
    const view = comparedView({ before: snapshot, after: live, records: { before: record(), after: null }, fields });
    expect(view).toBe(
      `job.queue\n  - "mail"\n  + "default"\nisPaused\n  + true\n\n- ${NAME}: modified at revision 9\n+ live: does not exist\n`,
    );
  });
});

describe('a search over snapshots on the terminal', () => {
  it('says which have the record, and how to go on', () => {
    const searched = [
      { name: 'b', outcome: 'elsewhere' as const },
      { name: 'a', outcome: 'there' as const },
    ];
    expect(
      lastSeenView({ found: { name: 'a', record: head('schedules/x') }, searched, nextName: null }, 'schedules/x'),
    ).toBe(
      'b  skipped (stored on another replica)\na  found\n\nTo show the record, run: quorate backup browse a --record schedules/x\n',
    );
    expect(lastSeenView({ found: null, searched: [], nextName: 'c' }, 'schedules/x')).toContain(
      'To search older backups, run: quorate backup find c schedules/x',
    );
    expect(lastSeenView({ found: null, searched: [], nextName: null }, 'schedules/x')).toContain(
      'There are no older backups.',
    );
  });
});
