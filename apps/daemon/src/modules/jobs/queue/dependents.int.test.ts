import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { createQuickClock } from '@quorate/kit/testing/quick-clock';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind, type JobRun } from '../job-kind';
import { createBuckets } from '../store/buckets';
import { createLane } from '../store/lane';
import { findJob } from '../store/read-store';
import { joinWrites, putOver } from '../store/records';
import { createJobsEngine } from './engine';
import { createJobsService, type JobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
setMaxListeners(0, NEVER);
let server: TestEtcd;
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.47.13' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
  await server.clear();
});

type Handler = (payload: { n: number }, run: JobRun) => Promise<unknown>;
type Time = { readonly clock: Clock; readonly ttlSeconds: number };
/** For what a sweep finds, which comes by every five seconds. */
const hasty = (): Time => ({ clock: createQuickClock(5), ttlSeconds: 10 });
const start = (
  replica: string,
  run: Handler | null,
  { clock, ttlSeconds }: Time = { clock: systemClock, ttlSeconds: 2 },
) => {
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const client = server.connect();
  const kinds = [
    anyKind({
      kind: 'test.run',
      schema: z.object({ n: z.number() }),
      run: async (payload, at) => ((await run?.(payload, at)) ?? null) as null,
    }),
  ];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = run === null ? Promise.resolve() : engine.work(openPass(stop.signal));
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
    client.close();
  });
  const jobs = createJobsService({ etcd: client, clock, engine, replica });
  const enqueue = async (n: number, part: object = {}): Promise<string> => {
    const [one] = await jobs.enqueue([EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...part })], by());
    return one?.job.id ?? '';
  };
  return { jobs, enqueue };
};
const by = (idempotencyKey: string | null = null) => ({ by: 'ada', identity: 'ada', idempotencyKey, signal: NEVER });
const phaseOf = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const countsOf = async (jobs: JobsService) => (await jobs.queues(NEVER))[0]?.counts ?? { succeeded: 0 };
const edges = async () => (await server.client.range({ prefix: keys.jobs.dependents, keysOnly: true })).kvs.length;
const FINAL = { retry: { attempts: 1 } };

describe('a job that comes after others', () => {
  it('runs when they have succeeded, not before, along a chain', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => void seen.push(n));
    const ids: string[] = [];
    for (let n = 0; n < 6; n += 1) ids.push(await enqueue(n, n === 0 ? { delay: '300ms' } : { after: [ids[n - 1]] }));
    expect(await jobs.show(ids[5] ?? '', NEVER)).toMatchObject({ phase: 'scheduled', after: [ids[4]] });
    await expect.poll(() => phaseOf(ids[5] ?? ''), poll).toBe('succeeded');
    expect(seen).toEqual([0, 1, 2, 3, 4, 5]);
    expect(await edges()).toBe(0);
    expect((await jobs.show(ids[5] ?? '', NEVER)).after).toEqual([ids[4]]);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, running: 0, succeeded: 6 });
  });

  it('waits for all of fifty, and fifty wait for it, each released once', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => void seen.push(n));
    start('n2', async ({ n }) => void seen.push(n));
    const before = await Promise.all(Array.from({ length: 50 }, (_, n) => enqueue(n)));
    const middle = await enqueue(50, { after: before });
    await Promise.all(Array.from({ length: 50 }, (_, n) => enqueue(51 + n, { after: [middle] })));
    await expect.poll(async () => (await countsOf(jobs)).succeeded, { timeout: 30_000, interval: 50 }).toBe(101);
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 101 }, (_, n) => n));
    expect(seen.indexOf(50)).toBe(50);
    expect(await edges()).toBe(0);
  });

  it('waits for its time too, whichever comes last', async () => {
    const { enqueue } = start('n1', async () => undefined);
    const first = await enqueue(1);
    const later = await enqueue(2, { after: [first], delay: '1500ms' });
    await expect.poll(() => phaseOf(first), poll).toBe('succeeded');
    await expect.poll(edges, poll).toBe(0);
    expect(await phaseOf(later)).toBe('scheduled');
    const slow = await enqueue(3, { delay: '600ms' });
    const soon = await enqueue(4, { after: [slow], delay: '10ms' });
    await expect.poll(() => phaseOf(soon), poll).toBe('succeeded');
    await expect.poll(() => phaseOf(later), poll).toBe('succeeded');
  });

  it('counts what has succeeded already, also when its record goes before the others are done', async () => {
    const { enqueue, jobs } = start('n1', async () => undefined);
    const done = await enqueue(1);
    await expect.poll(() => phaseOf(done), poll).toBe('succeeded');
    const only = await enqueue(2, { after: [done, done] });
    await expect.poll(() => phaseOf(only), poll).toBe('succeeded');
    const slow = await enqueue(3, { delay: '700ms' });
    const quick = await enqueue(4);
    const both = await enqueue(5, { after: [slow, quick] });
    await expect.poll(edges, poll).toBe(1);
    await jobs.remove(quick, NEVER);
    await expect.poll(() => phaseOf(both), poll).toBe('succeeded');
  });
});

describe('a job whose dependency does not succeed', () => {
  it('is cancelled with all that come after it, each naming the one before', async () => {
    const seen: number[] = [];
    const { enqueue, jobs } = start('n1', async ({ n }) => {
      seen.push(n);
      if (n === 0) throw new Error('no luck');
    });
    const root = await enqueue(0, { ...FINAL, delay: '200ms' });
    const child = await enqueue(1, { after: [root], uniqueKey: 'child' });
    const grandchild = await enqueue(2, { after: [child] });
    await expect.poll(() => phaseOf(grandchild), poll).toBe('cancelled');
    expect(await jobs.show(child, NEVER)).toMatchObject({
      phase: 'cancelled',
      error: { code: 'DEPENDENCY_FAILED', message: expect.stringContaining(root) },
    });
    expect(await jobs.show(grandchild, NEVER)).toMatchObject({ error: { message: expect.stringContaining(child) } });
    expect(seen).toEqual([0]);
    expect(await edges()).toBe(0);
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ scheduled: 0, queued: 0, failed: 1, cancelled: 2 });
    // What a person does to the first one does nothing to the others; they can be retried for themselves.
    await jobs.retry(root, NEVER);
    await expect.poll(() => seen.length, poll).toBe(2);
    expect(await phaseOf(child)).toBe('cancelled');
    await jobs.retry(child, NEVER);
    await expect.poll(() => phaseOf(child), poll).toBe('succeeded');
  });

  it('is cancelled in the same call that cancels or deletes it', async () => {
    const { enqueue, jobs } = start('n1', null);
    const first = await enqueue(1);
    const second = await enqueue(2, { after: [first] });
    await jobs.cancel(first, NEVER);
    expect(await phaseOf(second)).toBe('cancelled');
    const waiting = await enqueue(3, { delay: '1h' });
    const behind = await enqueue(4, { after: [waiting] });
    const last = await enqueue(5, { after: [behind] });
    await jobs.cancel(behind, NEVER);
    expect(await phaseOf(last)).toBe('cancelled');
    expect(await phaseOf(waiting)).toBe('scheduled');
    expect(await edges()).toBe(0);
  });

  it('goes on waiting while it may still succeed', async () => {
    let tries = 0;
    const { enqueue } = start('n1', async ({ n }) => {
      if (n !== 0) return;
      tries += 1;
      if (tries === 1) throw new Error('not yet');
    });
    const root = await enqueue(0, { retry: { attempts: 3, first: '300ms', factor: 1, cap: '300ms' } });
    const child = await enqueue(1, { after: [root] });
    await expect.poll(() => phaseOf(root), poll).toBe('retrying');
    expect(await phaseOf(child)).toBe('scheduled');
    await expect.poll(() => phaseOf(child), poll).toBe('succeeded');
  });

  it('is refused from the beginning, and so is one behind a job that is not there', async () => {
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

  it('answers a repeated idempotency key with what it made, whatever has become of the dependency', async () => {
    const { enqueue, jobs } = start('n1', null);
    const first = await enqueue(1);
    const wishes = [
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n: 2 }, after: [first] }),
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n: 3 } }),
    ];
    const made = await jobs.enqueue(wishes, by('k'));
    await jobs.cancel(first, NEVER);
    const again = await jobs.enqueue(wishes, by('k'));
    expect(again.map(({ job }) => job.id)).toEqual(made.map(({ job }) => job.id));
    expect(again.map(({ isNew }) => isNew)).toEqual([false, false]);
  });
});

describe('a release', () => {
  /** What a worker writes that dies before it tells anybody: the job is over, and nobody has looked at who waits for it. */
  const endInSilence = async (id: string, phase: 'succeeded' | 'failed') => {
    const found = await findJob(server.client, id, NEVER);
    if (found === null) throw new Error('no such job');
    const bucket = await createBuckets(server.client)(phase, Date.now(), NEVER);
    const over = { ...found.record, phase, startedAtMs: 1, endedAtMs: Date.now(), result: null, fence: '1' };
    const step = joinWrites([{ ops: [{ kind: 'delete', key: found.kv.key }], counts: [] }, putOver(id, over, bucket)]);
    await createLane(server.client, `dead-${id}`).write(step, { signal: NEVER, untilSure: false });
  };

  it('takes place once when the worker dies between the end and the release, whoever sweeps', async () => {
    const seen: number[] = [];
    const idle = start('n0', null);
    const first = await idle.enqueue(1);
    const other = await idle.enqueue(2);
    await Promise.all(Array.from({ length: 20 }, (_, n) => idle.enqueue(10 + n, { after: [first] })));
    const lost = await idle.enqueue(99, { after: [first, other] });
    await endInSilence(first, 'succeeded');
    await endInSilence(other, 'failed');
    const time = hasty();
    for (const name of ['n1', 'n2', 'n3']) start(name, async ({ n }) => void seen.push(n), time);
    await expect.poll(async () => (await countsOf(idle.jobs)).succeeded, { timeout: 30_000, interval: 50 }).toBe(21);
    await expect.poll(() => phaseOf(lost), poll).toBe('cancelled');
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, n) => 10 + n));
    expect(await edges()).toBe(0);
  });

  it('takes place once under looks of many replicas at the same time', async () => {
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, null));
    const [one] = replicas;
    const first = (await one?.enqueue(1)) ?? '';
    const behind = await Promise.all(Array.from({ length: 30 }, (_, n) => one?.enqueue(n, { after: [first] }) ?? ''));
    await endInSilence(first, 'succeeded');
    const { revision } = await server.client.range({ prefix: keys.jobs.dependents });
    // Deleting makes everybody look: what has succeeded meanwhile has succeeded, what is gone is gone, never both.
    await Promise.all(replicas.map(({ jobs }) => jobs.remove(first, NEVER).catch(() => undefined)));
    const phases = await Promise.all(behind.map(phaseOf));
    expect(phases.every((phase) => phase === 'queued' || phase === 'cancelled')).toBe(true);
    const counts = (await one?.jobs.queues(NEVER))?.[0]?.counts;
    expect((counts?.queued ?? 0) + (counts?.cancelled ?? 0)).toBe(31);
    expect(counts?.scheduled).toBe(0);
    expect((await server.client.range({ prefix: keys.jobs.dependents })).revision).toBeGreaterThan(revision);
  });

  it('of an edge that nobody waits behind is swept away', async () => {
    const { enqueue } = start('n1', null);
    const id = await enqueue(1);
    const stale = keys.jobs.dependent(id, `${id.slice(0, -1)}z`);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: stale, value: new TextEncoder().encode('{"v":1}') }],
    });
    await endInSilence(id, 'succeeded');
    start('n2', async () => undefined, hasty());
    await expect.poll(edges, poll).toBe(0);
  });
});
