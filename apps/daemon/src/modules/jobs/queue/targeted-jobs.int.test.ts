// Tests jobs that are assigned to one replica, with in-process job engines against a real etcd.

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
import { waitForWorkers } from '../testing/wait-for-workers';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.46.11' });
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

/** Starts a replica's engine and service. `kill` closes its etcd connection, so that its lease expires. */
const start = (replica: string, run: (n: number, run: JobRun) => Promise<string>, concurrency = 10) => {
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const kinds = [
    defineJobKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run: ({ n }, jobRun) => run(n, jobRun) }),
  ];
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine(deps, { replica, concurrency, ttlSeconds: 2, kinds });
  const working = engine.work(createTestPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    shutdown.abort();
  };
  cleanups.push(end);
  return {
    jobs: createJobsService({ etcd: client, clock: systemClock, engine, replica }),
    end,
    kill: () => client.close(),
  };
};
const jobRequest = (n: number, overrides: object = {}) =>
  EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...overrides });
const caller = () => ({ by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER });

describe('a job that is assigned to a replica', () => {
  it('runs only on that replica, alongside unassigned jobs', async () => {
    const ran: string[] = [];
    const nodes = ['n1', 'n2', 'n3'].map((name) => start(name, async (n) => `${ran.push(`${n} ${name}`)}`));
    await waitForWorkers(server, 3);
    const targets = Array.from({ length: 90 }, (_, n) => `n${(n % 3) + 1}`);
    await Promise.all(targets.map((replica, n) => nodes[n % 2]?.jobs.enqueue([jobRequest(n, { replica })], caller())));
    await nodes[0]?.jobs.enqueue(
      Array.from({ length: 60 }, (_, n) => jobRequest(1_000 + n)),
      caller(),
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

  it('stays queued and listed while the replica is down, and runs when it starts', async () => {
    const n1 = start('n1', async () => 'n1');
    await waitForWorkers(server, 1);
    const [result] = await n1.jobs.enqueue([jobRequest(1, { replica: 'n2' })], caller());
    const [other] = await n1.jobs.enqueue([jobRequest(2)], caller());
    const id = result?.job.id ?? '';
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

  it('is requeued when the replica is lost, and runs after the replica restarts', async () => {
    const n1 = start('n1', async () => 'n1');
    const lost = start('n2', () => new Promise<string>(() => undefined));
    await waitForWorkers(server, 2);
    const [result] = await n1.jobs.enqueue([jobRequest(1, { replica: 'n2' })], caller());
    const id = result?.job.id ?? '';
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).phase, poll).toBe('running');
    lost.kill();
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).phase, poll).toBe('queued');
    start('n2', async (_, { attempt }) => `life ${attempt}`);
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).result, poll).toBe('life 2');
  });

  it('is released without counting the attempt when its worker stops', async () => {
    const n1 = start('n1', async () => 'n1');
    const n2 = start(
      'n2',
      (_, { signal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    );
    await waitForWorkers(server, 2);
    const enqueued = await n1.jobs.enqueue(
      Array.from({ length: 12 }, (_, n) => jobRequest(n, { replica: 'n2' })),
      caller(),
    );
    await expect.poll(async () => (await n1.jobs.queues(NEVER))[0]?.counts.running, poll).toBeGreaterThanOrEqual(10);
    await n2.end();
    const shown = await Promise.all(enqueued.map(({ job }) => n1.jobs.show(job.id, NEVER)));
    expect(shown.map(({ phase, attempts }) => [phase, attempts])).toEqual(shown.map(() => ['queued', 0]));
  });

  it('can be canceled while it is queued', async () => {
    const n1 = start('n1', async () => 'n1');
    await waitForWorkers(server, 1);
    const [result] = await n1.jobs.enqueue([jobRequest(1, { replica: 'n9' })], caller());
    expect((await n1.jobs.cancel(result?.job.id ?? '', NEVER)).phase).toBe('cancelled');
  });

  it('keeps its replica after a manual retry', async () => {
    const n1 = start('n1', async () => 'n1');
    const [result] = await n1.jobs.enqueue([jobRequest(1, { replica: 'n2' })], caller());
    const id = result?.job.id ?? '';
    await waitForWorkers(server, 1);
    await n1.jobs.cancel(id, NEVER);
    expect(await n1.jobs.retry(id, NEVER)).toMatchObject({ phase: 'queued', replica: 'n2' });
    start('n2', async () => 'n2');
    await expect.poll(async () => (await n1.jobs.show(id, NEVER)).result, poll).toBe('n2');
  });
});
