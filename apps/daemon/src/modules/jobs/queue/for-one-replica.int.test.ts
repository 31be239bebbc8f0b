import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import type { EtcdClient } from '@quorate/etcd/api';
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
const poll = { timeout: 15_000, interval: 20 };
let server: TestEtcd;
let clients: EtcdClient[] = [];
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.46.11' });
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

/** A replica's engine and service; `kill` drops its connection so that its lease ends. */
const start = (replica: string, run: (n: number, run: JobRun) => Promise<string>, concurrency = 10) => {
  const client = server.connect();
  clients.push(client);
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run: ({ n }, at) => run(n, at) })];
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = createJobsEngine(deps, { replica, concurrency, ttlSeconds: 2, kinds });
  const working = engine.work(openPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    over.abort();
  };
  ends.push(end);
  return {
    jobs: createJobsService({ etcd: client, clock: systemClock, engine, replica }),
    end,
    kill: () => client.close(),
  };
};
const wish = (n: number, part: object = {}) => EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...part });
const by = () => ({ by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER });

describe('a job for one replica', () => {
  it('runs there and nowhere else, beside jobs for anybody', async () => {
    const ran: string[] = [];
    const nodes = ['n1', 'n2', 'n3'].map((name) => start(name, async (n) => `${ran.push(`${n} ${name}`)}`));
    await workersAre(server, 3);
    const targets = Array.from({ length: 90 }, (_, n) => `n${(n % 3) + 1}`);
    await Promise.all(targets.map((replica, n) => nodes[n % 2]?.jobs.enqueue([wish(n, { replica })], by())));
    await nodes[0]?.jobs.enqueue(
      Array.from({ length: 60 }, (_, n) => wish(1_000 + n)),
      by(),
    );
    await expect
      .poll(async () => (await nodes[1]?.jobs.queues(NEVER))?.[0]?.counts, poll)
      .toMatchObject({ succeeded: 150, queued: 0, running: 0 });
    expect(ran).toHaveLength(150);
    expect(ran.filter((entry) => Number(entry.split(' ')[0]) < 1_000).sort()).toEqual(
      targets.map((replica, n) => `${n} ${replica}`).sort(),
    );
    expect(await nodes[0]?.jobs.queues(NEVER)).toMatchObject([{ name: 'default' }]);
    expect((await server.client.range({ prefix: keys.jobs.claims })).kvs).toEqual([]);
  });

  it('waits while that replica is away, is listed with its queue, and runs when it comes', async () => {
    const n1 = start('n1', async () => 'n1');
    await workersAre(server, 1);
    const [one] = await n1.jobs.enqueue([wish(1, { replica: 'n2' })], by());
    const [other] = await n1.jobs.enqueue([wish(2)], by());
    const id = one?.job.id ?? '';
    await expect.poll(async () => (await n1.jobs.show(other?.job.id ?? '', NEVER)).phase, poll).toBe('succeeded');
    expect(await n1.jobs.show(id, NEVER)).toMatchObject({ phase: 'queued', replica: 'n2' });
    expect(
      (await n1.jobs.list({ limit: 10, phase: 'queued', queue: 'default' }, NEVER)).jobs.map((job) => job.id),
    ).toEqual([id]);
    start('n2', async () => 'n2');
    await expect
      .poll(async () => n1.jobs.show(id, NEVER), poll)
      .toMatchObject({ phase: 'succeeded', result: 'n2', history: [{ replica: 'n2' }] });
  });

  it('is given back when that replica is lost, and waits for its next life', async () => {
    const n1 = start('n1', async () => 'n1');
    const lost = start('n2', () => new Promise<string>(() => undefined));
    await workersAre(server, 2);
    const [one] = await n1.jobs.enqueue([wish(1, { replica: 'n2' })], by());
    const id = one?.job.id ?? '';
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).phase, poll).toBe('running');
    lost.kill();
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).phase, poll).toBe('queued');
    start('n2', async (_, { attempt }) => `life ${attempt}`);
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).result, poll).toBe('life 2');
  });

  it('is handed back without counting the attempt when its worker stops', async () => {
    const n1 = start('n1', async () => 'n1');
    const n2 = start(
      'n2',
      (_, { signal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    );
    await workersAre(server, 2);
    const made = await n1.jobs.enqueue(
      Array.from({ length: 12 }, (_, n) => wish(n, { replica: 'n2' })),
      by(),
    );
    await expect.poll(async () => (await n1.jobs.queues(NEVER))[0]?.counts.running, poll).toBeGreaterThanOrEqual(10);
    await n2.end();
    const shown = await Promise.all(made.map(({ job }) => n1.jobs.show(job.id, NEVER)));
    expect(shown.map(({ phase, attempts }) => [phase, attempts])).toEqual(shown.map(() => ['queued', 0]));
  });

  it('can be cancelled while it waits', async () => {
    const n1 = start('n1', async () => 'n1');
    await workersAre(server, 1);
    const [one] = await n1.jobs.enqueue([wish(1, { replica: 'n9' })], by());
    expect((await n1.jobs.cancel(one?.job.id ?? '', NEVER)).phase).toBe('cancelled');
  });

  it('keeps its replica when it is tried again by hand', async () => {
    const n1 = start('n1', async () => 'n1');
    const [one] = await n1.jobs.enqueue([wish(1, { replica: 'n2' })], by());
    const id = one?.job.id ?? '';
    await workersAre(server, 1);
    await n1.jobs.cancel(id, NEVER);
    expect(await n1.jobs.retry(id, NEVER)).toMatchObject({ phase: 'queued', replica: 'n2' });
    start('n2', async () => 'n2');
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).result, poll).toBe('n2');
  });
});
