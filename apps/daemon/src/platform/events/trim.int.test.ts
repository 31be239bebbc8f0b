import type { QuorateEvent } from '@quorate/core/events/event';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createEventId } from '@quorate/kit/ids';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { keys } from '../store/keys';
import { createEventsStore } from './store';
import { trimEvents } from './trim';

const NEVER = new AbortController().signal;
const BUDGET_BYTES = 40_000;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.32.163' });
});
afterAll(() => server?.stop());

it("keeps the log within its budget, and lets the failures of users' jobs push out only each other", async () => {
  const store = createEventsStore(server.client);
  let atMs = Date.UTC(2026, 0, 1);
  const add = async (count: number, fields: Pick<QuorateEvent, 'type' | 'subject'>) => {
    const common = { v: 1, event_src_id: 'n1', at: '', subjectId: null, project: null, ...fields } as const;
    const puts = Array.from({ length: count }, (_, index) => {
      atMs += 1;
      return store.toPut({ ...common, id: createEventId(atMs), detail: String(index) });
    });
    await server.client.txn({ compares: [], then: await Promise.all(puts) });
  };
  const trim = async () => {
    const remaining = await trimEvents(store, BUDGET_BYTES, NEVER);
    const { kvs } = await server.client.range({ prefix: keys.events });
    expect(kvs).toHaveLength(remaining);
    expect(kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0)).toBeLessThan(BUDGET_BYTES);
    return (await store.page({ limit: 1_000 })).events;
  };
  await add(1, { type: 'user.created', subject: 'ada' });
  await add(1, { type: 'job.failed', subject: 'vm.backup-scan' });
  await add(1_000, { type: 'job.failed', subject: 'http.request' });
  const events = await trim();
  expect(events[0]?.detail).toBe('999');
  expect(events.slice(-2).map(({ subject }) => subject)).toEqual(['vm.backup-scan', 'ada']);

  await add(500, { type: 'leader.changed', subject: 'n1' });
  expect((await trim()).map(({ subject }) => subject)).not.toContain('ada');
});
