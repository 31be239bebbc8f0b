// Tests event streams against a real etcd: resuming, resets, and the watch that readers share.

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
    subjectId: null,
    project: null,
    at: new Date(nextMs).toISOString(),
    subject,
    detail: '',
  };
  await store.append(event);
};
/** Starts a reader that collects all messages. `stop` ends it and returns the last message ID. */
const startReader = (lastEventId: string | null, log: Parameters<typeof followEvents>[0] = store) => {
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

describe('followEvents', () => {
  it('starts with the recent events, newest first, and then delivers each new event', async () => {
    await write('one');
    await write('two');
    const follower = startReader(null);
    await expect.poll(() => follower.seen.length).toBe(1);
    expect(follower.seen[0]?.message).toMatchObject({
      kind: 'reset',
      events: [{ subject: 'two' }, { subject: 'one' }],
    });
    await write('three');
    await expect.poll(() => follower.seen.length).toBe(2);
    expect(follower.seen[1]?.message).toMatchObject({ kind: 'events', events: [{ subject: 'three' }] });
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
      kind: 'events',
      events: [{ subject: 'after the position' }],
    });
    for (const other of [1, 999_998]) expect((await firstMessage(other, position))?.message.kind).toBe('reset');
  });

  it('resumes after the last message without gaps or duplicates', async () => {
    const first = startReader(null);
    await expect.poll(() => first.seen.length).toBe(1);
    await write('seen');
    await expect.poll(() => first.subjects()).toContain('seen');
    const last = await first.stop();
    for (const subject of ['missed 1', 'missed 2', 'missed 3']) await write(subject);
    const second = startReader(last);
    await expect.poll(() => second.seen.length).toBe(3);
    await write('live');
    await expect.poll(() => second.subjects()).toEqual(['missed 1', 'missed 2', 'missed 3', 'live']);
    expect(second.seen.map(({ message }) => message.kind)).toEqual(['events', 'events', 'events', 'events']);
    await second.stop();
  });

  it('sends a reset when the missed events have been compacted', async () => {
    const first = startReader(null);
    await expect.poll(() => first.seen.length).toBe(1);
    const last = await first.stop();
    await write('compacted away');
    await write('newest');
    etcdctl(server.flags, 'compact', String((await store.page({ limit: 1 })).revision));
    const second = startReader(last);
    await expect.poll(() => second.seen.length).toBe(1);
    expect(second.seen[0]?.message.kind).toBe('reset');
    expect(second.subjects().slice(0, 2)).toEqual(['newest', 'compacted away']);
    await second.stop();
  });

  it('sends a reset to a reader that is too many revisions behind, and the key-value store applies the same limit', {
    tags: ['extended'],
    timeout: 120_000,
  }, async () => {
    const { revision } = await store.page({ limit: 1 });
    await write('long ago');
    const put = () =>
      server.client.txn({ compares: [], then: [{ kind: 'put', key: 'unrelated', value: Buffer.alloc(0) }] });
    for (let written = 0n; written < MAX_RESUME_REVISIONS; written += 100n)
      await Promise.all(Array.from({ length: 100 }, put));
    const follower = startReader(String(revision), shareEvents(store));
    await expect.poll(() => follower.seen[0]?.message.kind, { timeout: 10_000 }).toBe('reset');
    await follower.stop();
    const changes = createKvStore(server.client).changes({ prefix: '', after: revision }, AbortSignal.timeout(10_000));
    await expect(changes.next()).rejects.toMatchObject({ data: { etcd: 'compacted' } });
  });

  it('sends a reset to a reader whose revision is in the future', async () => {
    const follower = startReader('999999999');
    await expect.poll(() => follower.seen.length).toBe(1);
    expect(follower.seen[0]?.message.kind).toBe('reset');
    await follower.stop();
  });
});

describe('shareEvents', () => {
  const share = () => {
    const watches: AbortSignal[] = [];
    const follow: EventsStore['follow'] = (from, signal) => {
      watches.push(signal);
      return store.follow(from, signal);
    };
    return { log: shareEvents({ page: store.page, follow }), watches };
  };
  const currentRevision = async (): Promise<bigint> => (await store.page({ limit: 1 })).revision;

  it('serves 20 readers the same update object from one watch, which stops with the last reader', async () => {
    const { log, watches } = share();
    const from = String(await currentRevision());
    const readers = Array.from({ length: 20 }, () => startReader(from, log));
    await write('for all');
    await expect
      .poll(() => readers.map((reader) => reader.subjects()), { timeout: 10_000 })
      .toEqual(readers.map(() => ['for all']));
    expect(new Set(readers.flatMap(({ seen }) => seen)).size).toBe(1);
    await Promise.all(readers.map((reader) => reader.stop()));
    expect(watches.map(({ aborted }) => aborted)).toEqual([true]);
  });

  it('delivers every event once and in order to a reader that fell behind the shared buffer', async () => {
    const { log, watches } = share();
    const from = await currentRevision();
    const stop = new AbortController();
    const slow = log.follow(from + 1n, stop.signal);
    const fast = startReader(String(from), log);
    const subjects = Array.from({ length: 70 }, (_, index) => `e${index}`);
    const first = slow.next();
    for (const subject of subjects) await write(subject);
    await expect.poll(fast.subjects, { timeout: 10_000 }).toEqual(subjects);
    const received = [(await first).value];
    while (received.length < subjects.length) received.push((await slow.next()).value);
    expect(received.map(({ events }) => events[0].subject)).toEqual(subjects);
    expect(watches).toHaveLength(2);
    stop.abort();
    await Promise.all([slow.return(undefined), fast.stop()]);
  });
});
