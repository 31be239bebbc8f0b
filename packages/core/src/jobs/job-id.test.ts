import { describe, expect, it } from 'vitest';
import {
  createPageNames,
  enqueuedAtOf,
  idInPage,
  newestFirst,
  pageOf,
  parseJobId,
  queueIdOf,
  rankOf,
  slotOf,
} from './job-id';
import { chooseByWeight } from './rendezvous';
import { countSlots, listSlots, runsOf } from './slots';

const queueId = queueIdOf('ab'.repeat(32));

describe('a job id', () => {
  it('tells its queue, its time, its page and its slot', () => {
    const page = createPageNames(() => 0.5)({ queueId, priority: 5, nowMs: 1_000 });
    const id = idInPage(page, 249);
    expect([parseJobId(id)?.queueId, enqueuedAtOf(id), pageOf(id), slotOf(id)]).toEqual([queueId, 1_000, page, 249]);
  });

  it('sorts by priority, then by age, then as it was taken in', () => {
    const nameOf = createPageNames(() => 0.5);
    const make = (priority: number, nowMs: number) => nameOf({ queueId, priority, nowMs });
    const late = make(5, 2_000);
    const first = make(5, 1_000);
    const second = make(5, 1_000);
    const urgent = make(0, 3_000);
    const ranks = [
      idInPage(urgent, 0),
      idInPage(first, 9),
      idInPage(first, 36),
      idInPage(second, 0),
      idInPage(late, 0),
    ].map(rankOf);
    expect(ranks.toSorted()).toEqual(ranks);
    expect(ranks.map(newestFirst).sort()).toEqual(ranks.map(newestFirst).reverse());
  });

  it('is never made twice, although the clock stands still', () => {
    const nameOf = createPageNames(Math.random);
    expect(new Set(Array.from({ length: 3_000 }, () => nameOf({ queueId, priority: 5, nowMs: 1 }))).size).toBe(3_000);
  });

  it('is told from other texts', () => {
    for (const text of ['', 'job', 'abc12340w5000000001aaaabbbb', 'abc12340v5000000001aaaabb'])
      expect(parseJobId(text)).toBeNull();
  });
});

describe('slots', () => {
  it('are kept as runs', () => {
    const runs = runsOf([0, 1, 2, 7, 9, 10]);
    expect([runs.length, countSlots(runs), listSlots(runs)]).toEqual([3, 6, [0, 1, 2, 7, 9, 10]]);
  });
});

describe('who goes first', () => {
  it('is the same whatever the order the workers are known in', () => {
    expect(chooseByWeight('it', ['a', 'b', 'c'])).toBe(chooseByWeight('it', ['c', 'a', 'b']));
  });
});
