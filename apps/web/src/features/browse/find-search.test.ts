import type { LastSeenOutput, RecordHead } from '@quorate/core/api/browse';
import { describe, expect, it } from 'vitest';
import { findWords, noSearch, withAnswer, withFailure, withStart, withStop } from './find-search';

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
const answer = (name: string, part: Partial<LastSeenOutput> = {}): LastSeenOutput => ({
  found: null,
  searched: [{ name, outcome: 'not-there' }],
  nextName: null,
  ...part,
});

describe('the search for the newest snapshot with a record', () => {
  it('goes on to older ones until one has it', () => {
    const begun = withStart(noSearch, A);
    expect(findWords(begun)).toBe(`Searching ${A}…`);
    const second = withAnswer(begun, answer(A, { nextName: B }));
    expect(second).toMatchObject({ phase: 'searching', nextName: B });
    const found = withAnswer(
      second,
      answer(B, { searched: [{ name: B, outcome: 'there' }], found: { name: B, record }, nextName: C }),
    );
    expect(found).toMatchObject({ phase: 'found', searched: [{ name: A }, { name: B }] });
    expect(findWords(found)).toBe(`The latest backup that contains this record is ${B}.`);
  });

  it('says how many were looked into, and how many could not be', () => {
    const searched: LastSeenOutput['searched'] = [
      { name: A, outcome: 'elsewhere' },
      { name: B, outcome: 'broken' },
      { name: C, outcome: 'not-there' },
    ];
    const over = withAnswer(withStart(noSearch, A), { found: null, searched, nextName: null });
    expect(over.phase).toBe('over');
    expect(findWords(over)).toBe(
      'The record was not found in 1 searched backup. 2 backups could not be searched on this replica.',
    );
  });

  it('stops where the reader stops it, and goes on from there', () => {
    const stopped = withStop(withAnswer(withStart(noSearch, A), answer(A, { nextName: B })));
    expect(findWords(stopped)).toBe('Search stopped after 1 backup.');
    expect(withAnswer(stopped, answer(B))).toBe(stopped);
    expect(withStart(stopped, stopped.nextName ?? '')).toMatchObject({
      phase: 'searching',
      searched: [{ name: A }],
      nextName: B,
    });
    expect(withStop(noSearch)).toBe(noSearch);
  });

  it('keeps why it failed, and where', () => {
    const failure = { code: 'NO_QUORUM', message: 'No.', hint: '', requestId: '' } as const;
    const failed = withFailure(withStart(noSearch, A), failure);
    expect(failed).toMatchObject({ phase: 'failed', failure, nextName: A });
    expect(withStart(failed, A).failure).toBeNull();
  });
});
