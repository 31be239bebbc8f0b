import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type LogFields, type Logger, silentLogger } from '@quorate/kit/logger';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { NOON_MS } from '../../modules/cluster/join/testing/join-fixtures';
import { keys } from '../store/keys';
import { createEventLog } from './event-log';
import { createEventsStore, type EventsStore } from './store';

const NEVER = new AbortController().signal;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.132' });
});
afterAll(() => server?.stop());

let clock: FakeClock;
let logged: { level: string; message: string }[];
const logger = (): Logger => {
  const capture = (level: string) => (first: string | LogFields, message?: string) =>
    void logged.push({ level, message: message ?? String(first) });
  return { ...silentLogger, info: capture('info'), warn: capture('warn') };
};
beforeEach(async () => {
  clock = createFakeClock(NOON_MS);
  logged = [];
  await server.clear();
});
const create = (store: EventsStore = createEventsStore(server.client), signal = NEVER) =>
  createEventLog({ store, clock, logger: logger(), memberName: 'n1', signal });
const countStored = async () => (await server.client.range({ prefix: keys.events, keysOnly: true })).kvs.length;

describe('event log', () => {
  it('stores events with time, replica and subject, and lists them newest first', async () => {
    const log = create();
    for (const subject of ['one', 'two', 'three']) {
      log.record({ type: 'token.created', subject, detail: 'by administrator' });
      await clock.advance(1_000);
    }
    await expect.poll(countStored).toBe(3);
    const { events, nextCursor } = await log.list({ limit: 10 }, NEVER);
    expect(events.map(({ subject }) => subject)).toEqual(['three', 'two', 'one']);
    expect(events[2]).toMatchObject({
      v: 1,
      type: 'token.created',
      event_src_id: 'n1',
      at: new Date(NOON_MS).toISOString(),
      detail: 'by administrator',
    });
    expect(nextCursor).toBeNull();
  });

  it('lists the events of a VM under all of its names, and not those of a later VM with its name', async () => {
    const log = create();
    for (const vm of [
      { id: 'first', name: 'web', project: 'default' },
      { id: 'first', name: 'api.shop', project: 'shop' },
      { id: 'second', name: 'web', project: 'default' },
    ]) {
      log.record({ type: 'vm.started', ...toVmSubject(vm), detail: '' });
      await clock.advance(1_000);
    }
    await expect.poll(countStored).toBe(3);
    expect((await log.list({ limit: 10, subjectId: 'first' }, NEVER)).events).toMatchObject([
      { subject: 'api.shop', project: 'shop' },
      { subject: 'web', project: 'default' },
    ]);
  });

  it('lists events in pages', async () => {
    const log = create();
    for (let index = 0; index < 5; index += 1) {
      log.record({ type: 'replica.started', subject: String(index), detail: '' });
      await clock.advance(1_000);
    }
    await expect.poll(countStored).toBe(5);
    const seen: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await log.list({ limit: 2, cursor }, NEVER);
      seen.push(...page.events.map(({ subject }) => subject));
      cursor = page.nextCursor ?? undefined;
    } while (cursor !== undefined);
    expect(seen).toEqual(['4', '3', '2', '1', '0']);
  });

  it('filters by subject across pages without duplicates', async () => {
    const log = create();
    for (const subject of ['n1', 'n2', 'n1', 'n3', 'n1', 'n2']) {
      log.record({ type: 'member.promoted', subject, detail: '' });
      await clock.advance(1_000);
    }
    await expect.poll(countStored).toBe(6);
    const first = await log.list({ limit: 2, subject: 'n1' }, NEVER);
    expect(first.events.map(({ subject }) => subject)).toEqual(['n1', 'n1']);
    const second = await log.list({ limit: 2, subject: 'n1', cursor: first.nextCursor ?? undefined }, NEVER);
    expect(second.events).toHaveLength(1);
    expect(second.nextCursor).toBeNull();
    expect(new Set([...first.events, ...second.events].map(({ id }) => id)).size).toBe(3);
    expect(await log.list({ limit: 2, subject: 'nobody' }, NEVER)).toEqual({ events: [], nextCursor: null });
  });

  it('filters by type, replica and text, and combines filters', async () => {
    const log = create();
    for (const [type, subject] of [
      ['leader.changed', 'n1'],
      ['member.promoted', 'n2'],
      ['leader.transferred', 'n2'],
      ['token.created', 'k1'],
    ] as const) {
      log.record({ type, subject, detail: `about ${subject}` });
      await clock.advance(1_000);
    }
    await expect.poll(countStored).toBe(4);
    const types = async (filter: object) =>
      (await log.list({ limit: 10, ...filter }, NEVER)).events.map(({ type }) => type);
    expect(await types({ type: 'leader' })).toEqual(['leader.transferred', 'leader.changed']);
    expect(await types({ type: 'leader.changed,token' })).toEqual(['token.created', 'leader.changed']);
    expect(await types({ text: 'ABOUT N2' })).toEqual(['leader.transferred', 'member.promoted']);
    expect(await types({ type: 'member', subject: 'n2', replica: 'n1' })).toEqual(['member.promoted']);
    expect(await types({ text: 'n2 was promoted to voter' })).toEqual(['member.promoted']);
    expect(await types({ replica: 'n9' })).toEqual([]);
  });

  it('logs an event that cannot be stored, and does not throw', async () => {
    const failing = {
      ...createEventsStore(server.client),
      append: () => Promise.reject(new AppError('NO_QUORUM', { message: 'no' })),
    };
    expect(() => create(failing).record({ type: 'join.rolled-back', subject: 'n2', detail: 'why' })).not.toThrow();
    await expect
      .poll(() => logged)
      .toEqual([
        { level: 'info', message: 'event' },
        { level: 'warn', message: 'failed to store an event' },
      ]);
  });

  it('does not warn about a failed write while the replica is stopping', async () => {
    const abort = new AbortController();
    abort.abort(new AppError('STOPPING', { message: 'stop' }));
    create(createEventsStore(server.client), abort.signal).record({
      type: 'join.rolled-back',
      subject: 'n2',
      detail: 'why',
    });
    await expect.poll(() => logged.length).toBe(1);
    expect(logged).toEqual([{ level: 'info', message: 'event' }]);
  });
});
