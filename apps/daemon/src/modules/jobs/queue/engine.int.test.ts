// Tests the job engine against a real etcd, with one in-process engine per simulated replica.

import { setMaxListeners } from 'node:events';
import { JobRecordSchema } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import { findJob, readQueues } from '../store/read-store';
import { waitForWorkers } from '../testing/wait-for-workers';
import { createJobsEngine, type JobsEngine } from './engine';

const NEVER = new AbortController().signal;
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let stops: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.11' });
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

type Handler = (payload: { n: number }, run: JobRun) => Promise<unknown>;

/** Starts a replica's engine. `kill` closes its etcd connection, so that its lease expires. */
const start = (replica: string, handler: Handler, options: { concurrency?: number; works?: boolean } = {}) => {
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
    { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: shutdown.signal },
    { replica, concurrency: options.concurrency ?? 200, ttlSeconds: 2, kinds: [kind] },
  );
  const working = options.works === false ? Promise.resolve() : engine.work(createTestPass(stop.signal));
  const end = async (): Promise<void> => {
    stop.abort();
    await working;
    shutdown.abort();
  };
  stops.push(end);
  return { engine, end, kill: () => client.close() };
};

const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;
const newJob = async (engine: JobsEngine, n: number, overrides: object = {}) => ({
  queueId: await engine.queueId('default'),
  priority: 5,
  record: JobRecordSchema.parse({
    v: 1,
    kind: 'test.run',
    queue: 'default',
    payload: { n },
    createdAtMs: Date.now(),
    createdBy: 'ada',
    attempts: 0,
    retry: { attempts, first, factor, cap },
    ...overrides,
  }),
});
const enqueue = async (engine: JobsEngine, n: number, overrides: object = {}): Promise<string> =>
  (await engine.enqueuer.enqueue([await newJob(engine, n, overrides)]))?.[0] ?? '';
const readPhase = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const readCounts = async () => (await readQueues(server.client, NEVER))[0]?.counts;
const poll = { timeout: 15_000, interval: 20 };

describe('createJobsEngine', () => {
  it('runs 1,000 jobs once each and counts them', async () => {
    const seen: number[] = [];
    const { engine } = start('n1', async ({ n }) => void seen.push(n));
    await Promise.all(Array.from({ length: 1_000 }, (_, n) => enqueue(engine, n)));
    await expect.poll(async () => (await readCounts())?.succeeded, poll).toBe(1_000);
    expect([...seen].sort((a, b) => a - b)).toEqual(Array.from({ length: 1_000 }, (_, n) => n));
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0, succeeded: 1_000 });
    expect((await server.client.range({ prefix: keys.jobs.claims })).kvs).toEqual([]);
  });

  it('distributes jobs over several replicas without running a job twice', async () => {
    const seen: string[] = [];
    const handler =
      (name: string): Handler =>
      async ({ n }) =>
        void seen.push(`${n} ${name}`);
    const replicas = ['n1', 'n2', 'n3'].map((name) => start(name, handler(name), { concurrency: 20 }));
    await waitForWorkers(server, 3);
    await Promise.all(Array.from({ length: 900 }, async (_, n) => enqueue(replicas[n % 3]?.engine as JobsEngine, n)));
    await expect.poll(async () => (await readCounts())?.succeeded, poll).toBe(900);
    expect(seen).toHaveLength(900);
    expect(new Set(seen.map((entry) => entry.split(' ')[1])).size).toBeGreaterThan(1);
  });

  it('retries a failed job with backoff and stops after the last attempt', async () => {
    const tries: number[] = [];
    const { engine } = start('n1', async (_, { attempt }) => {
      tries.push(attempt);
      throw new Error('no luck');
    });
    const id = await enqueue(engine, 1, { retry: { attempts: 3, first: 50, factor: 2, cap: 1_000 } });
    await expect.poll(() => readPhase(id), poll).toBe('failed');
    expect(tries).toEqual([1, 2, 3]);
    const job = await findJob(server.client, id, NEVER);
    expect(job?.finishedRecord).toMatchObject({
      attempts: 3,
      error: { message: 'an unexpected internal error occurred: no luck' },
    });
    expect(job?.finishedRecord?.history?.map(({ outcome }) => outcome)).toEqual(['failed', 'failed', 'failed']);
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0, retrying: 0, failed: 1 });
  });

  it('delays a job until its run time', async () => {
    const { engine } = start('n1', async () => 'done');
    const runAtMs = Date.now() + 600;
    const id = await enqueue(engine, 1, { runAtMs });
    expect(await readPhase(id)).toBe('scheduled');
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    expect((await findJob(server.client, id, NEVER))?.finishedRecord?.endedAtMs).toBeGreaterThanOrEqual(runAtMs);
  });

  it("reassigns the job of a lost worker after its lease expires and ignores that worker's result", async () => {
    let unblock: (value: string) => void = () => undefined;
    const lost = start('n1', () => new Promise<string>((resolve) => (unblock = resolve)));
    const id = await enqueue(lost.engine, 1);
    await expect.poll(() => readPhase(id), poll).toBe('running');
    const survivor = start('n2', async () => 'by n2');
    lost.kill();
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    unblock('by n1');
    const job = await findJob(server.client, id, NEVER);
    expect(job?.finishedRecord).toMatchObject({ result: 'by n2', attempts: 2 });
    expect(job?.finishedRecord?.history?.map(({ outcome, replica }) => [outcome, replica])).toEqual([
      ['worker-lost', 'n1'],
      ['succeeded', 'n2'],
    ]);
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0, succeeded: 1 });
    await survivor.end();
  });

  it('releases running jobs on graceful shutdown without counting the attempt', async () => {
    const stopping = start(
      'n1',
      (_, { signal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    );
    const id = await enqueue(stopping.engine, 1);
    await expect.poll(() => readPhase(id), poll).toBe('running');
    await stopping.end();
    expect(await findJob(server.client, id, NEVER)).toMatchObject({
      phase: 'queued',
      record: { attempts: 0, history: [{ outcome: 'released' }] },
    });
    start('n2', async (_, { attempt }) => attempt);
    await expect.poll(() => readPhase(id), poll).toBe('succeeded');
    expect((await findJob(server.client, id, NEVER))?.finishedRecord).toMatchObject({ result: 1, attempts: 1 });
  });

  it('quarantines an unreadable record and continues', async () => {
    const { engine } = start('n1', async () => 'done', { works: false });
    // A job with a list of dependencies has its own record.
    const id = await enqueue(engine, 1, { after: [] });
    const other = await enqueue(engine, 2);
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.jobs.standalone(id), value: new TextEncoder().encode('{broken') }],
    });
    start('n2', async () => 'done');
    await expect.poll(() => readPhase(other), poll).toBe('succeeded');
    await expect.poll(() => readPhase(id), poll).toBe('quarantined');
    expect(await readCounts()).toMatchObject({ queued: 0, running: 0, quarantined: 1, succeeded: 1 });
  });
});
