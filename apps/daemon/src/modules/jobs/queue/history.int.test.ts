// Tests the eviction of finished jobs and the limit of the backlog, with in-process job engines and a real etcd. The
// tests run their own evictor, whose clock they can set ahead.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { getDatabaseBudgets } from '@quorate/core/health/database-space';
import { DAY_MS, MINUTE_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind } from '../job-kind';
import { createEvictor, type JobSpace } from '../lifecycle/evictor';
import { createClassRemover } from '../lifecycle/unused-classes';
import { readQueues } from '../store/read-store';
import { readFailures } from '../store/settled-store';
import { createWriteChannel, type QueueWrite } from '../store/write-channel';
import { resolveDependencies } from './check-dependencies';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';
import { buildNewJob } from './new-job';
import { createQueueSettings } from './queue-settings';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const POLL = { timeout: 30_000, interval: 50 };
let server: ServiceEtcd;
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.57.91' });
});
afterAll(() => server?.stop());
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

const kind = defineJobKind({
  kind: 'test.run',
  schema: z.object({ fails: z.boolean().optional(), logs: z.boolean().optional() }),
  run: async ({ fails, logs }, { log }) => {
    if (logs) log('hello');
    if (fails) throw new Error('always');
    return null;
  },
});
const toRequest = (overrides: object) =>
  EnqueueJobSchema.parse({ kind: 'test.run', payload: {}, retry: { attempts: 1 }, ...overrides });
const toSpace = (budgets: Partial<JobSpace['budgets']>): JobSpace => ({
  budgets: { ...getDatabaseBudgets(2 ** 30), ...budgets },
  excessBytes: () => 0,
});

type EvictOptions = Partial<Parameters<typeof createEvictor>[0]> & { readonly isJump?: boolean };

const start = ({ hasWorker = true, space }: { hasWorker?: boolean; space?: JobSpace } = {}) => {
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const deps = { etcd: server.client, clock: systemClock };
  const engine = createJobsEngine(
    { ...deps, logger: silentLogger, random: Math.random, signal: shutdown.signal, space },
    { replica: 'n1', concurrency: 100, ttlSeconds: 10, kinds: [kind] },
  );
  const working = hasWorker ? engine.work(createTestPass(stop.signal)) : Promise.resolve();
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  const jobs = createJobsService({ ...deps, engine, replica: 'n1' });
  const enqueue = async (requests: readonly object[], idempotencyKey: string | null = null): Promise<string[]> => {
    const caller = { by: 'ada', identity: 'ada', idempotencyKey, signal: NEVER };
    return (await jobs.enqueue(requests.map(toRequest), caller)).map(({ job }) => job.id);
  };
  const readQueue = async () => (await jobs.queues(NEVER))[0];
  const expectCounts = (counts: object) =>
    expect.poll(async () => (await readQueue())?.counts, POLL).toMatchObject(counts);
  const channel = createWriteChannel(server.client, 'evictor');
  const write = (change: QueueWrite) => channel.write(change, { signal: NEVER, retryUntilKnown: false });
  /** Evicts after `aheadMs` have passed. With `isJump`, only the wall clock changes. */
  const evict = async (aheadMs: number, { isJump = false, ...options }: EvictOptions = {}) => {
    let offsetMs = 0;
    const clock = { now: () => Date.now() + offsetMs, monotonic: () => performance.now() + (isJump ? 0 : offsetMs) };
    const { dependents } = engine;
    const run = createEvictor({ etcd: server.client, clock, dependents, write, signal: NEVER, ...options });
    offsetMs = aheadMs;
    let status = await run();
    while (status === 'more') status = await run();
  };
  return { engine, jobs, enqueue, readQueue, expectCounts, evict, write };
};
const repeat = (count: number, request: object = {}): object[] => Array.from({ length: count }, () => request);
const countKeys = async (prefix: string) => (await server.client.range({ prefix, keysOnly: true })).kvs.length;

describe('the retention of a queue', () => {
  it('evicts successful and then failed jobs by age, and leaves no key and no counted byte behind', async () => {
    const { jobs, enqueue, readQueue, expectCounts, evict } = start();
    const ids = await enqueue([...repeat(5, { payload: { logs: true } }), { payload: { fails: true, logs: true } }]);
    const [delayed = ''] = await enqueue([{ delay: '1h', uniqueKey: 'once' }]);
    await jobs.cancel(delayed, NEVER);
    await expectCounts({ succeeded: 5, failed: 1, cancelled: 1 });
    await jobs.remove(ids[0] ?? '', NEVER);
    await evict(6 * DAY_MS);
    expect(await readQueue()).toMatchObject({ backlogBytes: 0, history: { jobs: 6, oldestAt: expect.any(String) } });
    await evict(8 * DAY_MS);
    await expectCounts({ succeeded: 0, failed: 1, cancelled: 1 });
    await expect.poll(() => countKeys(keys.jobs.pages), POLL).toBe(0);
    expect((await jobs.log({ id: ids[5] ?? '', after: 0, limit: 50 }, NEVER)).lines).not.toEqual([]);
    await evict(31 * DAY_MS);
    const [counted] = await readQueues(server.client, NEVER);
    expect(counted?.bytes).toEqual({ backlogBytes: 0, succeededBytes: 0, failedBytes: 0, logBytes: 0 });
    for (const family of ['log', 'finished', 'completions', 'history', 'vacated'])
      expect([family, await countKeys(`${keys.jobs.root}${family}/`)]).toEqual([family, 0]);
  });

  it('keeps an exact count, and reports an evicted job to a caller that waits for it', async () => {
    const { jobs, enqueue, expectCounts, evict } = start();
    const ids = await enqueue(repeat(20));
    await expectCounts({ succeeded: 20 });
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await settings.change({ name: 'default', retention: { succeeded: { count: 3 } } }, NEVER);
    await evict(MINUTE_MS);
    await expectCounts({ succeeded: 3 });
    const closing = new AbortController();
    cleanups.push(async () => closing.abort());
    const caller = { requireRead: () => undefined, signal: NEVER, closing: closing.signal };
    const outcome = await jobs.wait({ ids, wait: 0 }, caller);
    expect(outcome.jobs.map(({ phase, error }) => [phase, error])).toEqual(Array(3).fill(['succeeded', null]));
    expect(outcome.rejected.map(({ error }) => error.code)).toEqual(Array(17).fill('JOB_EVICTED'));
  });
});

describe('the evictor', () => {
  it('rebuilds unreadable entries, and is not stopped by the unreadable record of another queue', async () => {
    const { enqueue, expectCounts, evict } = start();
    await enqueue([...repeat(3), { payload: { fails: true } }]);
    await expectCounts({ succeeded: 3, failed: 1 });
    const { kvs } = await server.client.range({ prefix: `${keys.jobs.root}history/` });
    const corrupt = [...kvs.map(({ key }) => key), keys.jobs.queue('0000000')];
    await server.client.txn({
      compares: [],
      then: corrupt.map((key) => ({ kind: 'put' as const, key, value: Buffer.from('?') })),
    });
    await evict(31 * DAY_MS);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.jobs.queue('0000000') }] });
    await expectCounts({ succeeded: 0, failed: 0 });
    const [counted] = await readQueues(server.client, NEVER);
    expect(counted?.bytes).toEqual({ backlogBytes: 0, succeededBytes: 0, failedBytes: 0, logBytes: 0 });
  });

  it('evicts nothing by age after a forward clock jump, and applies a count after a backward jump', async () => {
    const { enqueue, readQueue, expectCounts, evict } = start();
    await enqueue([...repeat(3), { payload: { fails: true } }]);
    await expectCounts({ succeeded: 3, failed: 1 });
    await evict(31 * DAY_MS, { isJump: true });
    expect((await readQueue())?.counts).toMatchObject({ succeeded: 3, failed: 1 });
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await settings.change({ name: 'default', retention: { succeeded: { count: 1 } } }, NEVER);
    await evict(-DAY_MS, { isJump: true });
    await expectCounts({ succeeded: 1, failed: 1 });
  });

  it('keeps a failed job that is not reported yet, even without space', async () => {
    const { enqueue, expectCounts, evict } = start();
    const [id = ''] = await enqueue(repeat(2, { payload: { fails: true } }));
    await expectCounts({ failed: 2 });
    // Without a worker, nothing reports the job.
    await Promise.all(cleanups.splice(0).map((end) => end()));
    const { jobs } = start({ hasWorker: false });
    const key = keys.jobs.unreported(Date.now(), id);
    await server.client.txn({ compares: [], then: [{ kind: 'put', key, value: Buffer.from('{}') }] });
    await evict(0, { space: toSpace({ jobHistory: 0 }) });
    expect((await jobs.queues(NEVER))[0]?.counts).toMatchObject({ failed: 1 });
    expect(await jobs.show(id, NEVER)).toMatchObject({ phase: 'failed' });
  });

  it('keeps the failed job that a health check reports', async () => {
    const { jobs, enqueue, expectCounts, evict } = start();
    const failing = { payload: { fails: true } };
    const caller = { by: 'schedule:nightly', identity: 'ada', idempotencyKey: null, signal: NEVER };
    await jobs.enqueue([toRequest(failing)], caller);
    await enqueue([failing]);
    await expectCounts({ failed: 2 });
    await expect.poll(() => readFailures(server.client, NEVER), POLL).toHaveLength(1);
    await evict(31 * DAY_MS);
    await expectCounts({ failed: 1 });
    expect(await readFailures(server.client, NEVER)).toHaveLength(1);
  });
});

describe('the budget of the history', () => {
  it('evicts successful jobs first, and keeps the waiting jobs', async () => {
    const { jobs, enqueue, expectCounts, evict } = start();
    await enqueue([{ payload: { fails: true } }]);
    await expectCounts({ failed: 1 });
    const payload = { text: 'x'.repeat(20_000) };
    const ids = await enqueue([...repeat(3, { payload }), { payload, delay: '1h' }]);
    await expectCounts({ succeeded: 3 });
    await evict(0, { space: toSpace({ jobHistory: 15_000 }) });
    await expectCounts({ succeeded: 0, failed: 1, scheduled: 1 });
    expect(await jobs.show(ids[3] ?? '', NEVER)).toMatchObject({ payload });
  });
});

describe('a dependency', () => {
  it('is kept while a job waits for it', async () => {
    const { engine, jobs, enqueue, expectCounts, evict, write } = start({ hasWorker: false });
    const [first = ''] = await enqueue([{}]);
    await jobs.cancel(first, NEVER);
    const edge = keys.jobs.dependent(first, 'waiting');
    await write({ compares: [], ops: [{ kind: 'put', key: edge, value: Buffer.from('{"v":1}') }], counts: [] });
    const resolved: string[] = [];
    await evict(31 * DAY_MS, { dependents: { updateNow: async (id) => void resolved.push(id) } });
    expect(resolved).toEqual([first]);
    await expectCounts({ cancelled: 1 });
    await write({ compares: [], ops: [{ kind: 'delete', key: edge }], counts: [] });
    await evict(31 * DAY_MS, { dependents: engine.dependents });
    await expectCounts({ cancelled: 0 });
  });

  it('that is evicted between the check and the write of its dependent job rejects that write', async () => {
    const { engine, jobs, enqueue, evict } = start({ hasWorker: false });
    const [first = ''] = await enqueue([{}]);
    const job = await buildNewJob({ engine, clock: systemClock }, toRequest({ after: [first] }), 'ada');
    const checked = await resolveDependencies(server.client, [job], NEVER);
    await jobs.cancel(first, NEVER);
    await evict(31 * DAY_MS);
    const compares = checked.watermark === undefined ? [] : [checked.watermark];
    expect(await engine.enqueuer.enqueue(checked.jobs, { compares, ops: () => [] })).toBeNull();
    await expect(enqueue([{ after: [first] }])).rejects.toMatchObject({ code: 'JOB_EVICTED' });
  });
});

describe('an unused queue', () => {
  /** Runs the remover three hours after its first round. `beforeDeletion` runs between the mark and the deletion. */
  const removeUnused = async (write: ReturnType<typeof start>['write'], beforeDeletion?: () => Promise<unknown>) => {
    let nowMs = 0;
    const remove = createClassRemover({
      etcd: server.client,
      clock: { monotonic: () => nowMs },
      signal: NEVER,
      write: async (change) => {
        if (change.ops.some((op) => op.kind === 'delete')) await beforeDeletion?.();
        return write(change);
      },
    });
    await remove(await readQueues(server.client, NEVER));
    nowMs = 180 * MINUTE_MS;
    await remove(await readQueues(server.client, NEVER));
  };
  const startWithEmptyQueue = async () => {
    const started = start({ hasWorker: false });
    const [id = ''] = await started.enqueue([{ queue: 'day-1' }]);
    await started.jobs.cancel(id, NEVER);
    await started.evict(31 * DAY_MS);
    await started.expectCounts({ queued: 0, cancelled: 0 });
    return started;
  };

  it('is removed with its counters, and returns with exact counts for its next job', async () => {
    const { jobs, enqueue, readQueue, write } = await startWithEmptyQueue();
    await removeUnused(write);
    for (const family of ['queues', 'counts', 'evicted'])
      expect([family, await countKeys(`${keys.jobs.root}${family}/`)]).toEqual([family, 0]);
    const [id = ''] = await enqueue([{ queue: 'day-1' }, { queue: 'day-1' }]);
    await jobs.cancel(id, NEVER);
    expect(await readQueue()).toMatchObject({ name: 'day-1', counts: { queued: 1, cancelled: 1 } });
  });

  it('stays if a job arrives during its removal', async () => {
    const { enqueue, readQueue, write } = await startWithEmptyQueue();
    await removeUnused(write, () => enqueue([{ queue: 'day-1' }]));
    expect(await readQueue()).toMatchObject({ name: 'day-1', counts: { queued: 1 } });
  });

  it('stays while it has settings', async () => {
    const { readQueue, write } = await startWithEmptyQueue();
    await createQueueSettings({ etcd: server.client, clock: systemClock }).pause('day-1', NEVER);
    await removeUnused(write);
    expect(await readQueue()).toMatchObject({ name: 'day-1', isPaused: true });
  });
});

describe('a full database', () => {
  it('rejects new jobs but not a repeated request, and never reports an accepted job as not applied', async () => {
    const { engine, jobs } = start({ hasWorker: false });
    const noSpace = new AppError('NO_SPACE', { message: 'the database is full', data: { outcome: 'not-applied' } });
    const admitJobs = () => Promise.reject(noSpace);
    const full = createJobsService({ etcd: server.client, clock: systemClock, engine, replica: 'n1', admitJobs });
    const toCaller = (idempotencyKey: string) => ({ by: 'ada', identity: 'ada', idempotencyKey, signal: NEVER });
    const input = toRequest({});
    const [first] = await jobs.enqueue([input], toCaller('one'));
    expect(await full.enqueue([input], toCaller('one'))).toMatchObject([{ job: { id: first?.job.id }, isNew: false }]);
    await expect(full.enqueue([input], toCaller('two'))).rejects.toMatchObject({ data: { outcome: 'not-applied' } });
    const batch = [null, 'own'].map((idempotencyKey) => ({ input, idempotencyKey }));
    const caller = toCaller('batch');
    await expect(full.enqueueBatch(batch, caller)).rejects.toMatchObject({ data: { outcome: 'not-applied' } });
    await jobs.enqueueBatch(batch.slice(0, 1), caller);
    await expect(full.enqueueBatch(batch, caller)).rejects.toMatchObject({ data: { outcome: 'unknown' } });
    await jobs.enqueueBatch(batch, caller);
    expect(await full.enqueueBatch(batch, caller)).toMatchObject([{ isNew: false }, { isNew: false }]);
  });
});

describe('a full backlog', () => {
  it('rejects new jobs but not a repeated request, until jobs have left', async () => {
    const { jobs, enqueue } = start({ hasWorker: false, space: toSpace({ jobBacklog: 10_000 }) });
    // Each of these characters is stored as an escape sequence of six bytes.
    const large = [{ payload: { text: '\u0001'.repeat(2_000) } }];
    const ids = await enqueue(large, 'first');
    await expect(enqueue([{}], 'second')).rejects.toMatchObject({ code: 'JOB_BACKLOG_FULL' });
    expect(await enqueue(large, 'first')).toEqual(ids);
    await jobs.cancel(ids[0] ?? '', NEVER);
    await expect.poll(() => enqueue([{}], 'second'), POLL).toHaveLength(1);
  });

  it('accepts the whole request that fills it, even if a part must be written again', async () => {
    const { enqueue, expectCounts } = start({ hasWorker: false, space: toSpace({ jobBacklog: 10_000 }) });
    await enqueue([{ uniqueKey: 'held' }]);
    const large = { payload: { text: 'x'.repeat(240_000) } };
    await enqueue([...Array.from({ length: 9 }, () => large), { uniqueKey: 'held' }]);
    await expectCounts({ queued: 10 });
  });
});
