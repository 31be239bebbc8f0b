import type { LastSeenOutput, RecordHead } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { describeSearch, idleSearch, withFailure, withResponse, withStart, withStop } from './record-search';

const A = 'quorate-20260606T031500Z.db';
const B = 'quorate-20260605T031500Z.db';
const C = 'quorate-20260604T031500Z.db';
const record: RecordHead = {
  path: 'schedules/a',
  kind: 'schedules',
  sizeBytes: 3,
  createRevision: '1',
  modRevision: '2',
  isLeased: false,
};
const response = (name: string, overrides: Partial<LastSeenOutput> = {}): LastSeenOutput => ({
  found: null,
  searched: [{ name, outcome: 'not-found' }],
  nextName: null,
  ...overrides,
});

describe('search for the latest backup that contains a record', () => {
  it('continues with older backups until it finds the record', () => {
    const started = withStart(idleSearch, A);
    expect(describeSearch(started)).toBe(`Searching ${A}…`);
    const second = withResponse(started, response(A, { nextName: B }));
    expect(second).toMatchObject({ phase: 'searching', nextName: B });
    const found = withResponse(
      second,
      response(B, { searched: [{ name: B, outcome: 'found' }], found: { name: B, record }, nextName: C }),
    );
    expect(found).toMatchObject({ phase: 'found', searched: [{ name: A }, { name: B }] });
    expect(describeSearch(found)).toBe(`The latest backup that contains this record is ${B}.`);
  });

  it('reports how many backups were searched and how many were skipped', () => {
    const searched: LastSeenOutput['searched'] = [
      { name: A, outcome: 'not-local' },
      { name: B, outcome: 'corrupt' },
      { name: C, outcome: 'not-found' },
    ];
    const exhausted = withResponse(withStart(idleSearch, A), { found: null, searched, nextName: null });
    expect(exhausted.phase).toBe('exhausted');
    expect(describeSearch(exhausted)).toBe(
      'The record was not found in 1 searched backup. 2 backups could not be searched on this host.',
    );
  });

  it('can be stopped and resumed, and ignores responses while stopped', () => {
    const stopped = withStop(withResponse(withStart(idleSearch, A), response(A, { nextName: B })));
    expect(describeSearch(stopped)).toBe('Search stopped after 1 backup.');
    expect(withResponse(stopped, response(B))).toBe(stopped);
    expect(withStart(stopped, stopped.nextName ?? '')).toMatchObject({
      phase: 'searching',
      searched: [{ name: A }],
      nextName: B,
    });
    expect(withStop(idleSearch)).toBe(idleSearch);
  });

  it('keeps the error and the backup at which the search failed', () => {
    const failure = { code: 'NO_QUORUM', message: 'No.', hint: '', requestId: '' } as const;
    const failed = withFailure(withStart(idleSearch, A), failure);
    expect(failed).toMatchObject({ phase: 'failed', failure, nextName: A });
    expect(withStart(failed, A).failure).toBeNull();
  });
});
