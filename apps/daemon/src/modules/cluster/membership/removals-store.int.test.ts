import type { QuorateEvent } from '@quorate/core/events/event';
import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { createRemovalsStore, type RemovalRecord } from './removals-store';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.26.41' });
});
afterAll(() => server?.stop());

const makeRemoval = (memberId: string): RemovalRecord => ({
  v: 1,
  memberId,
  event: { type: 'member.removed', subject: 'n1', detail: 'by alice' },
  startedAtMs: 1,
});
const makeEvent = (id: string): QuorateEvent => ({
  v: 1,
  id,
  type: 'member.removed',
  event_src_id: 'n2',
  subjectId: null,
  project: null,
  at: 'now',
  subject: 'n1',
  detail: 'by alice',
});
const stores = () => {
  const events = createEventsStore(server.client);
  return { events, removals: createRemovalsStore(server.client, events) };
};

describe('removals store', () => {
  it('lets one of several concurrent callers finish a removal, and expires even an unreadable replica record', async () => {
    const { events, removals } = stores();
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.replica('a1'), value: bytes('not json') }],
    });
    const stored = await removals.begin(makeRemoval('a1'));
    const ids = Array.from({ length: 8 }, (_, index) => `00000000000${index}`);
    const results = await Promise.all(ids.map((id) => removals.finish(stored, makeEvent(id))));
    expect(results.filter((revokedCount) => revokedCount !== null)).toHaveLength(1);
    expect((await events.page({ limit: 10 })).events).toHaveLength(1);
    expect(await removals.list()).toEqual([]);
    expect((await server.client.get(keys.replica('a1')))?.lease).not.toBe(0n);
  });

  it('replaces the record of an earlier attempt, which can then no longer be finished', async () => {
    const { removals } = stores();
    const earlier = await removals.begin(makeRemoval('a2'));
    const later = await removals.begin({ ...makeRemoval('a2'), startedAtMs: 2 });
    expect(await removals.finish(earlier, makeEvent('000000000010'))).toBeNull();
    expect((await removals.list()).map(({ value }) => value.startedAtMs)).toEqual([2]);
    await removals.drop(later);
    expect(await removals.list()).toEqual([]);
  });
});
