import { createPageNames } from '@quorate/core/jobs/job-id';
import type { KeyValue, RangeOptions, WatchEvent } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { encodeJson } from '../store/records';
import { createOpenOffers, type Offer } from './offers';
import { HEAD_START_MS, type PickWish, pickJobs } from './pick-jobs';

const NEVER = new AbortController().signal;
const queueId = 'abc1234';
const pagesOf = (priorities: readonly number[]): string[] => {
  const nameOf = createPageNames(() => 0.5);
  return priorities.map((priority) => nameOf({ queueId, priority, nowMs: 1_000 }));
};

describe('what is known of open entries', () => {
  it('is what is stored once all was heard, however reads and events have overtaken each other', async () => {
    const pages = pagesOf([5, 5, 5, 1]);
    const step = fc.record({
      what: fc.constantFrom('put', 'delete', 'hear', 'read', 'answer'),
      page: fc.constantFrom(...pages),
    });
    const property = fc.asyncProperty(fc.array(step, { maxLength: 30 }), async (steps) => {
      const stored = new Map<string, KeyValue>();
      const unheard: WatchEvent[] = [];
      const answers: (() => void)[] = [];
      let revision = 1n;
      const range = (_: RangeOptions) => {
        const kvs = [...stored.values()].sort((one, other) => (one.key < other.key ? -1 : 1));
        const result = { kvs, more: false, count: 0n, revision, raftTerm: 0n };
        return new Promise<typeof result>((resolve) => answers.push(() => resolve(result)));
      };
      const offers = createOpenOffers({
        etcd: { range },
        clock: systemClock,
        signal: NEVER,
        changed: () => undefined,
        failed: () => undefined,
      });
      offers.heard(null);
      const act = async ({ what, page }: (typeof steps)[number]): Promise<void> => {
        if (what === 'hear') return offers.heard(unheard.splice(0, 1));
        if (what === 'read') return offers.more(queueId);
        if (what === 'answer') return new Promise((resolve) => setImmediate(resolve, answers.shift()?.()));
        revision += 1n;
        const kv = {
          key: keys.jobs.open(page),
          value: encodeJson({ v: 1, kind: 'k', slots: [[0, 9]] }),
          createRevision: 1n,
          modRevision: revision,
          lease: 0n,
        };
        if (what === 'put') stored.set(kv.key, kv);
        else stored.delete(kv.key);
        unheard.push({ kind: what, kv });
      };
      for (const one of [...steps, { what: 'read' as const, page: '' }, { what: 'answer' as const, page: '' }])
        await act(one);
      offers.heard(unheard);
      const known = offers.of(queueId).offers.map(({ entry }) => [entry.key, entry.modRevision]);
      expect(known).toEqual([...stored.values()].map(({ key, modRevision }) => [key, modRevision]).sort());
    });
    await fc.assert(property);
  });
});

describe('the jobs that are picked', () => {
  const pick = (entries: readonly (readonly [priority: number, kind: string])[], wish: Partial<PickWish>) => {
    const pages = pagesOf(entries.map(([priority]) => priority));
    const offers = pages.map((id, at): Offer => {
      const entry = {
        key: keys.jobs.open(id),
        modRevision: 1n,
        id,
        kind: entries[at]?.[1] ?? '',
        attempt: 1,
        timeoutMs: undefined,
      };
      return { entry: { ...entry, home: 'page', slots: [[0, 10]] }, sinceMs: 0, isBusy: false };
    });
    const classes = [{ queueId, queue: 'mail', room: 100, isShared: true }];
    const source = { of: () => ({ offers, isWhole: true }), more: () => undefined };
    const { picked, isLater } = pickJobs([source], {
      classes,
      max: 15,
      roomOfKind: () => 100,
      turn: { at: 0, of: 1 },
      nowMs: 0,
      ...wish,
    });
    return [picked.map(({ entry, count }) => `${count} of ${pages.indexOf(entry.id)}`).join(), isLater];
  };
  const A = [5, 'a'] as const;

  it('are the first ones, as many as there is room for', () => {
    expect(pick([A, A, A], {})).toEqual(['10 of 0,5 of 1', false]);
  });

  it('are looked for behind a kind without room', () => {
    expect(pick([A, A, [5, 'b']], { roomOfKind: (kind) => (kind === 'a' ? 0 : 4) })).toEqual(['4 of 2', false]);
  });

  it('are those of this worker first, and those of another when its head start is over', () => {
    const turn = { at: 1, of: 2 };
    expect(pick([A], { turn })).toEqual(['', true]);
    expect(pick([A], { turn, nowMs: HEAD_START_MS })).toEqual(['10 of 0', false]);
    expect(pick([A, A], { turn, nowMs: HEAD_START_MS })).toEqual(['10 of 1', false]);
    expect(pick([[1, 'a'], A], { turn, nowMs: HEAD_START_MS })).toEqual(['10 of 0', false]);
  });
});
