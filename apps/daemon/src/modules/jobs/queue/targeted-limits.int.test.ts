import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { anyKind } from '../job-kind';
import { workersAre } from '../testing/workers-are';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
let server: TestEtcd;
let clients: EtcdClient[] = [];
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.56.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  for (const client of clients) client.close();
  ends = [];
  clients = [];
  await server.clear();
});

/** What runs at once, and the most there ever was; what is blocked ends when it is let go. */
const createGauge = () => {
  let now = 0;
  let most = 0;
  let blocked: (() => void)[] = [];
  return {
    now: () => now,
    most: () => most,
    run: async (): Promise<string> => {
      now += 1;
      most = Math.max(most, now);
      await new Promise<void>((resolve) => blocked.push(resolve));
      now -= 1;
      return 'done';
    },
    letGo: () => {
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
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const all = Object.entries(kinds).map(([kind, work]) => anyKind({ kind, schema: z.object({}), ...work }));
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = createJobsEngine(deps, { replica, concurrency, ttlSeconds: 2, kinds: all });
  const working = engine.work(openPass(stop.signal));
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
  });
  return createJobsService({ etcd: client, clock: systemClock, engine, replica });
};
const enqueue = (jobs: ReturnType<typeof start>, count: number, part: object) =>
  jobs.enqueue(
    Array.from({ length: count }, () => EnqueueJobSchema.parse({ payload: {}, ...part })),
    { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER },
  );
const succeeded = async (jobs: ReturnType<typeof start>): Promise<number> =>
  (await jobs.queues(NEVER)).reduce((sum, { counts }) => sum + (counts.succeeded ?? 0), 0);
const instant = { run: async () => 'done' };

describe('jobs for one replica', () => {
  it('run no more at once of a kind than it allows, from however many queues they come', async () => {
    const gauge = createGauge();
    const kinds = { 'test.slow': { run: gauge.run, concurrency: 1 }, 'test.run': instant };
    const [n1] = ['n1', 'n2', 'n3'].map((name) => start(name, kinds));
    const jobs = n1 as NonNullable<typeof n1>;
    await workersAre(server, 3);
    await Promise.all(['a', 'b', 'c'].map((queue) => enqueue(jobs, 6, { kind: 'test.slow', replica: 'n2', queue })));
    await expect.poll(gauge.now, poll).toBe(1);
    // They hold up no other kind of the same queues.
    await Promise.all(['a', 'b', 'c'].map((queue) => enqueue(jobs, 20, { kind: 'test.run', replica: 'n2', queue })));
    await expect.poll(() => succeeded(jobs), poll).toBe(60);
    const goesOn = async (): Promise<number> => {
      gauge.letGo();
      return succeeded(jobs);
    };
    await expect.poll(goesOn, { ...poll, timeout: 30_000 }).toBe(78);
    expect(gauge.most()).toBe(1);
  });

  it('run no more at once than the worker may, beside jobs for anybody', async () => {
    const gauge = createGauge();
    const [n1] = ['n1', 'n2'].map((name) =>
      start(name, { 'test.only': { run: gauge.run }, 'test.run': name === 'n2' ? { run: gauge.run } : instant }, 2),
    );
    const jobs = n1 as NonNullable<typeof n1>;
    await workersAre(server, 2);
    const queues = ['a', 'b', 'c', 'd'];
    const targeted = (count: number) =>
      Promise.all(queues.map((queue) => enqueue(jobs, count, { kind: 'test.only', replica: 'n2', queue })));
    const goesOn = async (): Promise<number> => {
      gauge.letGo();
      return succeeded(jobs);
    };
    await targeted(1);
    await expect.poll(goesOn, poll).toBe(4);
    await targeted(8);
    await enqueue(jobs, 40, { kind: 'test.run' });
    await expect.poll(gauge.now, poll).toBe(2);
    await expect.poll(goesOn, { ...poll, timeout: 30_000 }).toBe(76);
    expect(gauge.most()).toBe(2);
  });
});
