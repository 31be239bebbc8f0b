import { createFeed } from '@quorate/kit/feed';
import { describe, expect, it } from 'vitest';
import { createListing } from './describe';

describe('a listing', () => {
  it('goes through all rows only when a record has changed, its time is over, or the clock was set back', () => {
    const version = createFeed(0);
    const made: number[] = [];
    let nowMs = 10;
    const listed = createListing<string>({ view: { version }, clock: { now: () => nowMs } }, () => {
      made.push(nowMs);
      return { rows: ['a', 'b'], textsOf: (row) => [row], untilMs: nowMs + 5 };
    });
    for (nowMs of [10, 11, 14, 15, 16, 12, 13]) expect(listed('b')).toEqual(['b']);
    version.set(1);
    listed(undefined);
    expect(made).toEqual([10, 15, 12, 13]);
  });
});
