// Tests concurrency limits and pausing of queues, with in-process job engines against a real etcd.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { changeQueue, ensureQueue, findQueue, type QueueRules } from '../store/queues-store';
import { readQueues } from '../store/read-store';
import { waitForWorkers } from '../testing/wait-for-workers';

const NEVER = new AbortController().signal;
const poll = { timeout: 30_000, interval: 20 };
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.49.11' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  for (const client of clients) client.close();
  cleanups = [];
  clients = [];
  await server.clear();
});

/** Tracks the current and the peak number of running jobs across all replicas of a test. */
const createGauge = () => {
  let now = 0;
  let peak = 0;
  return {
    peak: () => peak,
    now: () => now,
    during: async <T>(work: () => Promise<T>): Promise<T> => {
      now += 1;
      peak = Math.max(peak, now);
      try {
        return await work();
      } finally {
        now -= 1;
      }
    },
  };
};

type Work = {
  readonly run: (payload: { n: number }, at: Pick<JobRun, 'signal'>) => Promise<string | number>;
  readonly concurrency?: number;
};
const start = (replica: string, kinds: Record<string, Work>, isWorking = true) => {
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const all = Object.entries(kinds).map(([kind, work]) =>
    defineJobKind({ kind, schema: z.object({ n: z.number() }), ...work }),
  );
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine(deps, { replica, concurrency: 50, ttlSeconds: 3, kinds: all });
  const working = isWorking ? engine.work(createTestPass(stop.signal)) : Promise.resolve();
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  return createJobsService({ etcd: client, clock: systemClock, engine, replica });
};

const setRules = async (name: string, rules: Partial<QueueRules>): Promise<void> => {
  await ensureQueue(server.client, { queue: name, kind: null, replica: null }, NEVER);
  const queue = await findQueue(server.client, name, NEVER);
  if (queue === null || (await changeQueue(server.client, { queue, rules }, NEVER)) === null)
    throw new Error('the queue changed meanwhile');
};
const enqueueJobs = (jobs: ReturnType<typeof start>, queue: string, count: number, kind = 'test.run') =>
  Promise.all(
    Array.from({ length: Math.ceil(count / 50) }, (_, part) =>
      jobs.enqueue(
        Array.from({ length: Math.min(50, count - part * 50) }, (_one, n) =>
          EnqueueJobSchema.parse({ kind, queue, payload: { n: part * 50 + n } }),
        ),
        { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER },
      ),
    ),
  );
const readCounts = async (name: string) =>
  (await readQueues(server.client, NEVER)).find(({ record }) => record.name === name)?.counts;
const sleepFor = (ms: number) => () => systemClock.sleep(ms, NEVER);

describe('a cluster-wide limit', () => {
  it('is reached but never exceeded when several replicas claim at once', async () => {
    const gauge = createGauge();
    const work = { 'test.run': { run: () => gauge.during(sleepFor(5)).then(() => 'done') } };
    await setRules('mail', { clusterLimit: 4 });
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, work));
    await waitForWorkers(server, 3);
    const startedAt = performance.now();
    await enqueueJobs(replicas[0] as (typeof replicas)[number], 'mail', 300);
    await expect.poll(async () => (await readCounts('mail'))?.succeeded, poll).toBe(300);
    process.stdout.write(
      `300 jobs of 5 ms, 4 at once, 3 replicas: ${Math.round(300_000 / (performance.now() - startedAt))} jobs/s\n`,
    );
    expect(gauge.peak()).toBe(4);
  });
});

describe('a concurrency limit', () => {
  it('takes effect immediately when it is changed while jobs run', async () => {
    const gauge = createGauge();
    const blocked: (() => void)[] = [];
    const run = () => gauge.during(() => new Promise<string>((resolve) => blocked.push(() => resolve('done'))));
    await setRules('mail', { clusterLimit: 2 });
    const [first] = ['n1', 'n2'].map((name) => start(name, { 'test.run': { run } }));
    await waitForWorkers(server, 2);
    await enqueueJobs(first as NonNullable<typeof first>, 'mail', 40);
    await expect.poll(gauge.now, poll).toBe(2);
    await setRules('mail', { clusterLimit: 6 });
    await expect.poll(gauge.now, poll).toBe(6);
    await setRules('mail', { clusterLimit: 3 });
    // These jobs finish above the lowered limit, so no new jobs may start.
    for (const end of blocked.splice(0, 3)) end();
    await expect.poll(async () => (await readCounts('mail'))?.succeeded, poll).toBe(3);
    const peak = gauge.now();
    await setRules('mail', { clusterLimit: null });
    await expect.poll(gauge.now, poll).toBe(37);
    expect(peak).toBe(3);
    for (const end of blocked.splice(0)) end();
    await expect.poll(async () => (await readCounts('mail'))?.succeeded, poll).toBe(40);
  });

  it('on one queue does not block another queue', async () => {
    const gauge = createGauge();
    const blockUntilAborted: Work['run'] = (_, { signal }) =>
      gauge.during(
        () => new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
      );
    await setRules('slow', { clusterLimit: 1 });
    const jobs = start('n1', { 'test.block': { run: blockUntilAborted }, 'test.run': { run: async () => 'done' } });
    await enqueueJobs(jobs, 'slow', 30, 'test.block');
    await expect.poll(gauge.now, poll).toBe(1);
    await enqueueJobs(jobs, 'fast', 100);
    await expect.poll(async () => (await readCounts('fast'))?.succeeded, poll).toBe(100);
    expect([gauge.peak(), (await readCounts('slow'))?.running]).toEqual([1, 1]);
  });

  it('on one kind does not block later jobs of another kind in the same queue', async () => {
    const gauge = createGauge();
    const blocked: (() => void)[] = [];
    const run = () => gauge.during(() => new Promise<string>((resolve) => blocked.push(() => resolve('done'))));
    const jobs = start('n1', { 'test.block': { run, concurrency: 2 }, 'test.run': { run: async () => 'done' } });
    await enqueueJobs(jobs, 'mixed', 100, 'test.block');
    await enqueueJobs(jobs, 'mixed', 100);
    await expect.poll(async () => (await readCounts('mixed'))?.succeeded, poll).toBe(100);
    expect([gauge.now(), gauge.peak()]).toEqual([2, 2]);
    const cleanups = async (): Promise<boolean> => {
      for (const end of blocked.splice(0)) end();
      return (await readCounts('mixed'))?.succeeded === 200;
    };
    await expect.poll(cleanups, poll).toBe(true);
    expect(gauge.peak()).toBe(2);
  });
});

describe('a paused queue', () => {
  it('starts no jobs after the pause returns, and continues when it is resumed', async () => {
    const gauge = createGauge();
    const run = () => gauge.during(sleepFor(2)).then(() => 'done');
    const [first] = ['n1', 'n2', 'n3'].map((name) => start(name, { 'test.run': { run } }));
    const jobs = first as NonNullable<typeof first>;
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await waitForWorkers(server, 3);
    await enqueueJobs(jobs, 'mail', 600);
    const { drained } = await settings.drain({ name: 'mail', wait: 20_000 }, NEVER);
    expect(drained).toMatchObject({ isDrained: true, running: 0, queue: { isPaused: true } });
    expect(gauge.now()).toBe(0);
    const atPause = await readCounts('mail');
    await enqueueJobs(jobs, 'mail', 50);
    await enqueueJobs(jobs, 'other', 20);
    await expect.poll(async () => (await readCounts('other'))?.succeeded, poll).toBe(20);
    expect(await readCounts('mail')).toMatchObject({
      running: 0,
      succeeded: atPause?.succeeded,
      queued: (atPause?.queued ?? 0) + 50,
    });
    expect((await settings.resume('mail', NEVER)).after).toMatchObject({ isPaused: false });
    await expect.poll(async () => (await readCounts('mail'))?.succeeded, poll).toBe(650);
  });

  it('is drained only after its running jobs have finished', async () => {
    const blocked: (() => void)[] = [];
    const jobs = start('n1', {
      'test.run': { run: () => new Promise((resolve) => blocked.push(() => resolve('done'))) },
    });
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await enqueueJobs(jobs, 'mail', 1);
    await expect.poll(() => blocked.length, poll).toBe(1);
    expect((await settings.drain({ name: 'mail', wait: 0 }, NEVER)).drained).toMatchObject({
      isDrained: false,
      running: 1,
    });
    const draining = settings.drain({ name: 'mail', wait: 20_000 }, NEVER);
    blocked[0]?.();
    expect((await draining).drained).toMatchObject({ isDrained: true, running: 0 });
  });
});

describe('queue settings', () => {
  it('create a queue, keep omitted limits, and reject pausing an unknown queue', async () => {
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    expect(await settings.change({ name: 'mail', cluster: 7 }, NEVER)).toMatchObject({
      before: null,
      after: { concurrency: { cluster: 7, replica: null } },
    });
    const changed = await settings.change({ name: 'mail', replica: 3 }, NEVER);
    expect([changed.before?.concurrency, changed.after.concurrency]).toEqual([
      { cluster: 7, replica: null },
      { cluster: 7, replica: 3 },
    ]);
    expect((await settings.change({ name: 'mail', cluster: null }, NEVER)).after.concurrency).toEqual({
      cluster: null,
      replica: 3,
    });
    for (const action of [settings.pause, settings.resume])
      await expect(action('nowhere', NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(settings.drain({ name: 'mail', wait: 61_000 }, NEVER)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
  });

  it('stay consistent under concurrent changes', async () => {
    const settings = createQueueSettings({ etcd: server.client, clock: systemClock });
    await settings.change({ name: 'mail' }, NEVER);
    await Promise.all(
      [1, 2, 3].flatMap((limit) => [
        settings.change({ name: 'mail', cluster: limit }, NEVER),
        settings.pause('mail', NEVER),
      ]),
    );
    const queue = await findQueue(server.client, 'mail', NEVER);
    expect(queue?.isPaused).toBe(true);
    expect([1, 2, 3]).toContain(queue?.clusterLimit);
  });
});

describe('readQueues', () => {
  it('reads only queue records and counters, never jobs', async () => {
    const jobs = start('n1', { 'test.run': { run: async () => 'done' } }, false);
    await enqueueJobs(jobs, 'mail', 200);
    const readPrefixes: string[] = [];
    const spyClient = {
      ...server.client,
      range: (options: { prefix: string }) => {
        readPrefixes.push(options.prefix);
        return server.client.range(options);
      },
    };
    expect((await readQueues(spyClient, NEVER))[0]?.counts.queued).toBe(200);
    expect(new Set(readPrefixes)).toEqual(new Set([keys.jobs.queues, keys.jobs.counts]));
  });
});
