/** Tests searches of the audit log, events and jobs that take several requests, against a real etcd. */
// @module-tag extended
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import * as z from 'zod';
import { defineJobKind } from '../modules/jobs/job-kind';
import { createJobsEngine } from '../modules/jobs/queue/engine';
import { createJobsService } from '../modules/jobs/queue/jobs-service';
import { createAuditLog } from '../platform/audit/audit-log';
import { mapAuditClasses } from '../platform/audit/classes';
import { createAuditStore } from '../platform/audit/store';
import { createEventLog } from '../platform/events/event-log';
import { createEventsStore } from '../platform/events/store';

const POLL_OPTIONS = { timeout: 30_000 };
let server: ServiceEtcd;
let controller: AbortController;
let signal: AbortSignal;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.59.12' });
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

type Search = (
  text: string,
  cursor: string | undefined,
) => Promise<{ readonly names: readonly string[]; readonly nextCursor: string | null }>;

/** Asserts that one request is bounded, and that all pages together have each text's number of matches. */
const expectMatches = async (search: Search, counts: Readonly<Record<string, number>>) => {
  expect(await search('nowhere', undefined)).toEqual({ names: [], nextCursor: expect.any(String) });
  for (const [text, count] of Object.entries(counts)) {
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await search(text, cursor);
      names.push(...page.names);
      cursor = page.nextCursor;
    }
    expect([text, names.length, new Set(names).size]).toEqual([text, count, count]);
  }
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

it('searches the audit log', async () => {
  const etcd = server.client;
  const stores = mapAuditClasses((name) => createAuditStore(etcd, name));
  const log = createAuditLog({ stores, clock: systemClock, replica: 'n1' });
  const actor = { kind: 'session', name: 'ada', id: 'u1', role: 'admin' } as const;
  const append = (target: string) =>
    log.append({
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
  const search: Search = async (text, cursor) => {
    const { entries, nextCursor } = await log.list({ text, cursor, limit: 7 }, signal);
    return { names: entries.map(({ target }) => target), nextCursor };
  };
  await expectMatches(search, MATCH_COUNTS);
});

it('searches events', async () => {
  const store = createEventsStore(server.client);
  const clock = createFakeClock(Date.now());
  const log = createEventLog({ store, clock, logger: silentLogger, memberName: 'n1', signal });
  const events = [];
  for (const position of POSITIONS) {
    events.push(log.compose({ type: 'token.created', subject: 'token', detail: getText(position) }));
    await clock.advance(1_000);
  }
  for (let position = 0; position < events.length; position += 100)
    await server.client.txn({
      compares: [],
      then: await Promise.all(events.slice(position, position + 100).map((event) => store.toPut(event))),
    });
  const search: Search = async (text, cursor) => {
    const page = await log.list({ text, cursor, limit: 7 }, signal);
    return { names: page.events.map(({ detail }) => detail), nextCursor: page.nextCursor };
  };
  await expectMatches(search, MATCH_COUNTS);
});

it('searches jobs in any phase by payload, error and ID', async () => {
  const etcd = server.client;
  const stop = new AbortController();
  const run = async ({ n }: { n: number }) =>
    n % 500 === 77 ? Promise.reject(new Error(`the printer ${n} is on fire`)) : null;
  const kinds = [defineJobKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run })];
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal },
    { replica: 'n1', concurrency: 100, ttlSeconds: 30, kinds },
  );
  const jobs = createJobsService({ etcd, clock: systemClock, engine, replica: 'n1' });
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
  const searchJobs: Search = async (search, cursor) => {
    const page = await jobs.list({ search, limit: 100, ...(cursor === undefined ? {} : { cursor }) }, signal);
    return { names: page.jobs.map(({ id }) => id), nextCursor: page.nextCursor };
  };
  await enqueue(POSITIONS.slice(2_900), {});
  await expectMatches(searchJobs, {
    ...MATCH_COUNTS,
    'bra "übung': 1,
    'printer fire': 5,
    [ids[1_234] ?? '']: 1,
    [ids[199] ?? '']: 1,
  });
});
