/** Searches in long logs: with their index they find what they find without it, in the same order, and read next to nothing. */
// @module-tag extended
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { anyKind } from '../modules/jobs/job-kind';
import { createJobsEngine } from '../modules/jobs/queue/engine';
import { createJobsService } from '../modules/jobs/queue/jobs-service';
import { createJobsIndex } from '../modules/jobs/store/search-index';
import { createAuditLog } from '../platform/audit/audit-log';
import { createAuditStore } from '../platform/audit/store';
import { createEventLog } from '../platform/events/event-log';
import { createEventsStore } from '../platform/events/store';
import { keys } from '../platform/store/keys';
import { createAuditIndex, createEventsIndex } from '../platform/store/log-indexes';
import type { SearchIndex } from '../platform/store/search-index';

const poll = { timeout: 30_000 };
let server: TestEtcd;
let over: AbortController;
let signal: AbortSignal;
let recordsRead = 0;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.59.12' });
});
afterAll(() => server?.stop());
beforeEach(() => {
  over = new AbortController();
  ({ signal } = over);
  setMaxListeners(0, signal);
});
afterEach(async () => {
  over.abort();
  await server.clear();
});

const counting = (): EtcdClient => ({
  ...server.client,
  range: async (...given) => {
    const result = await server.client.range(...given);
    recordsRead += result.kvs.length;
    return result;
  },
});
const indexDeps = () => ({ etcd: server.client, logger: silentLogger, signal });
const isReady = async (index: SearchIndex<unknown>): Promise<boolean> => (await index.find(['word'], signal)) !== null;

type Search = (
  text: string,
  cursor: string | undefined,
) => Promise<{ readonly names: readonly string[]; readonly nextCursor: string | null }>;

const toTheEnd = async (search: Search, text: string) => {
  const names: string[] = [];
  const before = recordsRead;
  let calls = 0;
  for (let cursor: string | null | undefined; cursor !== null; calls += 1) {
    const page = await search(text, cursor);
    names.push(...page.names);
    cursor = page.nextCursor;
  }
  return { names, calls, records: recordsRead - before };
};

/** `texts`: each with how many fit. */
const expectAlike = async ([plain, indexed]: readonly [Search, Search], texts: Readonly<Record<string, number>>) => {
  for (const [text, count] of Object.entries(texts)) {
    const { names } = await toTheEnd(plain, text);
    expect([text, names.length, (await toTheEnd(indexed, text)).names]).toEqual([text, count, names]);
  }
};

/** The first search is not helped by the index, and has it made. */
const expectIndexed = async (search: Search, index: SearchIndex<unknown>, rare: string) => {
  expect(await isReady(index)).toBe(false);
  expect(await search('nowhere', undefined)).toEqual({ names: [], nextCursor: expect.any(String) });
  await expect.poll(() => isReady(index), poll).toBe(true);
  expect(await toTheEnd(search, 'nowhere')).toMatchObject({
    calls: 1,
    records: expect.toSatisfy((records) => records < 10),
  });
  expect((await toTheEnd(search, rare)).records).toBeLessThan(600);
};

const WORDS: Readonly<Record<number, string>> = {
  0: 'Oldest',
  77: 'Zebra "Übung"',
  1500: 'zebra-crossing',
  2999: 'newest',
};
const wordOf = (at: number): string => `${WORDS[at] ?? (at % 100 === 1 ? 'often' : 'usual')} ${randomHex(8)}`;
const FITTING = { oldest: 1, ZEBRA: 2, 'bra "übung': 1, newest: 1, often: 30, zeb: 2, 'crossing zebra!': 0 };
const ALL = Array.from({ length: 3_000 }, (_, at) => at);

it('of the audit log', async () => {
  const store = createAuditStore(counting());
  const index = createAuditIndex(indexDeps());
  const [plain, indexed] = [{}, { index }].map((more) =>
    createAuditLog({ store, clock: systemClock, replica: 'n1', ...more }),
  );
  const actor = { kind: 'session', name: 'ada', id: 'u1', role: 'admin' } as const;
  const append = (target: string) =>
    plain?.append({
      actor,
      from: '10.0.0.9',
      action: 'kv.put',
      target,
      input: '{}',
      before: null,
      after: null,
      result: 'done',
      code: null,
      requestId: 'r',
    });
  await Promise.all(ALL.map((at) => append(wordOf(at))));
  const searchIn =
    (log: typeof plain): Search =>
    async (text, cursor) => {
      const { entries = [], nextCursor = null } = (await log?.list({ text, cursor, limit: 7 }, signal)) ?? {};
      return { names: entries.map(({ target }) => target), nextCursor };
    };
  await expectIndexed(searchIn(indexed), index, 'zebra-crossing');
  expect(await indexed?.list({ text: 'nowhere', limit: 7 }, signal)).toMatchObject({ searched: ALL.length });
  await append('just now');
  expect((await toTheEnd(searchIn(indexed), 'just now')).names).toEqual(['just now']);
  await expectAlike([searchIn(plain), searchIn(indexed)], { ...FITTING, 'bra "übung': 0 });
});

it('of events, also of one that is written late', async () => {
  const store = createEventsStore(counting());
  const index = createEventsIndex(indexDeps());
  const clock = createFakeClock(Date.now());
  const logOf = (more: object) =>
    createEventLog({ store, clock, logger: silentLogger, memberName: 'n1', signal, ...more });
  const events = [];
  for (const at of ALL) {
    events.push(logOf({}).compose({ type: 'token.created', subject: 'token', detail: wordOf(at) }));
    await clock.advance(1_000);
  }
  const [late] = events.splice(1_500, 1);
  for (let at = 0; at < events.length; at += 100)
    await server.client.txn({
      compares: [],
      then: await Promise.all(events.slice(at, at + 100).map((event) => store.toPut(event))),
    });
  const searchIn =
    (more: object): Search =>
    async (text, cursor) => {
      const page = await logOf(more).list({ text, cursor, limit: 7 }, signal);
      return { names: page.events.map(({ detail }) => detail), nextCursor: page.nextCursor };
    };
  await expectIndexed(searchIn({ index }), index, 'zebra-crossing');
  if (late !== undefined) await store.append(late);
  await store.append(logOf({}).compose({ type: 'token.created', subject: 'token', detail: 'just now' }));
  await expectAlike([searchIn({ index }), searchIn({})], { 'just now': 1, ...FITTING });
});

it('of jobs, in whichever phase, by payload, error and id', async () => {
  const etcd = counting();
  const index = createJobsIndex(indexDeps());
  const stop = new AbortController();
  const run = async ({ n }: { n: number }) =>
    n % 500 === 77 ? Promise.reject(new Error(`the printer ${n} is on fire`)) : null;
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run })];
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal },
    { replica: 'n1', concurrency: 100, ttlSeconds: 30, kinds },
  );
  const serviceOf = (more: object) => createJobsService({ etcd, clock: systemClock, engine, replica: 'n1', ...more });
  const jobs = serviceOf({});
  const enqueue = async (numbers: readonly number[], more: object) => {
    const wishes = numbers.map((n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n, word: wordOf(n) }, retry: { attempts: 1 }, ...more }),
    );
    return (await jobs.enqueue(wishes, { by: 'ada', identity: 'ada', idempotencyKey: null, signal })).map(
      ({ job }) => job.id,
    );
  };
  const working = engine.work(openPass(stop.signal));
  const ids: string[] = [];
  for (let at = 0; at < 2_400; at += 200) ids.push(...(await enqueue(ALL.slice(at, at + 200), {})));
  await expect
    .poll(async () => (await jobs.queues(signal))[0]?.counts, poll)
    .toMatchObject({ succeeded: 2_395, failed: 5 });
  stop.abort();
  await working;
  await enqueue(ALL.slice(2_400, 2_900), { delay: '1h' });
  const searchIn = (service: typeof jobs): Search => {
    return async (search, cursor) => {
      const page = await service.list({ search, limit: 100, ...(cursor === undefined ? {} : { cursor }) }, signal);
      return { names: page.jobs.map(({ id }) => id), nextCursor: page.nextCursor };
    };
  };
  const indexed = searchIn(serviceOf({ index }));
  await expectIndexed(indexed, index, 'zebra-crossing');
  await enqueue(ALL.slice(2_900), {});
  expect((await toTheEnd(indexed, 'newest')).names).toHaveLength(1);
  await expectAlike([searchIn(jobs), indexed], {
    ...FITTING,
    'bra "übung': 1,
    'printer fire': 5,
    [ids[1_234] ?? '']: 1,
    [ids[199] ?? '']: 1,
  });
});

it('of jobs knows them as they are shown: neither a secret in the clear, nor less of one that cannot be read', async () => {
  const early = 'abc12340v5000000001aaaabbbb';
  const broken = 'abc12340v5000000002aaaabbbb';
  const retry = { attempts: 1, first: 1, factor: 1, cap: 1 };
  const record = {
    v: 1,
    kind: 'mail.send',
    queue: 'mail',
    createdAtMs: 1,
    createdBy: 'ada',
    attempts: 0,
    retry,
    runAtMs: 2,
  };
  const values = {
    [early]: JSON.stringify({ ...record, payload: { to: 'somebody', password: 'correct-horse' } }),
    [broken]: '{',
  };
  const then = Object.entries(values).map(([id, text]) => ({
    kind: 'put' as const,
    key: keys.jobs.waiting(id),
    value: Buffer.from(text),
  }));
  await server.client.txn({ compares: [], then });
  const index = createJobsIndex(indexDeps());
  index.want(['word']);
  await expect.poll(() => isReady(index), poll).toBe(true);
  const mayFit = async (text: string) => (await index.find([text], signal))?.('scheduled', '') !== null;
  expect(await Promise.all(['somebody', 'cannot be read', 'correct-horse'].map(mayFit))).toEqual([true, true, false]);
});

it('has what is written while it is made', async () => {
  const store = createEventsStore(server.client);
  const log = createEventLog({ store, clock: systemClock, logger: silentLogger, memberName: 'n1', signal });
  let isWritten = false;
  const range: EtcdClient['range'] = async (options, call) => {
    const result = await server.client.range(options, call);
    if (options.serializable === true && !isWritten)
      await store.append(log.compose({ type: 'token.created', subject: 'token', detail: 'meanwhile' }));
    isWritten ||= options.serializable === true;
    return result;
  };
  const index = createEventsIndex({ ...indexDeps(), etcd: { ...server.client, range } });
  index.want(['word']);
  await expect.poll(() => isReady(index), poll).toBe(true);
  expect(await index.find(['meanwhile'], signal)).toHaveLength(1);
});

it('is made only for words that it can help with, and forgotten an hour after the last search', async () => {
  const clock = createFakeClock(0);
  const index = createEventsIndex({ ...indexDeps(), clock });
  index.want(['ab', undefined]);
  expect(await isReady(index)).toBe(false);
  index.want(['word']);
  await expect.poll(() => isReady(index), poll).toBe(true);
  await clock.advance(59 * 60_000);
  expect(await isReady(index)).toBe(true);
  await clock.advance(59 * 60_000);
  expect(await isReady(index)).toBe(true);
  await clock.advance(61 * 60_000);
  await expect.poll(() => isReady(index), poll).toBe(false);
});
