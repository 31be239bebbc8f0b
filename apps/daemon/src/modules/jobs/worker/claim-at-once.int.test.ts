import { setMaxListeners } from 'node:events';
import { JobRecordSchema } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind, type JobRun } from '../job-kind';
import { createJobsEngine, type JobsEngine } from '../queue/engine';
import type { Guard } from '../queue/enqueue';
import { changeQueue, findQueue } from '../store/queues-store';
import { findJob, readQueues } from '../store/read-store';
import { absent } from '../store/worker-store';
import { workersAre } from '../testing/workers-are';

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

/** What is seen of each transaction that writes jobs and their claim: `before` it goes to etcd, and `after` its answer, before that is handed on. */
type Seen = {
  count: number;
  held: number;
  claims: number;
  before: () => Promise<unknown> | undefined;
  after: () => Promise<unknown> | undefined;
};

const hasPut = (ops: readonly Op[], prefix: string): boolean =>
  ops.some(({ kind, key }) => kind === 'put' && key.startsWith(prefix));

/** The real client, looked at on the way. */
const watched = (client: EtcdClient, seen: Seen): EtcdClient => ({
  ...client,
  txn: async (txn, options) => {
    if (!hasPut(txn.then, keys.jobs.claims)) return client.txn(txn, options);
    if (!hasPut(txn.then, keys.jobs.pages) || hasPut(txn.then, keys.jobs.opens)) {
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
  const seen: Seen = { count: 0, held: 0, claims: 0, before: () => undefined, after: () => undefined };
  const client = server.connect();
  clients.push(client);
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const kind = anyKind({
    kind: 'test.run',
    schema: z.object({ n: z.number() }),
    run: async (payload, run) => (await handler(payload, run)) as string,
  });
  const engine = createJobsEngine(
    { etcd: watched(client, seen), clock: systemClock, logger: silentLogger, random: Math.random, signal: over.signal },
    { replica, concurrency, ttlSeconds: 2, kinds: [kind] },
  );
  const working = engine.work(openPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    over.abort();
  };
  stops.push(end);
  return { engine, seen, end };
};

const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
const newJob = async (engine: JobsEngine, n: number, part: object = {}) => ({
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
    ...{ retry: { attempts, first, factor, cap }, ...part },
  }),
});
const enqueue = async (engine: JobsEngine, n: number, part: object = {}): Promise<string> =>
  (await engine.enqueuer.enqueue([await newJob(engine, n, part)]))?.[0] ?? '';
const phaseOf = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const countsOf = async () => (await readQueues(server.client, NEVER))[0]?.counts;
const claimsNow = async () => (await server.client.range({ prefix: keys.jobs.claims })).kvs;
const poll = { timeout: 20_000, interval: 20 };

/** Jobs go through until one is claimed at once: then the worker knows its queues and what waits. Gives how many went. */
const warm = async ({ engine, seen }: ReturnType<typeof start>): Promise<number> => {
  let sent = 0;
  await expect
    .poll(async () => {
      const id = await enqueue(engine, -1);
      sent += 1;
      await expect.poll(() => phaseOf(id), poll).toBe('succeeded');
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
const gate = () => {
  const opened = new AbortController();
  return { open: () => opened.abort(), passed: untilAborted(opened.signal) };
};

describe('jobs that are claimed in the transaction that writes them', () => {
  it('cost two transactions from being taken in to their end', async () => {
    const fences: string[] = [];
    const replica = start('n1', async (_, { fence }) => void fences.push(fence));
    await warm(replica);
    const before = (await server.client.range({ prefix: keys.jobs.workers })).revision;
    const id = await enqueue(replica.engine, 1);
    await expect.poll(() => phaseOf(id), poll).toBe('succeeded');
    const { revision } = await server.client.range({ prefix: keys.jobs.workers });
    expect([revision - before, fences.at(-1)]).toEqual([2n, String(before + 1n)]);
    expect([replica.seen.held, replica.seen.claims]).toEqual([1, 0]);
    expect((await findJob(server.client, id, NEVER))?.over).toMatchObject({ attempts: 1, fence: String(before + 1n) });
  });

  it('run once each, two thousand of them from three replicas, among others that wait', async () => {
    const seen: number[] = [];
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, async ({ n }) => void (n >= 0 && seen.push(n)), 50));
    await workersAre(server, 3);
    let sent = 0;
    for (const replica of replicas) sent += await warm(replica);
    const callers = Array.from({ length: 40 }, async (_, caller) => {
      for (let at = 0; at < 50; at += 1)
        await enqueue(
          replicas[(caller + at) % 3]?.engine as JobsEngine,
          caller * 50 + at,
          at % 10 === 9 ? { runAtMs: 1 } : {},
        );
    });
    await Promise.all(callers);
    await expect.poll(async () => (await countsOf())?.succeeded, poll).toBe(2_000 + sent);
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 2_000 }, (_, n) => n));
    expect(await countsOf()).toMatchObject({ queued: 0, running: 0, scheduled: 0 });
    expect(await claimsNow()).toEqual([]);
    for (const replica of replicas) expect(replica.seen.held).toBeGreaterThan(0);
  });

  it('begin with what their caller writes beside them, in one commit, and not at all where its condition does not hold', async () => {
    const fences: string[] = [];
    const replica = start('n1', async (_, { fence }) => void fences.push(fence));
    await warm(replica);
    fences.length = 0;
    const key = `${keys.root}other/thing`;
    const guard: Guard = {
      compares: [absent(key)],
      ops: ([id = '']) => [{ kind: 'put', key, value: Buffer.from(id) }],
    };
    const [id = ''] = (await replica.engine.enqueuer.enqueue([await newJob(replica.engine, 1)], guard)) ?? [];
    expect(await replica.engine.enqueuer.enqueue([await newJob(replica.engine, 2)], guard)).toBeNull();
    await expect.poll(() => phaseOf(id), poll).toBe('succeeded');
    expect(fences).toEqual([String((await server.client.get(key))?.createRevision)]);
    expect(await countsOf()).toMatchObject({ queued: 0, running: 0 });
  });

  it('run once although their worker has lost its lease before the commit', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }, { attempt }) => void runs.push(n, attempt));
    await warm(replica);
    const { seen, engine } = replica;
    runs.length = 0;
    seen.before = async () => {
      for (const { lease } of (await server.client.range({ prefix: keys.jobs.workers })).kvs)
        await server.client.leaseRevoke(lease);
    };
    const id = await enqueue(engine, 1);
    seen.before = () => undefined;
    await expect.poll(() => phaseOf(id), poll).toBe('succeeded');
    expect([runs, seen.count, seen.held]).toEqual([[1, 1], 1, 0]);
    expect(seen.claims).toBeGreaterThan(0);
    expect(await claimsNow()).toEqual([]);
  });

  it('do not begin when the queue is paused before the commit, until it is not', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    await warm(replica);
    const { seen, engine } = replica;
    runs.length = 0;
    seen.before = () => setPaused(true);
    const id = await enqueue(engine, 1);
    seen.before = () => undefined;
    const other = await enqueue(engine, 2);
    expect([await phaseOf(id), await phaseOf(other), seen.held, runs]).toEqual(['queued', 'queued', 0, []]);
    await setPaused(false);
    await expect.poll(async () => [await phaseOf(id), await phaseOf(other)], poll).toEqual(['succeeded', 'succeeded']);
    expect([...runs].sort()).toEqual([1, 2]);
  });

  it('are handed back when the worker stops before the answer is here', async () => {
    const replica = start('n1', ({ n }, { signal }) =>
      n < 0 ? Promise.resolve() : untilAborted(signal).then(() => Promise.reject(signal.reason)),
    );
    await warm(replica);
    const held = gate();
    const answered = gate();
    replica.seen.after = () => {
      held.open();
      return answered.passed;
    };
    const id = enqueue(replica.engine, 1);
    await held.passed;
    const ended = replica.end();
    answered.open();
    await ended;
    expect(await findJob(server.client, await id, NEVER)).toMatchObject({
      phase: 'queued',
      record: { attempts: 0, history: [{ outcome: 'handed-back' }] },
    });
    expect(await claimsNow()).toEqual([]);
  });
});

describe('a claim together with its jobs while etcd stands still', () => {
  it('is told apart from its copies when etcd goes on in time', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    await warm(replica);
    runs.length = 0;
    // The second copy finds it going on.
    replica.seen.before = async () => (replica.seen.count > 1 ? thaw(server.pid()) : freeze(server.pid()));
    const id = await enqueue(replica.engine, 1);
    await expect.poll(() => phaseOf(id), poll).toBe('succeeded');
    expect([runs, replica.seen.claims]).toEqual([[1], 0]);
    expect(replica.seen.count).toBeGreaterThan(1);
  });

  it('ends the worker when nobody knows what became of it, and the job runs once or not at all', async () => {
    const runs: number[] = [];
    const replica = start('n1', async ({ n }) => void runs.push(n));
    const sent = await warm(replica);
    runs.length = 0;
    const workersOf = async () =>
      (await server.client.range({ prefix: keys.jobs.workers, keysOnly: true })).kvs.map(({ key }) => key);
    const [before] = await workersOf();
    replica.seen.before = () => freeze(server.pid());
    const refused = await enqueue(replica.engine, 1).then(
      () => null,
      (error: unknown) => error,
    );
    thaw(server.pid());
    replica.seen.before = () => undefined;
    expect(refused).toMatchObject({ data: { outcome: 'unknown' } });
    await expect.poll(async () => (await workersOf()).some((key) => key !== before), poll).toBe(true);
    const last = await enqueue(replica.engine, 2);
    await expect.poll(() => phaseOf(last), poll).toBe('succeeded');
    await expect
      .poll(async () => ({ ...(await countsOf()), claims: (await claimsNow()).length }), poll)
      .toMatchObject({ queued: 0, running: 0, claims: 0 });
    const written = ((await countsOf())?.succeeded ?? 0) - sent - 1;
    expect([0, 1]).toContain(written);
    expect([...runs].sort()).toEqual(written === 1 ? [1, 2] : [2]);
  });
});
