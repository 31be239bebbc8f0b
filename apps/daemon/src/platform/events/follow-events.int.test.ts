import type { QuorateEvent } from '@quorate/core/events/event';
import { etcdctl } from '@quorate/etcd/testing/etcdctl';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createEventId } from '@quorate/kit/ids';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createKvStore } from '../../modules/data/kv/store';
import { MAX_RESUME_REVISIONS } from '../store/recent-watch';
import { type EventsUpdate, followEvents, resumeEvents } from './follow-events';
import { shareEvents } from './share-events';
import { createEventsStore, type EventsStore } from './store';

let server: TestEtcd;
let store: EventsStore;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.33.1' });
  store = createEventsStore(server.client);
});
afterAll(() => server?.stop());

let nextMs = 1_700_000_000_000;
const write = async (subject: string): Promise<void> => {
  nextMs += 1_000;
  const event: QuorateEvent = {
    v: 1,
    id: createEventId(nextMs),
    type: 'token.created',
    event_src_id: 'n1',
    at: new Date(nextMs).toISOString(),
    subject,
    detail: '',
  };
  await store.append(event);
};
/** Reads until it is told to stop; every message that came. */
const reader = (lastEventId: string | null, log: Parameters<typeof followEvents>[0] = store) => {
  const stop = new AbortController();
  const seen: EventsUpdate[] = [];
  const done = (async () => {
    for await (const update of followEvents(log, lastEventId, stop.signal)) seen.push(update);
  })();
  return {
    seen,
    subjects: () => seen.flatMap(({ message }) => message.events.map(({ subject }) => subject)),
    stop: async () => {
      stop.abort();
      await done.catch(() => undefined);
      return seen.at(-1)?.id ?? '';
    },
  };
};

describe('the log of events, followed', () => {
  it('begins with the newest, newest first, and goes on with each that is written', async () => {
    await write('one');
    await write('two');
    const follower = reader(null);
    await expect.poll(() => follower.seen.length).toBe(1);
    expect(follower.seen[0]?.message).toMatchObject({
      kind: 'reset',
      events: [{ subject: 'two' }, { subject: 'one' }],
    });
    await write('three');
    await expect.poll(() => follower.seen.length).toBe(2);
    expect(follower.seen[1]?.message).toMatchObject({ kind: 'news', events: [{ subject: 'three' }] });
    await follower.stop();
  });

  it('begins with a reset for a reader from another history, even if this history has reached the same revision', async () => {
    const firstMessage = async (history: number, lastEventId: string | null): Promise<EventsUpdate | undefined> => {
      const stop = new AbortController();
      const { value } = await resumeEvents({ store, historyId: async () => history }, lastEventId, stop.signal).next();
      stop.abort();
      return value;
    };
    const position = (await firstMessage(999_999, null))?.id ?? '';
    await write('after the position');
    expect(position).toMatch(/^\d{19}$/);
    expect((await firstMessage(999_999, position))?.message).toMatchObject({
      kind: 'news',
      events: [{ subject: 'after the position' }],
    });
    for (const other of [1, 999_998]) expect((await firstMessage(other, position))?.message.kind).toBe('reset');
  });

  it('goes on where a reader left, without a gap and without a repeat', async () => {
    const first = reader(null);
    await expect.poll(() => first.seen.length).toBe(1);
    await write('seen');
    await expect.poll(() => first.subjects()).toContain('seen');
    const last = await first.stop();
    for (const subject of ['missed 1', 'missed 2', 'missed 3']) await write(subject);
    const second = reader(last);
    await expect.poll(() => second.seen.length).toBe(3);
    await write('live');
    await expect.poll(() => second.subjects()).toEqual(['missed 1', 'missed 2', 'missed 3', 'live']);
    expect(second.seen.map(({ message }) => message.kind)).toEqual(['news', 'news', 'news', 'news']);
    await second.stop();
  });

  it('begins anew when what was missed is compacted', async () => {
    const first = reader(null);
    await expect.poll(() => first.seen.length).toBe(1);
    const last = await first.stop();
    await write('compacted away');
    await write('newest');
    etcdctl(server.flags, 'compact', String((await store.page({ limit: 1 })).revision));
    const second = reader(last);
    await expect.poll(() => second.seen.length).toBe(1);
    expect(second.seen[0]?.message.kind).toBe('reset');
    expect(second.subjects().slice(0, 2)).toEqual(['newest', 'compacted away']);
    await second.stop();
  });

  it('sends a reset to a reader that is too many revisions behind, and so does the key store', async () => {
    const { revision } = await store.page({ limit: 1 });
    await write('long ago');
    const put = () =>
      server.client.txn({ compares: [], then: [{ kind: 'put', key: 'unrelated', value: Buffer.alloc(0) }] });
    for (let written = 0n; written < MAX_RESUME_REVISIONS; written += 100n)
      await Promise.all(Array.from({ length: 100 }, put));
    const follower = reader(String(revision), shareEvents(store));
    await expect.poll(() => follower.seen[0]?.message.kind, { timeout: 10_000 }).toBe('reset');
    await follower.stop();
    const changes = createKvStore(server.client).changes({ prefix: '', after: revision }, AbortSignal.timeout(10_000));
    await expect(changes.next()).rejects.toMatchObject({ data: { etcd: 'compacted' } });
  }, 120_000);

  it('begins anew for a reader of another history, which this one has not reached', async () => {
    const follower = reader('999999999');
    await expect.poll(() => follower.seen.length).toBe(1);
    expect(follower.seen[0]?.message.kind).toBe('reset');
    await follower.stop();
  });
});

describe('the log of events, shared', () => {
  const share = () => {
    const watches: AbortSignal[] = [];
    const follow: EventsStore['follow'] = (from, signal) => {
      watches.push(signal);
      return store.follow(from, signal);
    };
    return { log: shareEvents({ page: store.page, follow }), watches };
  };
  const now = async (): Promise<bigint> => (await store.page({ limit: 1 })).revision;

  it('tells twenty readers the very same update by one watch, which ends with the last of them', async () => {
    const { log, watches } = share();
    const from = String(await now());
    const readers = Array.from({ length: 20 }, () => reader(from, log));
    await write('for all');
    await expect
      .poll(() => readers.map((one) => one.subjects()), { timeout: 10_000 })
      .toEqual(readers.map(() => ['for all']));
    expect(new Set(readers.flatMap(({ seen }) => seen)).size).toBe(1);
    await Promise.all(readers.map((one) => one.stop()));
    expect(watches.map(({ aborted }) => aborted)).toEqual([true]);
  });

  it('tells a reader that fell behind what is kept everything, once and in order', async () => {
    const { log, watches } = share();
    const from = await now();
    const stop = new AbortController();
    const slow = log.follow(from + 1n, stop.signal);
    const quick = reader(String(from), log);
    const subjects = Array.from({ length: 70 }, (_, index) => `e${index}`);
    const first = slow.next();
    for (const subject of subjects) await write(subject);
    await expect.poll(quick.subjects, { timeout: 10_000 }).toEqual(subjects);
    const told = [(await first).value];
    while (told.length < subjects.length) told.push((await slow.next()).value);
    expect(told.map(({ events }) => events[0].subject)).toEqual(subjects);
    expect(watches).toHaveLength(2);
    stop.abort();
    await Promise.all([slow.return(undefined), quick.stop()]);
  });
});
