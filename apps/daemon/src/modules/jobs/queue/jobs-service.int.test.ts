import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema, JobSchema } from '@quorate/core/api/jobs';
import { pageOf } from '@quorate/core/jobs/job-id';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind, type JobRun } from '../job-kind';
import { workersAre } from '../testing/workers-are';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 10_000, interval: 20 };
let server: TestEtcd;
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.42.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
  await server.clear();
});

const start = (replica: string, run: ((payload: unknown, run: JobRun) => Promise<string | number>) | null) => {
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run: run ?? (async () => 'never') })];
  const deps = {
    etcd: server.client,
    clock: systemClock,
    logger: silentLogger,
    random: Math.random,
    signal: over.signal,
  };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds: 2, kinds });
  const working = run === null ? Promise.resolve() : engine.work(openPass(stop.signal));
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
  });
  return createJobsService({ etcd: server.client, clock: systemClock, engine, replica });
};
const wish = (n: number, part: object = {}) => EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...part });
const by = (idempotencyKey: string | null = null) => ({ by: 'ada', identity: 'ada', idempotencyKey, signal: NEVER });
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('a job that is asked for', () => {
  it('is refused when its kind, its payload or its size does not fit', async () => {
    const jobs = start('n1', null);
    await expect(jobs.enqueue([EnqueueJobSchema.parse({ kind: 'http.no-such' })], by())).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await expect(jobs.enqueue([wish(1, { payload: { n: 'x' } })], by())).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await expect(jobs.enqueue([wish(1, { payload: { n: 1, x: 'y'.repeat(300_000) } })], by())).rejects.toMatchObject({
      code: 'PAYLOAD_TOO_LARGE',
    });
  });

  it('is taken with many others, each for a later time and in a queue of its own', async () => {
    const jobs = start('n1', null);
    const later = (n: number) => wish(n, { queue: `rack-${n}`, delay: '1h' });
    const inOneCall = await jobs.enqueue(
      Array.from({ length: 60 }, (_, n) => later(n)),
      by('many queues'),
    );
    // Callers of one moment share a transaction.
    const inManyCalls = await Promise.all(
      Array.from({ length: 60 }, async (_, n) => (await jobs.enqueue([later(n)], by()))[0]),
    );
    expect(new Set([...inOneCall, ...inManyCalls].map((one) => one?.job.id)).size).toBe(120);
    expect((await jobs.queues(NEVER)).length).toBe(60);
  });

  it('once with an idempotency key is there once, whoever repeats it where, in bulk too', async () => {
    const n1 = start('n1', null);
    const n2 = start('n2', null);
    const many = Array.from({ length: 200 }, (_, n) => wish(n));
    const answers = await Promise.all([
      n1.enqueue(many, by('k')),
      n2.enqueue(many, by('k')),
      n1.enqueue(many, by('k')),
    ]);
    const ids = answers.map((answer) => answer.map(({ job }) => job.id));
    expect(ids[1]).toEqual(ids[0]);
    expect(ids[2]).toEqual(ids[0]);
    expect(new Set(ids[0]).size).toBe(200);
    expect((await n1.queues(NEVER))[0]?.counts.queued).toBe(200);
    await expect(n2.enqueue([wish(1)], by('k'))).rejects.toMatchObject({ code: 'IDEMPOTENCY_MISMATCH' });
  });

  it('with a unique key is the one that is alive, and a new one when that is over', async () => {
    const idle = start('n1', null);
    const first = await Promise.all([1, 2, 3].map((n) => idle.enqueue([wish(n, { uniqueKey: 'nightly' })], by())));
    expect(new Set(first.map(([one]) => one?.job.id)).size).toBe(1);
    expect(first.filter(([one]) => one?.isNew)).toHaveLength(1);
    const id = first[0]?.[0]?.job.id ?? '';
    const working = start('n2', async () => 'done');
    await expect.poll(async () => (await working.show(id, NEVER)).phase, poll).toBe('succeeded');
    const [next] = await working.enqueue([wish(4, { uniqueKey: 'nightly' })], by());
    expect(next?.isNew).toBe(true);
  });
});

describe('a cancellation', () => {
  it('of a queued job that nobody works on takes place at once', async () => {
    const jobs = start('n1', null);
    const [one] = await jobs.enqueue([wish(1)], by());
    expect(await jobs.cancel(one?.job.id ?? '', NEVER)).toMatchObject({
      phase: 'cancelled',
      endedAt: expect.any(String),
    });
    await expect(jobs.cancel(one?.job.id ?? '', NEVER)).rejects.toMatchObject({
      code: 'JOB_NOT_ALLOWED',
      data: { phase: 'cancelled' },
    });
  });

  it('of a job that runs reaches its handler, on another replica too', async () => {
    const elsewhere = start('n1', (_, { signal }) => untilAborted(signal));
    const here = start('n2', null);
    const [one] = await here.enqueue([wish(1)], by());
    const id = one?.job.id ?? '';
    await expect.poll(async () => (await here.show(id, NEVER)).phase, poll).toBe('running');
    expect(await here.cancel(id, NEVER)).toMatchObject({
      phase: 'cancelled',
      history: [{ outcome: 'cancelled', replica: 'n1' }],
    });
    await expect.poll(async () => (await server.client.range({ prefix: keys.jobs.cancels })).kvs.length, poll).toBe(0);
    await elsewhere.retry(id, NEVER);
    await expect.poll(async () => (await here.show(id, NEVER)).phase, poll).toBe('running');
  });

  it('racing with claims ends each job exactly once, cancelled or run, never both', async () => {
    const ran: number[] = [];
    const working = start('n1', async (payload) => ran.push((payload as { n: number }).n));
    const asking = start('n2', null);
    await workersAre(server, 1);
    const cancelled: number[] = [];
    await Promise.all(
      Array.from({ length: 150 }, async (_, n) => {
        const [one] = await asking.enqueue([wish(n)], by());
        const job = await asking.cancel(one?.job.id ?? '', NEVER).catch(() => null);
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

  it('of a job that waits for its time leaves nothing behind', async () => {
    const jobs = start('n1', null);
    const [one] = await jobs.enqueue([wish(1, { delay: '1h' })], by());
    expect(one?.job.phase).toBe('scheduled');
    expect(await jobs.cancel(one?.job.id ?? '', NEVER)).toMatchObject({ phase: 'cancelled' });
    expect((await server.client.range({ prefix: keys.jobs.dues })).kvs).toEqual([]);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, cancelled: 1 });
  });
});

describe('the record of a job', () => {
  it('is listed page by page, each job once', async () => {
    const jobs = start('n1', null);
    await jobs.enqueue(
      Array.from({ length: 120 }, (_, n) => wish(n, { priority: n % 3 })),
      by(),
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
      const enqueue = async (count: number, part: object) => {
        const wishes = Array.from({ length: count }, (_, n) => wish(n, part));
        return (await jobs.enqueue(wishes, by())).map(({ job }) => job.id);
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

  it('is listed with a cursor from 0.3.2, but not with an expired or malformed cursor', async () => {
    const jobs = start('n1', null);
    await jobs.enqueue([wish(1), wish(2)], by());
    const cursor = (await jobs.list({ limit: 1 }, NEVER)).nextCursor ?? '';
    await jobs.enqueue([wish(3)], by());
    await server.client.compact((await server.client.status()).revision);
    await expect(jobs.list({ limit: 5, cursor }, NEVER)).rejects.toMatchObject({ code: 'CURSOR_EXPIRED' });
    await expect(jobs.list({ limit: 5, cursor: `${cursor}999999` }, NEVER)).rejects.toMatchObject({
      code: 'CURSOR_EXPIRED',
    });
    await expect(jobs.list({ limit: 5, cursor: `${cursor}x` }, NEVER)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    expect((await jobs.list({ limit: 5, cursor: cursor.replace(/!.*/, '') }, NEVER)).jobs).toHaveLength(2);
  });

  it('is found among very many others at once: those that run before all that wait, one of another queue behind them', async () => {
    const working = start('n1', (_, { signal }) => untilAborted(signal));
    const first = await working.enqueue(
      Array.from({ length: 12 }, (_, n) => wish(n, { priority: 0 })),
      by(),
    );
    await expect.poll(async () => (await working.queues(NEVER))[0]?.counts.running, poll).toBe(10);
    await working.enqueue(
      Array.from({ length: 300 }, (_, n) => wish(n)),
      by(),
    );
    const one = await working.list({ limit: 4 }, NEVER);
    const other = await working.list(
      { limit: 6, ...(one.nextCursor === null ? {} : { cursor: one.nextCursor }) },
      NEVER,
    );
    expect([...one.jobs, ...other.jobs].map(({ phase }) => phase)).toEqual(Array.from({ length: 10 }, () => 'running'));
    expect(new Set([...one.jobs, ...other.jobs].map(({ id }) => id)).size).toBe(10);
    const waiting = await working.list(
      { limit: 50, ...(other.nextCursor === null ? {} : { cursor: other.nextCursor }) },
      NEVER,
    );
    expect(waiting.jobs.slice(0, 2).every(({ id }) => first.some(({ job }) => job.id === id))).toBe(true);
    await working.enqueue([wish(1, { queue: 'other', delay: '1h' })], by());
    expect((await working.list({ limit: 5, queue: 'other' }, NEVER)).jobs).toMatchObject([
      { queue: 'other', phase: 'scheduled' },
    ]);
  });

  it('goes when it is deleted, and is counted no more', async () => {
    const jobs = start('n1', async () => 7);
    const [one] = await jobs.enqueue([wish(1)], by());
    const id = one?.job.id ?? '';
    await expect.poll(async () => (await jobs.show(id, NEVER)).result, poll).toBe(7);
    await jobs.remove(id, NEVER);
    await expect(jobs.show(id, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ succeeded: 0, queued: 0, running: 0 });
  });
});

describe('a job whose record cannot be read', () => {
  /** As versions without a bound of depth took them in. */
  const deep = (value: Uint8Array): string =>
    Buffer.from(value)
      .toString()
      .replace('{"n":1}', `{"n":${'['.repeat(2_120)}${']'.repeat(2_120)}}`);
  const torn = (value: Uint8Array): string => Buffer.from(value).toString().replace('{"n":1}', 'torn');
  const spoil = async (id: string, spoiled: (value: Uint8Array) => string): Promise<void> => {
    const { kvs } = await server.client.range({ prefix: keys.jobs.root });
    const kv = kvs.find(({ key }) => [keys.jobs.waiting(id), keys.jobs.page(pageOf(id))].includes(key));
    if (kv === undefined) throw new Error(`there is no ${id}`);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: kv.key, value: Buffer.from(spoiled(kv.value)), lease: kv.lease }],
    });
  };

  it.each([
    ['ready, and too deep', {}, deep],
    ['for later, and too deep', { delay: '1h' }, deep],
    ['ready, and no JSON', {}, torn],
    ['for later, and of another version', { delay: '1h' }, () => '{"v":7,"kind":"test.run"}'],
  ] as const)(
    'is listed among the others, and can be cancelled and deleted: one that is %s',
    async (_title, part, spoiled) => {
      const jobs = start('n1', null);
      const [one, other] = await jobs.enqueue([wish(1, part), wish(2, part)], by());
      const id = one?.job.id ?? '';
      await spoil(id, spoiled);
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
    },
  );

  it('is set aside by whoever would run it, and cannot be run again', async () => {
    const idle = start('n1', null);
    const [one] = await idle.enqueue([wish(1)], by());
    const id = one?.job.id ?? '';
    await spoil(id, deep);
    const working = start('n2', async () => 'never');
    await expect.poll(async () => (await working.show(id, NEVER)).phase, poll).toBe('quarantined');
    await expect(working.retry(id, NEVER)).rejects.toMatchObject({ code: 'JOB_NOT_ALLOWED' });
    await working.remove(id, NEVER);
    await expect(working.show(id, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
