import { createPageNameGenerator } from '@quorate/core/jobs/job-id';
import type { KeyValue, RangeOptions, WatchEvent } from '@quorate/etcd/api';
import { systemClock } from '@quorate/kit/clock';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { encodeJson } from '../store/records';
import { createOpenOffers, type Offer } from './offers';
import { HEAD_START_MS, type PickOptions, pickJobs } from './pick-jobs';

const NEVER = new AbortController().signal;
const queueId = 'abc1234';
const makePageNames = (priorities: readonly number[]): string[] => {
  const nextPageName = createPageNameGenerator(() => 0.5);
  return priorities.map((priority) => nextPageName({ queueId, priority, nowMs: 1_000 }));
};

describe('createOpenOffers', () => {
  it('matches the stored entries after all events are delivered, in any order of reads and events', async () => {
    const pages = makePageNames([5, 5, 5, 1]);
    const step = fc.record({
      action: fc.constantFrom('put', 'delete', 'hear', 'read', 'answer'),
      page: fc.constantFrom(...pages),
    });
    const property = fc.property(fc.array(step, { maxLength: 30 }), async (steps) => {
      const stored = new Map<string, KeyValue>();
      const undelivered: WatchEvent[] = [];
      const pendingResponses: (() => void)[] = [];
      let revision = 1n;
      const range = (_: RangeOptions) => {
        const kvs = [...stored.values()].sort((item, other) => (item.key < other.key ? -1 : 1));
        const result = { kvs, more: false, count: 0n, revision, raftTerm: 0n };
        return new Promise<typeof result>((resolve) => pendingResponses.push(() => resolve(result)));
      };
      const offers = createOpenOffers({
        etcd: { range },
        clock: systemClock,
        signal: NEVER,
        changed: () => undefined,
        failed: () => undefined,
      });
      offers.applyEvents(null);
      const runStep = async ({ action, page }: (typeof steps)[number]): Promise<void> => {
        if (action === 'hear') return offers.applyEvents(undelivered.splice(0, 1));
        if (action === 'read') return offers.loadMore(queueId);
        if (action === 'answer') return new Promise((resolve) => setImmediate(resolve, pendingResponses.shift()?.()));
        revision += 1n;
        const kv = {
          key: keys.jobs.open(page),
          value: encodeJson({ v: 1, kind: 'k', slots: [[0, 9]] }),
          createRevision: 1n,
          modRevision: revision,
          lease: 0n,
        };
        if (action === 'put') stored.set(kv.key, kv);
        else stored.delete(kv.key);
        undelivered.push({ kind: action, kv });
      };
      for (const item of [...steps, { action: 'read' as const, page: '' }, { action: 'answer' as const, page: '' }])
        await runStep(item);
      offers.applyEvents(undelivered);
      const cached = offers.of(queueId).offers.map(({ entry }) => [entry.key, entry.modRevision]);
      expect(cached).toEqual([...stored.values()].map(({ key, modRevision }) => [key, modRevision]).sort());
    });
    await fc.assert(property);
  });
});

describe('pickJobs', () => {
  const pick = (entries: readonly (readonly [priority: number, kind: string])[], options: Partial<PickOptions>) => {
    const pages = makePageNames(entries.map(([priority]) => priority));
    const offers = pages.map((id, at): Offer => {
      const entry = {
        key: keys.jobs.open(id),
        modRevision: 1n,
        id,
        kind: entries[at]?.[1] ?? '',
        attempt: 1,
        timeoutMs: undefined,
      };
      return { entry: { ...entry, storage: 'page', slots: [[0, 10]] }, sinceMs: 0, isBusy: false };
    });
    const classes = [{ queueId, queue: 'mail', capacity: 100, isShared: true }];
    const source = { of: () => ({ offers, isComplete: true }), loadMore: () => undefined };
    const { picked, hasDeferred } = pickJobs(source, {
      classes,
      max: 15,
      capacityOfKind: () => 100,
      assignment: { workerIndex: 0, workerCount: 1 },
      nowMs: 0,
      ...options,
    });
    return [picked.map(({ entry, count }) => `${count} of ${pages.indexOf(entry.id)}`).join(), hasDeferred];
  };
  const A = [5, 'a'] as const;

  it('picks the first jobs up to the maximum', () => {
    expect(pick([A, A, A], {})).toEqual(['10 of 0,5 of 1', false]);
  });

  it('skips a kind that has no capacity', () => {
    expect(pick([A, A, [5, 'b']], { capacityOfKind: (kind) => (kind === 'a' ? 0 : 4) })).toEqual(['4 of 2', false]);
  });

  it("prefers this worker's entries, and takes other entries after their head start", () => {
    const assignment = { workerIndex: 1, workerCount: 2 };
    expect(pick([A], { assignment })).toEqual(['', true]);
    expect(pick([A], { assignment, nowMs: HEAD_START_MS })).toEqual(['10 of 0', false]);
    expect(pick([A, A], { assignment, nowMs: HEAD_START_MS })).toEqual(['10 of 1', false]);
    expect(pick([[1, 'a'], A], { assignment, nowMs: HEAD_START_MS })).toEqual(['10 of 0', false]);
  });
});
