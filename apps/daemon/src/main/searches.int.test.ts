/**
 * Tests the search indexes of the audit log, events and jobs against a real etcd. An indexed search must return the
 * same results in the same order as a full scan, while reading far fewer records.
 */
// @module-tag extended
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { z } from 'zod';
import { defineJobKind } from '../modules/jobs/job-kind';
import { createJobsEngine } from '../modules/jobs/queue/engine';
import { createJobsService } from '../modules/jobs/queue/jobs-service';
import { createJobsIndex } from '../modules/jobs/store/search-index';
import { createAuditLog } from '../platform/audit/audit-log';
import { mapAuditClasses } from '../platform/audit/classes';
import { createAuditStore } from '../platform/audit/store';
import { createEventLog } from '../platform/events/event-log';
import { createEventsStore } from '../platform/events/store';
import { keys } from '../platform/store/keys';
import { createAuditIndex, createEventsIndex } from '../platform/store/log-indexes';
import type { SearchIndex } from '../platform/store/search-index';

const POLL_OPTIONS = { timeout: 30_000 };
let server: TestEtcd;
let controller: AbortController;
let signal: AbortSignal;
let recordsRead = 0;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.59.12' });
});
afterAll(() => server?.stop());
beforeEach(() => {
  controller = new AbortController();
  ({ signal } = controller);
  setMaxListeners(0, signal);
});
afterEach(async () => {
  controller.abort();
  await server.clear();
});

const createCountingClient = (): EtcdClient => ({
  ...server.client,
  range: async (...args) => {
    const result = await server.client.range(...args);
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

/** Fetches all pages of a search, and counts the calls and the records read from etcd. */
const searchAllPages = async (search: Search, text: string) => {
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

/**
 * Asserts that both searches return the same results. `texts` maps each search text to its expected number of matches.
 */
const expectSameResults = async (
  [plain, indexed]: readonly [Search, Search],
  texts: Readonly<Record<string, number>>,
) => {
  for (const [text, count] of Object.entries(texts)) {
    const { names } = await searchAllPages(plain, text);
    expect([text, names.length, (await searchAllPages(indexed, text)).names]).toEqual([text, count, names]);
  }
};

/** Asserts that the first search triggers the index build, and that later searches read few records. */
const expectIndexed = async (search: Search, index: SearchIndex<unknown>, rareText: string) => {
  expect(await isReady(index)).toBe(false);
  expect(await search('nowhere', undefined)).toEqual({ names: [], nextCursor: expect.any(String) });
  await expect.poll(() => isReady(index), POLL_OPTIONS).toBe(true);
  expect(await searchAllPages(search, 'nowhere')).toMatchObject({
    calls: 1,
    records: expect.toSatisfy((records) => records < 10),
  });
  expect((await searchAllPages(search, rareText)).records).toBeLessThan(600);
};

const WORDS: Readonly<Record<number, string>> = {
  0: 'Oldest',
  77: 'Zebra "Übung"',
  1500: 'zebra-crossing',
  2999: 'newest',
};
const getText = (position: number): string =>
  `${WORDS[position] ?? (position % 100 === 1 ? 'often' : 'usual')} ${randomHex(8)}`;
const MATCH_COUNTS = { oldest: 1, ZEBRA: 2, 'bra "übung': 1, newest: 1, often: 30, zeb: 2, 'crossing zebra!': 0 };
const POSITIONS = Array.from({ length: 3_000 }, (_, position) => position);

it('searches the audit log with the index', async () => {
  const etcd = createCountingClient();
  const stores = mapAuditClasses((name) => createAuditStore(etcd, name));
  const indexes = mapAuditClasses((name) => createAuditIndex(indexDeps(), name));
  const [plain, indexed] = [{}, { indexes }].map((extra) =>
    createAuditLog({ stores, clock: systemClock, replica: 'n1', ...extra }),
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
  await Promise.all(POSITIONS.map((position) => append(getText(position))));
  const createSearch =
    (log: typeof plain): Search =>
    async (text, cursor) => {
      const { entries = [], nextCursor = null } = (await log?.list({ text, cursor, limit: 7 }, signal)) ?? {};
      return { names: entries.map(({ target }) => target), nextCursor };
    };
  await expectIndexed(createSearch(indexed), indexes.data, 'zebra-crossing');
  expect(await indexed?.list({ text: 'nowhere', limit: 7 }, signal)).toMatchObject({ searched: POSITIONS.length });
  await append('just now');
  expect((await searchAllPages(createSearch(indexed), 'just now')).names).toEqual(['just now']);
  await expectSameResults([createSearch(plain), createSearch(indexed)], { ...MATCH_COUNTS, 'bra "übung': 0 });
});

it('searches events with the index, including an event that is written late', async () => {
  const store = createEventsStore(createCountingClient());
  const index = createEventsIndex(indexDeps());
  const clock = createFakeClock(Date.now());
  const createLog = (extra: object) =>
    createEventLog({ store, clock, logger: silentLogger, memberName: 'n1', signal, ...extra });
  const events = [];
  for (const position of POSITIONS) {
    events.push(createLog({}).compose({ type: 'token.created', subject: 'token', detail: getText(position) }));
    await clock.advance(1_000);
  }
  const [late] = events.splice(1_500, 1);
  for (let position = 0; position < events.length; position += 100)
    await server.client.txn({
      compares: [],
      then: await Promise.all(events.slice(position, position + 100).map((event) => store.toPut(event))),
    });
  const createSearch =
    (extra: object): Search =>
    async (text, cursor) => {
      const page = await createLog(extra).list({ text, cursor, limit: 7 }, signal);
      return { names: page.events.map(({ detail }) => detail), nextCursor: page.nextCursor };
    };
  await expectIndexed(createSearch({ index }), index, 'zebra-crossing');
  if (late !== undefined) await store.append(late);
  await store.append(createLog({}).compose({ type: 'token.created', subject: 'token', detail: 'just now' }));
  await expectSameResults([createSearch({ index }), createSearch({})], { 'just now': 1, ...MATCH_COUNTS });
});

it('searches jobs in any phase by payload, error and ID', async () => {
  const etcd = createCountingClient();
  const index = createJobsIndex(indexDeps());
  const stop = new AbortController();
  const run = async ({ n }: { n: number }) =>
    n % 500 === 77 ? Promise.reject(new Error(`the printer ${n} is on fire`)) : null;
  const kinds = [defineJobKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run })];
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal },
    { replica: 'n1', concurrency: 100, ttlSeconds: 30, kinds },
  );
  const createService = (extra: object) =>
    createJobsService({ etcd, clock: systemClock, engine, replica: 'n1', ...extra });
  const jobs = createService({});
  const enqueue = async (numbers: readonly number[], extra: object) => {
    const requests = numbers.map((n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n, word: getText(n) }, retry: { attempts: 1 }, ...extra }),
    );
    return (await jobs.enqueue(requests, { by: 'ada', identity: 'ada', idempotencyKey: null, signal })).map(
      ({ job }) => job.id,
    );
  };
  const worker = engine.work(createTestPass(stop.signal));
  const ids: string[] = [];
  for (let position = 0; position < 2_400; position += 200)
    ids.push(...(await enqueue(POSITIONS.slice(position, position + 200), {})));
  await expect
    .poll(async () => (await jobs.queues(signal))[0]?.counts, POLL_OPTIONS)
    .toMatchObject({ succeeded: 2_395, failed: 5 });
  stop.abort();
  await worker;
  await enqueue(POSITIONS.slice(2_400, 2_900), { delay: '1h' });
  const createSearch = (service: typeof jobs): Search => {
    return async (search, cursor) => {
      const page = await service.list({ search, limit: 100, ...(cursor === undefined ? {} : { cursor }) }, signal);
      return { names: page.jobs.map(({ id }) => id), nextCursor: page.nextCursor };
    };
  };
  const indexed = createSearch(createService({ index }));
  await expectIndexed(indexed, index, 'zebra-crossing');
  await enqueue(POSITIONS.slice(2_900), {});
  expect((await searchAllPages(indexed, 'newest')).names).toHaveLength(1);
  await expectSameResults([createSearch(jobs), indexed], {
    ...MATCH_COUNTS,
    'bra "übung': 1,
    'printer fire': 5,
    [ids[1_234] ?? '']: 1,
    [ids[199] ?? '']: 1,
  });
});

it('indexes jobs as they are displayed, without secrets and with the placeholder text of unreadable records', async () => {
  const readableId = 'abc12340v5000000001aaaabbbb';
  const corruptId = 'abc12340v5000000002aaaabbbb';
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
    [readableId]: JSON.stringify({ ...record, payload: { to: 'somebody', password: 'correct-horse' } }),
    [corruptId]: '{',
  };
  const then = Object.entries(values).map(([id, text]) => ({
    kind: 'put' as const,
    key: keys.jobs.waiting(id),
    value: Buffer.from(text),
  }));
  await server.client.txn({ compares: [], then });
  const index = createJobsIndex(indexDeps());
  index.requestBuild(['word']);
  await expect.poll(() => isReady(index), POLL_OPTIONS).toBe(true);
  const mayMatch = async (text: string) => (await index.find([text], signal))?.('scheduled', '') !== null;
  expect(await Promise.all(['somebody', 'cannot be read', 'correct-horse'].map(mayMatch))).toEqual([true, true, false]);
});

it('indexes records that are written while the index is being built', async () => {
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
  index.requestBuild(['word']);
  await expect.poll(() => isReady(index), POLL_OPTIONS).toBe(true);
  expect(await index.find(['meanwhile'], signal)).toHaveLength(1);
});

it('builds the index only for searchable words, and drops it an hour after the last search', async () => {
  const clock = createFakeClock(0);
  const index = createEventsIndex({ ...indexDeps(), clock });
  index.requestBuild(['ab', undefined]);
  expect(await isReady(index)).toBe(false);
  index.requestBuild(['word']);
  await expect.poll(() => isReady(index), POLL_OPTIONS).toBe(true);
  await clock.advance(59 * 60_000);
  expect(await isReady(index)).toBe(true);
  await clock.advance(59 * 60_000);
  expect(await isReady(index)).toBe(true);
  await clock.advance(61 * 60_000);
  await expect.poll(() => isReady(index), POLL_OPTIONS).toBe(false);
});
