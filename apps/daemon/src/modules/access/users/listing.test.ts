import { createFeed } from '@quorate/kit/feed';
import { describe, expect, it } from 'vitest';
import { createListing } from './describe';

describe('createListing', () => {
  it('rebuilds the list only when the view changes, the list expires or the clock goes backward', () => {
    const version = createFeed(0);
    const buildTimes: number[] = [];
    let nowMs = 10;
    const search = createListing<string>({ view: { version }, clock: { now: () => nowMs } }, () => {
      buildTimes.push(nowMs);
      return { rows: ['a', 'b'], getSearchTexts: (row) => [row], untilMs: nowMs + 5 };
    });
    for (nowMs of [10, 11, 14, 15, 16, 12, 13]) expect(search('b')).toEqual(['b']);
    version.set(1);
    search(undefined);
    expect(buildTimes).toEqual([10, 15, 12, 13]);
  });
});
