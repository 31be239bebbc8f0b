// Tests that concurrency limits also apply to jobs that are assigned to one replica. Runs in-process job engines
// against a real etcd.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { defineJobKind } from '../job-kind';
import { waitForWorkers } from '../testing/wait-for-workers';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.56.12' });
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

/** Tracks the current and the peak number of running jobs. Each job blocks until `releaseAll` is called. */
const createGauge = () => {
  let now = 0;
  let peak = 0;
  let blocked: (() => void)[] = [];
  return {
    now: () => now,
    peak: () => peak,
    run: async (): Promise<string> => {
      now += 1;
      peak = Math.max(peak, now);
      await new Promise<void>((resolve) => blocked.push(resolve));
      now -= 1;
      return 'done';
    },
    releaseAll: () => {
      const all = blocked;
      blocked = [];
      for (const end of all) end();
    },
  };
};
const start = (
  replica: string,
  kinds: Record<string, { run: () => Promise<string>; concurrency?: number }>,
  concurrency = 10,
) => {
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const all = Object.entries(kinds).map(([kind, work]) => defineJobKind({ kind, schema: z.object({}), ...work }));
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine(deps, { replica, concurrency, ttlSeconds: 2, kinds: all });
  const working = engine.work(createTestPass(stop.signal));
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  return createJobsService({ etcd: client, clock: systemClock, engine, replica });
};
const enqueue = (jobs: ReturnType<typeof start>, count: number, overrides: object) =>
  jobs.enqueue(
    Array.from({ length: count }, () => EnqueueJobSchema.parse({ payload: {}, ...overrides })),
    { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER },
  );
const countSucceeded = async (jobs: ReturnType<typeof start>): Promise<number> =>
  (await jobs.queues(NEVER)).reduce((sum, { counts }) => sum + (counts.succeeded ?? 0), 0);
const instant = { run: async () => 'done' };

describe('jobs that are assigned to a replica', () => {
  it('respect the concurrency limit of their kind across several queues', async () => {
    const gauge = createGauge();
    const kinds = { 'test.slow': { run: gauge.run, concurrency: 1 }, 'test.run': instant };
    const [n1] = ['n1', 'n2', 'n3'].map((name) => start(name, kinds));
    const jobs = n1 as NonNullable<typeof n1>;
    await waitForWorkers(server, 3);
    await Promise.all(['a', 'b', 'c'].map((queue) => enqueue(jobs, 6, { kind: 'test.slow', replica: 'n2', queue })));
    await expect.poll(gauge.now, poll).toBe(1);
    // The blocked jobs do not delay other kinds in the same queues.
    await Promise.all(['a', 'b', 'c'].map((queue) => enqueue(jobs, 20, { kind: 'test.run', replica: 'n2', queue })));
    await expect.poll(() => countSucceeded(jobs), poll).toBe(60);
    const releaseAndCount = async (): Promise<number> => {
      gauge.releaseAll();
      return countSucceeded(jobs);
    };
    await expect.poll(releaseAndCount, { ...poll, timeout: 30_000 }).toBe(78);
    expect(gauge.peak()).toBe(1);
  });

  it("respect the worker's concurrency together with unassigned jobs", async () => {
    const gauge = createGauge();
    const [n1] = ['n1', 'n2'].map((name) =>
      start(name, { 'test.only': { run: gauge.run }, 'test.run': name === 'n2' ? { run: gauge.run } : instant }, 2),
    );
    const jobs = n1 as NonNullable<typeof n1>;
    await waitForWorkers(server, 2);
    const queues = ['a', 'b', 'c', 'd'];
    const targeted = (count: number) =>
      Promise.all(queues.map((queue) => enqueue(jobs, count, { kind: 'test.only', replica: 'n2', queue })));
    const releaseAndCount = async (): Promise<number> => {
      gauge.releaseAll();
      return countSucceeded(jobs);
    };
    await targeted(1);
    await expect.poll(releaseAndCount, poll).toBe(4);
    await targeted(8);
    await enqueue(jobs, 40, { kind: 'test.run' });
    await expect.poll(gauge.now, poll).toBe(2);
    await expect.poll(releaseAndCount, { ...poll, timeout: 30_000 }).toBe(76);
    expect(gauge.peak()).toBe(2);
  });
});
