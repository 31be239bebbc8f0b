import { describe, expect, it } from 'vitest';
import {
  createPageNameGenerator,
  digestToQueueId,
  getEnqueueTimeMs,
  getJobRank,
  getJobSlot,
  getPageName,
  idInPage,
  newestFirst,
  parseJobId,
} from './job-id';
import { chooseByWeight } from './rendezvous';
import { countSlots, listSlots, toSlotRanges } from './slots';

const queueId = digestToQueueId('ab'.repeat(32));

describe('job IDs', () => {
  it('encode the queue, the enqueue time, the page and the slot', () => {
    const page = createPageNameGenerator(() => 0.5)({ queueId, priority: 5, nowMs: 1_000 });
    const id = idInPage(page, 249);
    expect([parseJobId(id)?.queueId, getEnqueueTimeMs(id), getPageName(id), getJobSlot(id)]).toEqual([
      queueId,
      1_000,
      page,
      249,
    ]);
  });

  it('sort by priority, then by time, then in enqueue order', () => {
    const nextPageName = createPageNameGenerator(() => 0.5);
    const createPage = (priority: number, nowMs: number) => nextPageName({ queueId, priority, nowMs });
    const late = createPage(5, 2_000);
    const first = createPage(5, 1_000);
    const second = createPage(5, 1_000);
    const urgent = createPage(0, 3_000);
    const ranks = [
      idInPage(urgent, 0),
      idInPage(first, 9),
      idInPage(first, 36),
      idInPage(second, 0),
      idInPage(late, 0),
    ].map(getJobRank);
    expect(ranks.toSorted()).toEqual(ranks);
    expect(ranks.map(newestFirst).sort()).toEqual(ranks.map(newestFirst).reverse());
  });

  it('are unique even if the clock does not advance', () => {
    const nextPageName = createPageNameGenerator(Math.random);
    expect(new Set(Array.from({ length: 3_000 }, () => nextPageName({ queueId, priority: 5, nowMs: 1 }))).size).toBe(
      3_000,
    );
  });

  it('are distinguished from other strings', () => {
    for (const text of ['', 'job', 'abc12340w5000000001aaaabbbb', 'abc12340v5000000001aaaabb'])
      expect(parseJobId(text)).toBeNull();
  });
});

describe('page slots', () => {
  it('are stored as ranges of consecutive slots', () => {
    const ranges = toSlotRanges([0, 1, 2, 7, 9, 10]);
    expect([ranges.length, countSlots(ranges), listSlots(ranges)]).toEqual([3, 6, [0, 1, 2, 7, 9, 10]]);
  });
});

describe('chooseByWeight', () => {
  it('chooses the same candidate regardless of their order', () => {
    expect(chooseByWeight('it', ['a', 'b', 'c'])).toBe(chooseByWeight('it', ['c', 'a', 'b']));
  });
});
