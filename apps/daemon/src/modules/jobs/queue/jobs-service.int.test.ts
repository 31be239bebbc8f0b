// Tests the jobs service with in-process job engines against a real etcd. A replica that is started without a handler
// has no worker, so its jobs stay queued.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema, JobSchema } from '@quorate/core/api/jobs';
import { getPageName } from '@quorate/core/jobs/job-id';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import { waitForWorkers } from '../testing/wait-for-workers';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 10_000, interval: 20 };
let server: ServiceEtcd;
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

const start = (replica: string, run: ((payload: unknown, run: JobRun) => Promise<string | number>) | null) => {
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const kinds = [
    defineJobKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run: run ?? (async () => 'never') }),
  ];
  const deps = {
    etcd: server.client,
    clock: systemClock,
    logger: silentLogger,
    random: Math.random,
    signal: shutdown.signal,
  };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds: 2, kinds });
  const working = run === null ? Promise.resolve() : engine.work(createTestPass(stop.signal));
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  return createJobsService({ etcd: server.client, clock: systemClock, engine, replica });
};
const jobRequest = (n: number, overrides: object = {}) =>
  EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...overrides });
const caller = (idempotencyKey: string | null = null) => ({
  by: 'ada',
  identity: 'ada',
  idempotencyKey,
  signal: NEVER,
});
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('enqueueing', () => {
  it('rejects an unknown built-in kind, an invalid payload and an oversized payload', async () => {
    const jobs = start('n1', null);
    await expect(jobs.enqueue([EnqueueJobSchema.parse({ kind: 'http.no-such' })], caller())).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await expect(jobs.enqueue([jobRequest(1, { payload: { n: 'x' } })], caller())).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await expect(
      jobs.enqueue([jobRequest(1, { payload: { n: 1, x: 'y'.repeat(300_000) } })], caller()),
    ).rejects.toMatchObject({
      code: 'PAYLOAD_TOO_LARGE',
    });
  });

  it('accepts many delayed jobs that each have their own queue', async () => {
    const jobs = start('n1', null);
    const later = (n: number) => jobRequest(n, { queue: `rack-${n}`, delay: '1h' });
    const inOneCall = await jobs.enqueue(
      Array.from({ length: 60 }, (_, n) => later(n)),
      caller('many queues'),
    );
    // Concurrent callers share a transaction.
    const inManyCalls = await Promise.all(
      Array.from({ length: 60 }, async (_, n) => (await jobs.enqueue([later(n)], caller()))[0]),
    );
    expect(new Set([...inOneCall, ...inManyCalls].map((result) => result?.job.id)).size).toBe(120);
    expect((await jobs.queues(NEVER)).length).toBe(60);
  });

  it('creates jobs once per idempotency key, across replicas and in bulk', async () => {
    const n1 = start('n1', null);
    const n2 = start('n2', null);
    const many = Array.from({ length: 200 }, (_, n) => jobRequest(n));
    const responses = await Promise.all([
      n1.enqueue(many, caller('k')),
      n2.enqueue(many, caller('k')),
      n1.enqueue(many, caller('k')),
    ]);
    const ids = responses.map((response) => response.map(({ job }) => job.id));
    expect(ids[1]).toEqual(ids[0]);
    expect(ids[2]).toEqual(ids[0]);
    expect(new Set(ids[0]).size).toBe(200);
    expect((await n1.queues(NEVER))[0]?.counts.queued).toBe(200);
    await expect(n2.enqueue([jobRequest(1)], caller('k'))).rejects.toMatchObject({ code: 'IDEMPOTENCY_MISMATCH' });
  });

  it('returns the unfinished job with the same unique key, and creates a new job after it finishes', async () => {
    const idle = start('n1', null);
    const first = await Promise.all(
      [1, 2, 3].map((n) => idle.enqueue([jobRequest(n, { uniqueKey: 'nightly' })], caller())),
    );
    expect(new Set(first.map(([result]) => result?.job.id)).size).toBe(1);
    expect(first.filter(([result]) => result?.isNew)).toHaveLength(1);
    const id = first[0]?.[0]?.job.id ?? '';
    const working = start('n2', async () => 'done');
    await expect.poll(async () => (await working.show(id, NEVER)).phase, poll).toBe('succeeded');
    const [next] = await working.enqueue([jobRequest(4, { uniqueKey: 'nightly' })], caller());
    expect(next?.isNew).toBe(true);
  });
});

describe('canceling', () => {
  it('cancels a queued job immediately', async () => {
    const jobs = start('n1', null);
    const [result] = await jobs.enqueue([jobRequest(1)], caller());
    expect(await jobs.cancel(result?.job.id ?? '', NEVER)).toMatchObject({
      phase: 'cancelled',
      endedAt: expect.any(String),
    });
    await expect(jobs.cancel(result?.job.id ?? '', NEVER)).rejects.toMatchObject({
      code: 'JOB_NOT_ALLOWED',
      data: { phase: 'cancelled' },
    });
  });

  it('succeeds if an earlier attempt of the same request has made the change', async () => {
    const jobs = start('n1', null);
    const id = (await jobs.enqueue([jobRequest(1)], caller()))[0]?.job.id ?? '';
    await jobs.cancel(id, NEVER, { isRetry: true });
    expect(await jobs.cancel(id, NEVER, { isRetry: true })).toMatchObject({ phase: 'cancelled' });
    await jobs.retry(id, NEVER, { isRetry: true });
    expect(await jobs.retry(id, NEVER, { isRetry: true })).toMatchObject({ phase: 'queued' });
    await expect(jobs.retry(id, NEVER)).rejects.toMatchObject({ code: 'JOB_NOT_ALLOWED' });
  });

  it('aborts the handler of a running job on another replica', async () => {
    const workerReplica = start('n1', (_, { signal }) => untilAborted(signal));
    const apiReplica = start('n2', null);
    const [result] = await apiReplica.enqueue([jobRequest(1)], caller());
    const id = result?.job.id ?? '';
    await expect.poll(async () => (await apiReplica.show(id, NEVER)).phase, poll).toBe('running');
    expect(await apiReplica.cancel(id, NEVER)).toMatchObject({
      phase: 'cancelled',
      history: [{ outcome: 'cancelled', replica: 'n1' }],
    });
    await expect.poll(async () => (await server.client.range({ prefix: keys.jobs.cancels })).kvs.length, poll).toBe(0);
    await workerReplica.retry(id, NEVER);
    await expect.poll(async () => (await apiReplica.show(id, NEVER)).phase, poll).toBe('running');
  });

  it('either cancels or runs each job, never both, when it races with claims', async () => {
    const ran: number[] = [];
    const working = start('n1', async (payload) => ran.push((payload as { n: number }).n));
    const apiReplica = start('n2', null);
    await waitForWorkers(server, 1);
    const cancelled: number[] = [];
    await Promise.all(
      Array.from({ length: 150 }, async (_, n) => {
        const [result] = await apiReplica.enqueue([jobRequest(n)], caller());
        const job = await apiReplica.cancel(result?.job.id ?? '', NEVER).catch(() => null);
        if (job?.phase === 'cancelled' && job.startedAt === null) cancelled.push(n);
      }),
    );
    await expect
      .poll(async () => (await working.queues(NEVER))[0]?.counts, poll)
      .toMatchObject({ queued: 0, running: 0 });
    const counts = (await working.queues(NEVER))[0]?.counts;
    expect((counts?.succeeded ?? 0) + (counts?.cancelled ?? 0)).toBe(150);
    expect(ran.filter((n) => cancelled.includes(n))).toEqual([]);
    expect(new Set(ran).size).toBe(ran.length);
  });

  it('removes the due key of a delayed job', async () => {
    const jobs = start('n1', null);
    const [result] = await jobs.enqueue([jobRequest(1, { delay: '1h' })], caller());
    expect(result?.job.phase).toBe('scheduled');
    expect(await jobs.cancel(result?.job.id ?? '', NEVER)).toMatchObject({ phase: 'cancelled' });
    expect((await server.client.range({ prefix: keys.jobs.duePrefix })).kvs).toEqual([]);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, cancelled: 1 });
  });
});

describe('a stored job', () => {
  it('is listed exactly once across pages', async () => {
    const jobs = start('n1', null);
    await jobs.enqueue(
      Array.from({ length: 120 }, (_, n) => jobRequest(n, { priority: n % 3 })),
      caller(),
    );
    const seen: string[] = [];
    let cursor: string | undefined;
    do {
      const page: Awaited<ReturnType<typeof jobs.list>> = await jobs.list(
        { limit: 50, phase: 'queued', ...(cursor === undefined ? {} : { cursor }) },
        NEVER,
      );
      for (const job of page.jobs) seen.push(JobSchema.parse(job).id);
      cursor = page.nextCursor ?? undefined;
    } while (cursor !== undefined);
    expect(new Set(seen).size).toBe(120);
    expect(seen).toHaveLength(120);
  });

  it.each([{}, { queue: 'few' }])(
    'is listed exactly once although jobs change phase between pages, with the filter %j',
    async (filter) => {
      const jobs = start('n1', null);
      const otherReplica = start('n2', null);
      const enqueue = async (count: number, overrides: object) => {
        const requests = Array.from({ length: count }, (_, n) => jobRequest(n, overrides));
        return (await jobs.enqueue(requests, caller())).map(({ job }) => job.id);
      };
      const cancelled = await enqueue(3, { queue: 'few' });
      const queued = await enqueue(6, { queue: 'few' });
      const scheduled = await enqueue(2, { queue: 'few', delay: '1h' });
      // With this many other jobs in a phase, the list relies on the counts to skip that phase.
      const others = await enqueue(110, { delay: '1h', priority: 0 });
      const newer = await enqueue(110, { queue: 'many', delay: '1h' });
      for (const id of cancelled) await jobs.cancel(id, NEVER);

      let page = await jobs.list({ ...filter, limit: 4 }, NEVER);
      const seen = page.jobs.map(({ id }) => id);
      for (const id of [...queued, ...scheduled]) await jobs.cancel(id, NEVER);
      for (const id of cancelled) await jobs.retry(id, NEVER);
      while (page.nextCursor !== null) {
        page = await otherReplica.list({ ...filter, limit: 20, cursor: page.nextCursor }, NEVER);
        seen.push(...page.jobs.map(({ id }) => id));
      }
      expect(seen.toSorted()).toEqual(
        [...cancelled, ...queued, ...scheduled, ...('queue' in filter ? [] : [...others, ...newer])].toSorted(),
      );
    },
  );

  it('is not listed with an expired or malformed cursor', async () => {
    const jobs = start('n1', null);
    await jobs.enqueue([jobRequest(1), jobRequest(2)], caller());
    const cursor = (await jobs.list({ limit: 1 }, NEVER)).nextCursor ?? '';
    await jobs.enqueue([jobRequest(3)], caller());
    await server.client.compact((await server.client.status()).revision);
    await expect(jobs.list({ limit: 5, cursor }, NEVER)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
    await expect(jobs.list({ limit: 5, cursor: `${cursor}999999` }, NEVER)).rejects.toMatchObject({
      code: 'CURSOR_EXPIRED',
    });
    await expect(jobs.list({ limit: 5, cursor: `${cursor}x` }, NEVER)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('is listed in phase order among many others, and can be found by queue', async () => {
    const working = start('n1', (_, { signal }) => untilAborted(signal));
    const first = await working.enqueue(
      Array.from({ length: 12 }, (_, n) => jobRequest(n, { priority: 0 })),
      caller(),
    );
    await expect.poll(async () => (await working.queues(NEVER))[0]?.counts.running, poll).toBe(10);
    await working.enqueue(
      Array.from({ length: 300 }, (_, n) => jobRequest(n)),
      caller(),
    );
    const result = await working.list({ limit: 4 }, NEVER);
    const other = await working.list(
      { limit: 6, ...(result.nextCursor === null ? {} : { cursor: result.nextCursor }) },
      NEVER,
    );
    expect([...result.jobs, ...other.jobs].map(({ phase }) => phase)).toEqual(
      Array.from({ length: 10 }, () => 'running'),
    );
    expect(new Set([...result.jobs, ...other.jobs].map(({ id }) => id)).size).toBe(10);
    const waiting = await working.list(
      { limit: 50, ...(other.nextCursor === null ? {} : { cursor: other.nextCursor }) },
      NEVER,
    );
    expect(waiting.jobs.slice(0, 2).every(({ id }) => first.some(({ job }) => job.id === id))).toBe(true);
    await working.enqueue([jobRequest(1, { queue: 'other', delay: '1h' })], caller());
    expect((await working.list({ limit: 5, queue: 'other' }, NEVER)).jobs).toMatchObject([
      { queue: 'other', phase: 'scheduled' },
    ]);
  });

  it('is no longer found or counted after it is deleted', async () => {
    const jobs = start('n1', async () => 7);
    const [result] = await jobs.enqueue([jobRequest(1)], caller());
    const id = result?.job.id ?? '';
    await expect.poll(async () => (await jobs.show(id, NEVER)).result, poll).toBe(7);
    await jobs.remove(id, NEVER);
    await expect(jobs.show(id, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ succeeded: 0, queued: 0, running: 0 });
  });
});

describe('a job whose record cannot be read', () => {
  /** Nests the payload too deeply, which versions without a depth limit accepted. */
  const nestTooDeeply = (value: Uint8Array): string =>
    Buffer.from(value)
      .toString()
      .replace('{"n":1}', `{"n":${'['.repeat(2_120)}${']'.repeat(2_120)}}`);
  const breakJson = (value: Uint8Array): string => Buffer.from(value).toString().replace('{"n":1}', 'torn');
  const corruptJob = async (id: string, corrupt: (value: Uint8Array) => string): Promise<void> => {
    const { kvs } = await server.client.range({ prefix: keys.jobs.root });
    const kv = kvs.find(({ key }) => key === keys.jobs.page(getPageName(id)));
    if (kv === undefined) throw new Error(`there is no ${id}`);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: kv.key, value: Buffer.from(corrupt(kv.value)), lease: kv.lease }],
    });
  };

  it.each([
    ['queued and nested too deeply', {}, nestTooDeeply, {}],
    ['delayed and nested too deeply', { delay: '1h' }, nestTooDeeply, { delay: '1h' }],
    ['queued and not valid JSON', {}, breakJson, {}],
    ['delayed and of an unknown version', { delay: '1h' }, () => '{"v":7,"kind":"test.run"}', { delay: '2h' }],
  ] as const)('can be listed, canceled and deleted if it is %s', async (...testCase) => {
    const [, overrides, corrupt, ofOther] = testCase;
    const jobs = start('n1', null);
    const [result, other] = await jobs.enqueue([jobRequest(1, overrides), jobRequest(2, ofOther)], caller());
    const id = result?.job.id ?? '';
    await corruptJob(id, corrupt);
    const { jobs: listed } = await jobs.list({ limit: 50 }, NEVER);
    expect(listed.map((job) => [JobSchema.parse(job).id, job.error?.code])).toEqual(
      expect.arrayContaining([
        [id, 'RECORD_UNREADABLE'],
        [other?.job.id, undefined],
      ]),
    );
    expect(await jobs.show(id, NEVER)).toMatchObject({ payload: {}, error: { code: 'RECORD_UNREADABLE' } });
    expect(await jobs.cancel(id, NEVER)).toMatchObject({ phase: 'cancelled' });
    await jobs.remove(id, NEVER);
    expect((await jobs.list({ limit: 50 }, NEVER)).jobs).toHaveLength(1);
  });

  it('is quarantined by the worker that claims it, and cannot be retried', async () => {
    const idle = start('n1', null);
    const [result] = await idle.enqueue([jobRequest(1)], caller());
    const id = result?.job.id ?? '';
    await corruptJob(id, nestTooDeeply);
    const working = start('n2', async () => 'never');
    await expect.poll(async () => (await working.show(id, NEVER)).phase, poll).toBe('quarantined');
    await expect(working.retry(id, NEVER)).rejects.toMatchObject({ code: 'JOB_NOT_ALLOWED' });
    await working.remove(id, NEVER);
    await expect(working.show(id, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
