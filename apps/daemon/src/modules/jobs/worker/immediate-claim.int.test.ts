// Tests immediate claims, where one transaction both creates and claims jobs. Runs in-process job engines against a
// real etcd.

import { setMaxListeners } from 'node:events';
import { JobRecordSchema } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import type { Guard } from '../lifecycle/enqueue';
import { createJobsEngine, type JobsEngine } from '../queue/engine';
import { changeQueue, findQueue } from '../store/queues-store';
import { findJob, readQueues } from '../store/read-store';
import { absent } from '../store/worker-store';
import { waitForWorkers } from '../testing/wait-for-workers';

const NEVER = new AbortController().signal;
let server: TestEtcd;
let clients: EtcdClient[] = [];
let stops: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.57.11' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(stops.map((stop) => stop()));
  for (const client of clients) client.close();
  stops = [];
  clients = [];
  await server.clear();
});

/**
 * Counters and hooks for immediate claims. `count` counts those that were sent, `held` those that succeeded, and
 * `claims` the ordinary claims. `before` runs before the request, and `after` before its response is returned.
 */
type ClaimSpy = {
  count: number;
  held: number;
  claims: number;
  before: () => Promise<unknown> | undefined;
  after: () => Promise<unknown> | undefined;
};

const hasPut = (ops: readonly Op[], prefix: string): boolean =>
  ops.some(({ kind, key }) => kind === 'put' && key.startsWith(prefix));

/** Wraps a real client to observe its claim transactions. */
const spyOnClaims = (client: EtcdClient, seen: ClaimSpy): EtcdClient => ({
  ...client,
  txn: async (txn, options) => {
    if (!hasPut(txn.then, keys.jobs.claims)) return client.txn(txn, options);
    if (!hasPut(txn.then, keys.jobs.pages) || hasPut(txn.then, keys.jobs.openPrefix)) {
      if (txn.then.some(({ kind }) => kind === 'get')) seen.claims += 1;
      return client.txn(txn, options);
    }
    seen.count += 1;
    await seen.before();
    const result = await client.txn(txn, options);
    if (result.succeeded) seen.held += 1;
    await seen.after();
    return result;
  },
});

type Handler = (payload: { n: number }, run: JobRun) => Promise<unknown>;

const start = (replica: string, handler: Handler, concurrency = 200) => {
  const seen: ClaimSpy = { count: 0, held: 0, claims: 0, before: () => undefined, after: () => undefined };
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const kind = defineJobKind({
    kind: 'test.run',
    schema: z.object({ n: z.number() }),
    run: async (payload, run) => (await handler(payload, run)) as string,
  });
  const engine = createJobsEngine(
    {
      etcd: spyOnClaims(client, seen),
      clock: systemClock,
      logger: silentLogger,
      random: Math.random,
      signal: shutdown.signal,
    },
    { replica, concurrency, ttlSeconds: 2, kinds: [kind] },
  );
  const working = engine.work(createTestPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    shutdown.abort();
  };
  stops.push(end);
  return { engine, seen, end };
};

const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
const newJob = async (engine: JobsEngine, n: number, overrides: object = {}) => ({
  queueId: await engine.queueId('default'),
  priority: 5,
  record: JobRecordSchema.parse({
    ...{
      v: 1,
      kind: 'test.run',
      queue: 'default',
      payload: { n },
      createdAtMs: Date.now(),
      createdBy: 'ada',
      attempts: 0,
    },
    ...{ retry: { attempts, first, factor, cap }, ...overrides },
  }),
});
const enqueue = async (engine: JobsEngine, n: number, overrides: object = {}): Promise<string> =>
  (await engine.enqueuer.enqueue([await newJob(engine, n, overrides)]))?.[0] ?? '';
const readPhase = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const readCounts = async () => (await readQueues(server.client, NEVER))[0]?.counts;
const readClaimKeys = async () => (await server.client.range({ prefix: keys.jobs.claims })).kvs;
const poll = { timeout: 20_000, interval: 20 };

/**
 * Enqueues jobs until one is claimed immediately, which shows that the worker's cache is ready. Returns the number of
 * enqueued jobs.
 */
const warmUp = async ({ engine, seen }: ReturnType<typeof start>): Promise<number> => {
  let sent = 0;
  await expect
    .poll(async () => {
      const id = await enqueue(engine, -1);
      sent += 1;
      await expect.poll(() => readPhase(id), poll).toBe('succeeded');
      return seen.held;
    }, poll)
    .toBeGreaterThan(0);
  seen.count = 0;
  seen.held = 0;
  seen.claims = 0;
  return sent;
};
const setPaused = async (isPaused: boolean): Promise<void> => {
  const queue = await findQueue(server.client, 'default', NEVER);
  if (queue === null || (await changeQueue(server.client, { queue, rules: { isPaused } }, NEVER)) === null)
    throw new Error('the queue changed meanwhile');
};
const createGate = () => {
  const opened = new AbortController();
  return { open: () => opened.abort(), passed: untilAborted(opened.signal) };
};

describe('jobs that are claimed immediately', () => {
  it('need only two transactions from enqueue to completion', async () => {
    const fences: string[] = [];
    const replica = start('n1', async (_, { fence }) => void fences.push(fence));
    await warmUp(replica);
    const before = (await server.client.range({ prefix: keys.jobs.workers })).revision;
    const id = await enqueue(replica.engine, 1);
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    const { revision } = await server.client.range({ prefix: keys.jobs.workers });
    expect([revision - before, fences.at(-1)]).toEqual([2n, String(before + 1n)]);
    expect([replica.seen.held, replica.seen.claims]).toEqual([1, 0]);
    expect((await findJob(server.client, id, NEVER))?.finishedRecord).toMatchObject({
      attempts: 1,
      fence: String(before + 1n),
    });
  });

  it('run once each when three replicas enqueue 2,000 jobs, some of them delayed', { tags: ['extended'] }, async () => {
    const seen: number[] = [];
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, async ({ n }) => void (n >= 0 && seen.push(n)), 50));
    await waitForWorkers(server, 3);
    let sent = 0;
    for (const replica of replicas) sent += await warmUp(replica);
    const callers = Array.from({ length: 40 }, async (_, caller) => {
      for (let index = 0; index < 50; index += 1)
        await enqueue(
          replicas[(caller + index) % 3]?.engine as JobsEngine,
          caller * 50 + index,
          index % 10 === 9 ? { runAtMs: 1 } : {},
        );
    });
    await Promise.all(callers);
    await expect.poll(async () => (await readCounts())?.succeeded, poll).toBe(2_000 + sent);
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 2_000 }, (_, n) => n));
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0, scheduled: 0 });
    expect(await readClaimKeys()).toEqual([]);
    for (const replica of replicas) expect(replica.seen.held).toBeGreaterThan(0);
  });

  it("commit together with the guard's operations, and are not created if the guard fails", async () => {
    const fences: string[] = [];
    const replica = start('n1', async (_, { fence }) => void fences.push(fence));
    await warmUp(replica);
    fences.length = 0;
    const key = `${keys.root}other/thing`;
    const guard: Guard = {
      compares: [absent(key)],
      ops: ([id = '']) => [{ kind: 'put', key, value: Buffer.from(id) }],
    };
    const [id = ''] = (await replica.engine.enqueuer.enqueue([await newJob(replica.engine, 1)], guard)) ?? [];
    expect(await replica.engine.enqueuer.enqueue([await newJob(replica.engine, 2)], guard)).toBeNull();
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    expect(fences).toEqual([String((await server.client.get(key))?.createRevision)]);
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0 });
  });

  it('run once even if the worker loses its lease before the commit', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }, { attempt }) => void runs.push(n, attempt));
    await warmUp(replica);
    const { seen, engine } = replica;
    runs.length = 0;
    seen.before = async () => {
      for (const { lease } of (await server.client.range({ prefix: keys.jobs.workers })).kvs)
        await server.client.leaseRevoke(lease);
    };
    const id = await enqueue(engine, 1);
    seen.before = () => undefined;
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    expect([runs, seen.count, seen.held]).toEqual([[1, 1], 1, 0]);
    expect(seen.claims).toBeGreaterThan(0);
    expect(await readClaimKeys()).toEqual([]);
  });

  it('stay queued until the queue is resumed if it is paused before the commit', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    await warmUp(replica);
    const { seen, engine } = replica;
    runs.length = 0;
    seen.before = () => setPaused(true);
    const id = await enqueue(engine, 1);
    seen.before = () => undefined;
    const other = await enqueue(engine, 2);
    expect([await readPhase(id), await readPhase(other), seen.held, runs]).toEqual(['queued', 'queued', 0, []]);
    await setPaused(false);
    await expect
      .poll(async () => [await readPhase(id), await readPhase(other)], poll)
      .toEqual(['succeeded', 'succeeded']);
    expect([...runs].sort()).toEqual([1, 2]);
  });

  it('are released if the worker stops before the response arrives', async () => {
    const replica = start('n1', ({ n }, { signal }) =>
      n < 0 ? Promise.resolve() : untilAborted(signal).then(() => Promise.reject(signal.reason)),
    );
    await warmUp(replica);
    const commitGate = createGate();
    const responseGate = createGate();
    replica.seen.after = () => {
      commitGate.open();
      return responseGate.passed;
    };
    const id = enqueue(replica.engine, 1);
    await commitGate.passed;
    const ended = replica.end();
    responseGate.open();
    await ended;
    expect(await findJob(server.client, await id, NEVER)).toMatchObject({
      phase: 'queued',
      record: { attempts: 0, history: [{ outcome: 'released' }] },
    });
    expect(await readClaimKeys()).toEqual([]);
  });
});

describe('an immediate claim while etcd is frozen', () => {
  it('is applied once if etcd resumes in time for a retry', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    await warmUp(replica);
    runs.length = 0;
    // Resume etcd when the transaction is retried.
    replica.seen.before = async () => (replica.seen.count > 1 ? thaw(server.pid()) : freeze(server.pid()));
    const id = await enqueue(replica.engine, 1);
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    expect([runs, replica.seen.claims]).toEqual([[1], 0]);
    expect(replica.seen.count).toBeGreaterThan(1);
  });

  it('restarts the worker if the result is unknown, and the job runs at most once', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    const sent = await warmUp(replica);
    runs.length = 0;
    const readWorkerKeys = async () =>
      (await server.client.range({ prefix: keys.jobs.workers, keysOnly: true })).kvs.map(({ key }) => key);
    const [before] = await readWorkerKeys();
    replica.seen.before = () => freeze(server.pid());
    const rejection = await enqueue(replica.engine, 1).then(
      () => null,
      (error: unknown) => error,
    );
    thaw(server.pid());
    replica.seen.before = () => undefined;
    expect(rejection).toMatchObject({ data: { outcome: 'unknown' } });
    await expect.poll(async () => (await readWorkerKeys()).some((key) => key !== before), poll).toBe(true);
    const last = await enqueue(replica.engine, 2);
    await expect.poll(() => readPhase(last), poll).toBe('succeeded');
    await expect
      .poll(async () => ({ ...(await readCounts()), claims: (await readClaimKeys()).length }), poll)
      .toMatchObject({ queued: 0, running: 0, claims: 0 });
    const written = ((await readCounts())?.succeeded ?? 0) - sent - 1;
    expect([0, 1]).toContain(written);
    expect([...runs].sort()).toEqual(written === 1 ? [1, 2] : [2]);
  });
});
