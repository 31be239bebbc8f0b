// Tests job dependencies (`after`) with in-process job engines against a real etcd. A replica that is started without a
// handler has no worker.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { findJob } from '../store/read-store';
import { joinWrites, putFinished } from '../store/records';
import { createWriteChannel } from '../store/write-channel';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
setMaxListeners(0, NEVER);
let server: ServiceEtcd;
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.47.13' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

type Handler = (payload: { n: number }, run: JobRun) => Promise<unknown>;
type TimeOptions = { readonly clock: Clock; readonly ttlSeconds: number };
/** A fast clock, for tests that wait for the sweep, which runs every five seconds. */
const fastTime = (): TimeOptions => ({ clock: createAcceleratedClock(5), ttlSeconds: 10 });
const start = (
  replica: string,
  run: Handler | null,
  { clock, ttlSeconds }: TimeOptions = { clock: systemClock, ttlSeconds: 2 },
) => {
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const client = server.connect();
  const kinds = [
    defineJobKind({
      kind: 'test.run',
      schema: z.object({ n: z.number() }),
      run: async (payload, jobRun) => ((await run?.(payload, jobRun)) ?? null) as null,
    }),
  ];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = run === null ? Promise.resolve() : engine.work(createTestPass(stop.signal));
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
    client.close();
  });
  const jobs = createJobsService({ etcd: client, clock, engine, replica });
  const enqueue = async (n: number, overrides: object = {}): Promise<string> => {
    const [result] = await jobs.enqueue(
      [EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...overrides })],
      caller(),
    );
    return result?.job.id ?? '';
  };
  return { jobs, enqueue };
};
const caller = (idempotencyKey: string | null = null) => ({
  by: 'ada',
  identity: 'ada',
  idempotencyKey,
  signal: NEVER,
});
const readPhase = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const readCounts = async (jobs: JobsService) => (await jobs.queues(NEVER))[0]?.counts ?? { succeeded: 0 };
const countEdges = async () => (await server.client.range({ prefix: keys.jobs.dependents, keysOnly: true })).kvs.length;
const FINAL = { retry: { attempts: 1 } };

describe('a job with dependencies', () => {
  it('runs only after its dependencies have succeeded, along a chain', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => void seen.push(n));
    const ids: string[] = [];
    for (let n = 0; n < 6; n += 1) ids.push(await enqueue(n, n === 0 ? { delay: '300ms' } : { after: [ids[n - 1]] }));
    expect(await jobs.show(ids[5] ?? '', NEVER)).toMatchObject({ phase: 'scheduled', after: [ids[4]] });
    await expect.poll(() => readPhase(ids[5] ?? ''), poll).toBe('succeeded');
    expect(seen).toEqual([0, 1, 2, 3, 4, 5]);
    expect(await countEdges()).toBe(0);
    expect((await jobs.show(ids[5] ?? '', NEVER)).after).toEqual([ids[4]]);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, running: 0, succeeded: 6 });
  });

  it('waits for 50 dependencies and releases each of its 50 dependents once', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => void seen.push(n));
    start('n2', async ({ n }) => void seen.push(n));
    const before = await Promise.all(Array.from({ length: 50 }, (_, n) => enqueue(n)));
    const middle = await enqueue(50, { after: before });
    await Promise.all(Array.from({ length: 50 }, (_, n) => enqueue(51 + n, { after: [middle] })));
    await expect.poll(async () => (await readCounts(jobs)).succeeded, { timeout: 30_000, interval: 50 }).toBe(101);
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 101 }, (_, n) => n));
    expect(seen.indexOf(50)).toBe(50);
    expect(await countEdges()).toBe(0);
  });

  it('waits for both its dependencies and its delay', async () => {
    const { enqueue } = start('n1', async () => undefined);
    const first = await enqueue(1);
    const later = await enqueue(2, { after: [first], delay: '1500ms' });
    await expect.poll(() => readPhase(first), poll).toBe('succeeded');
    await expect.poll(countEdges, poll).toBe(0);
    expect(await readPhase(later)).toBe('scheduled');
    const slow = await enqueue(3, { delay: '600ms' });
    const soon = await enqueue(4, { after: [slow], delay: '10ms' });
    await expect.poll(() => readPhase(soon), poll).toBe('succeeded');
    await expect.poll(() => readPhase(later), poll).toBe('succeeded');
  });

  it('remembers a dependency that succeeded, even if that job is deleted before the others finish', async () => {
    const { enqueue, jobs } = start('n1', async () => undefined);
    const done = await enqueue(1);
    await expect.poll(() => readPhase(done), poll).toBe('succeeded');
    const only = await enqueue(2, { after: [done, done] });
    await expect.poll(() => readPhase(only), poll).toBe('succeeded');
    const slow = await enqueue(3, { delay: '700ms' });
    const quick = await enqueue(4);
    const both = await enqueue(5, { after: [slow, quick] });
    await expect.poll(countEdges, poll).toBe(1);
    await jobs.remove(quick, NEVER);
    await expect.poll(() => readPhase(both), poll).toBe('succeeded');
  });
});

describe('a job whose dependency does not succeed', () => {
  it('is canceled transitively, with an error that names the direct dependency', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => {
      seen.push(n);
      if (n === 0) throw new Error('no luck');
    });
    const root = await enqueue(0, { ...FINAL, delay: '200ms' });
    const child = await enqueue(1, { after: [root], uniqueKey: 'child' });
    const grandchild = await enqueue(2, { after: [child] });
    await expect.poll(() => readPhase(grandchild), poll).toBe('cancelled');
    expect(await jobs.show(child, NEVER)).toMatchObject({
      phase: 'cancelled',
      error: { code: 'DEPENDENCY_FAILED', message: expect.stringContaining(root) },
    });
    expect(await jobs.show(grandchild, NEVER)).toMatchObject({ error: { message: expect.stringContaining(child) } });
    expect(seen).toEqual([0]);
    expect(await countEdges()).toBe(0);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, failed: 1, cancelled: 2 });
    // Retrying the dependency does not affect its dependents, which can be retried separately.
    await jobs.retry(root, NEVER);
    await expect.poll(() => seen.length, poll).toBe(2);
    expect(await readPhase(child)).toBe('cancelled');
    await jobs.retry(child, NEVER);
    await expect.poll(() => readPhase(child), poll).toBe('succeeded');
  });

  it('is canceled in the same call that cancels the dependency', async () => {
    const { enqueue, jobs } = start('n1', null);
    const first = await enqueue(1);
    const second = await enqueue(2, { after: [first] });
    await jobs.cancel(first, NEVER);
    expect(await readPhase(second)).toBe('cancelled');
    const waiting = await enqueue(3, { delay: '1h' });
    const dependent = await enqueue(4, { after: [waiting] });
    const last = await enqueue(5, { after: [dependent] });
    await jobs.cancel(dependent, NEVER);
    expect(await readPhase(last)).toBe('cancelled');
    expect(await readPhase(waiting)).toBe('scheduled');
    expect(await countEdges()).toBe(0);
  });

  it('keeps waiting while the dependency is being retried', async () => {
    let tries = 0;
    const { enqueue } = start('n1', async ({ n }) => {
      if (n !== 0) return;
      tries += 1;
      if (tries === 1) throw new Error('not yet');
    });
    const root = await enqueue(0, { retry: { attempts: 3, first: '300ms', factor: 1, cap: '300ms' } });
    const child = await enqueue(1, { after: [root] });
    await expect.poll(() => readPhase(root), poll).toBe('retrying');
    expect(await readPhase(child)).toBe('scheduled');
    await expect.poll(() => readPhase(child), poll).toBe('succeeded');
  });

  it('is rejected at enqueue time if the dependency is canceled or missing', async () => {
    const { enqueue, jobs } = start('n1', null);
    const gone = await enqueue(1);
    await jobs.cancel(gone, NEVER);
    await expect(enqueue(2, { after: [gone] })).rejects.toMatchObject({
      code: 'DEPENDENCY_FAILED',
      data: { id: gone },
    });
    await jobs.remove(gone, NEVER);
    await expect(enqueue(3, { after: [gone] })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
      message: expect.stringContaining(gone),
    });
    expect((await jobs.list({ limit: 10 }, NEVER)).jobs).toEqual([]);
  });

  it('returns the original jobs for a repeated idempotency key, even after the dependency is canceled', async () => {
    const { enqueue, jobs } = start('n1', null);
    const first = await enqueue(1);
    const requests = [
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n: 2 }, after: [first] }),
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n: 3 } }),
    ];
    const created = await jobs.enqueue(requests, caller('k'));
    await jobs.cancel(first, NEVER);
    const repeated = await jobs.enqueue(requests, caller('k'));
    expect(repeated.map(({ job }) => job.id)).toEqual(created.map(({ job }) => job.id));
    expect(repeated.map(({ isNew }) => isNew)).toEqual([false, false]);
  });
});

describe('releasing dependent jobs', () => {
  /** Simulates a worker that finishes a job and then crashes before it checks the job's dependents. */
  const finishWithoutNotifying = async (id: string, phase: 'succeeded' | 'failed') => {
    const found = await findJob(server.client, id, NEVER);
    if (found === null) throw new Error('no such job');
    const shutdown = { ...found.record, phase, startedAtMs: 1, endedAtMs: Date.now(), result: null, fence: '1' };
    const step = joinWrites([{ ops: [{ kind: 'delete', key: found.kv.key }], counts: [] }, putFinished(id, shutdown)]);
    await createWriteChannel(server.client, `dead-${id}`).write(step, { signal: NEVER, retryUntilKnown: false });
  };

  it('happens once, in the sweep, if the worker crashes right after the dependency finishes', async () => {
    const seen: number[] = [];
    const idle = start('n0', null);
    const first = await idle.enqueue(1);
    const other = await idle.enqueue(2);
    await Promise.all(Array.from({ length: 20 }, (_, n) => idle.enqueue(10 + n, { after: [first] })));
    const lost = await idle.enqueue(99, { after: [first, other] });
    await finishWithoutNotifying(first, 'succeeded');
    await finishWithoutNotifying(other, 'failed');
    const time = fastTime();
    for (const name of ['n1', 'n2', 'n3']) start(name, async ({ n }) => void seen.push(n), time);
    await expect.poll(async () => (await readCounts(idle.jobs)).succeeded, { timeout: 30_000, interval: 50 }).toBe(21);
    await expect.poll(() => readPhase(lost), poll).toBe('cancelled');
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, n) => 10 + n));
    expect(await countEdges()).toBe(0);
  });

  it('happens once when several replicas check at the same time', async () => {
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, null));
    const [result] = replicas;
    const first = (await result?.enqueue(1)) ?? '';
    const dependent = await Promise.all(
      Array.from({ length: 30 }, (_, n) => result?.enqueue(n, { after: [first] }) ?? ''),
    );
    await finishWithoutNotifying(first, 'succeeded');
    const { revision } = await server.client.range({ prefix: keys.jobs.dependents });
    // Deleting the dependency makes each replica check the dependents. Each one is either queued or canceled, never
    // both.
    await Promise.all(replicas.map(({ jobs }) => jobs.remove(first, NEVER).catch(() => undefined)));
    const phases = await Promise.all(dependent.map(readPhase));
    expect(phases.every((phase) => phase === 'queued' || phase === 'cancelled')).toBe(true);
    const counts = (await result?.jobs.queues(NEVER))?.[0]?.counts;
    expect((counts?.queued ?? 0) + (counts?.cancelled ?? 0)).toBe(31);
    expect(counts?.scheduled).toBe(0);
    expect((await server.client.range({ prefix: keys.jobs.dependents })).revision).toBeGreaterThan(revision);
  });

  it('removes an edge whose dependent job no longer exists', async () => {
    const { enqueue } = start('n1', null);
    const id = await enqueue(1);
    const stale = keys.jobs.dependent(id, `${id.slice(0, -1)}z`);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: stale, value: new TextEncoder().encode('{"v":1}') }],
    });
    await finishWithoutNotifying(id, 'succeeded');
    start('n2', async () => undefined, fastTime());
    await expect.poll(countEdges, poll).toBe(0);
  });
});
