import type { QuorateEvent } from '@quorate/core/events/event';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createEventId } from '@quorate/kit/ids';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NOON_MS } from '../../modules/cluster/join/testing/join-fixtures';
import { keys } from '../store/keys';
import { createEventsStore, type EventsStore } from './store';

let server: ServiceEtcd;
let store: EventsStore;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.14' });
  store = createEventsStore(server.client);
  // Write the events out of order, as replicas with different clocks do.
  for (const second of [3, 0, 4, 1, 2]) await store.append(event(second));
});
afterAll(() => server?.stop());

const event = (second: number, overrides: Partial<QuorateEvent> = {}): QuorateEvent => ({
  v: 1,
  id: createEventId(NOON_MS + second * 1_000),
  type: 'replica.started',
  event_src_id: 'n1',
  subjectId: null,
  project: null,
  at: new Date(NOON_MS + second * 1_000).toISOString(),
  subject: `second ${second}`,
  detail: '',
  ...overrides,
});
const subjects = ({ events }: { events: readonly QuorateEvent[] }) => events.map(({ subject }) => subject);

describe('events store', () => {
  it('returns events newest first, ordered by ID', async () => {
    expect(subjects(await store.page({ limit: 10 }))).toEqual([
      'second 4',
      'second 3',
      'second 2',
      'second 1',
      'second 0',
    ]);
  });

  it('returns pages without duplicates or gaps', async () => {
    const seen: string[] = [];
    let before: string | undefined;
    for (let pages = 0; pages < 3; pages += 1) {
      const page = await store.page({ limit: 2, before });
      expect(page.more).toBe(pages < 2);
      seen.push(...subjects(page));
      before = page.events.at(-1)?.id;
    }
    expect(seen).toEqual(['second 4', 'second 3', 'second 2', 'second 1', 'second 0']);
    expect(await store.page({ limit: 2, before })).toMatchObject({ events: [], more: false });
  });

  it('keeps later pages stable when new events arrive', async () => {
    const first = await store.page({ limit: 2 });
    await store.append(event(5));
    expect(subjects(await store.page({ limit: 2, before: first.events.at(-1)?.id }))).toEqual(['second 2', 'second 1']);
  });

  it('keeps all events of the same millisecond', async () => {
    await Promise.all([store.append(event(9)), store.append(event(9))]);
    const page = await store.page({ limit: 2 });
    expect(subjects(page)).toEqual(['second 9', 'second 9']);
    expect(new Set(page.events.map(({ id }) => id)).size).toBe(2);
  });

  it('skips unreadable events without failing the page', async () => {
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.event('00broken'), value: new Uint8Array([123]) }],
    });
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.event('00other'), value: new TextEncoder().encode('{"v":7}') }],
    });
    expect(subjects(await store.page({ limit: 4 }))).toEqual(['second 9', 'second 9']);
  });

  it('expires events after 30 days', async () => {
    const { kvs } = await server.client.range({ prefix: keys.events, limit: 1, from: keys.event('1') });
    expect((await server.client.leaseKeepAliveOnce(kvs[0]?.lease ?? 0n)).ttlSeconds).toBe(30 * 24 * 3_600 + 3_600);
  });
});
