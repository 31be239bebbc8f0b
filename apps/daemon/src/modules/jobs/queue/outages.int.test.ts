// Tests how workers behave when etcd is down or full. Each test starts its own etcd with a small quota.

// @module-tag extended
import { setMaxListeners } from 'node:events';
import { JobRecordSchema } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterEach, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { defineJobKind } from '../job-kind';
import { createExternalRegistry } from '../store/external-registry';
import { findJob } from '../store/read-store';
import { createJobsEngine } from './engine';

const NEVER = new AbortController().signal;
const QUOTA_BYTES = 4 * 1024 * 1024;
const poll = { timeout: 20_000, interval: 20 };
const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;

let cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of cleanups.reverse()) await end();
  cleanups = [];
});

/** Starts etcd and a worker whose jobs run until `finish` is called. The worker's log messages are recorded. */
const startWorker = async (address: string) => {
  const server = await startTestEtcd({ address, flags: { quotaBackendBytes: QUOTA_BYTES } });
  const client = server.connect();
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const runs: string[] = [];
  const finish = new Map<string, (result: string) => void>();
  const logged: string[] = [];
  const recordLog = (first: unknown, message?: string) => void logged.push(message ?? String(first));
  const kind = defineJobKind({
    kind: 'test.run',
    schema: z.object({ name: z.string() }),
    run: ({ name }, { signal }) => {
      runs.push(name);
      return new Promise<string>((resolve, reject) => {
        finish.set(name, resolve);
        signal.addEventListener('abort', () => reject(signal.reason));
      });
    },
  });
  const deps = {
    etcd: client,
    clock: systemClock,
    logger: { ...silentLogger, warn: recordLog, info: recordLog },
    random: Math.random,
    signal: shutdown.signal,
  };
  const engine = createJobsEngine(deps, { replica: 'n1', concurrency: 5, ttlSeconds: 2, kinds: [kind] });
  const working = engine.work(createTestPass(stop.signal));
  cleanups.push(
    () => server.stop(),
    () => client.close(),
    async () => {
      stop.abort();
      await working;
      shutdown.abort();
    },
  );
  const enqueue = async (name: string): Promise<string> => {
    const shared = { v: 1, kind: 'test.run', queue: 'default', createdAtMs: Date.now(), createdBy: 'ada', attempts: 0 };
    const record = JobRecordSchema.parse({ ...shared, payload: { name }, retry: { attempts, first, factor, cap } });
    const ids = await engine.enqueuer.enqueue([{ queueId: await engine.queueId('default'), priority: 5, record }]);
    await expect.poll(() => finish.has(name), poll).toBe(true);
    return ids?.[0] ?? '';
  };
  return { server, runs, logged, enqueue, finish: (name: string) => finish.get(name)?.(`${name} is done`) };
};

describe('an external worker', () => {
  it('keeps its registration for a grace period after a cluster outage', async () => {
    const { server, logged, enqueue } = await startWorker('127.0.42.23');
    await enqueue('one');
    const registry = createExternalRegistry({ etcd: server.client, clock: systemClock });
    const { registration } = await registry.register({ name: 'outside', lease: 2 }, NEVER);
    server.kill();
    await expect.poll(() => logged.some((line) => line.includes('cannot reach the cluster')), poll).toBe(true);
    await server.restart();
    await expect.poll(() => logged.some((line) => line.includes('reconnected to the cluster')), poll).toBe(true);
    const until = Date.now() + 4_000;
    await expect.poll(() => Date.now() > until, poll).toBe(true);
    expect(await registry.find(registration.id, NEVER)).toMatchObject({ name: 'outside' });
  });
});

const readJob = (server: TestEtcd, id: string) => findJob(server.client, id, NEVER);

describe('the result of a finished job', () => {
  it('is kept while the database is full and written when space is available', async () => {
    const { server, runs, enqueue, finish } = await startWorker('127.0.42.21');
    const { client } = server;
    const id = await enqueue('one');
    const put = (index: number) =>
      client.txn({
        compares: [],
        then: [{ kind: 'put', key: `fill/${index % 4}`, value: Buffer.alloc(500_000, index) }],
      });
    const fillDatabase = async (): Promise<unknown> => {
      for (let index = 0; ; index += 1) {
        const rejection = await put(index).then(
          () => null,
          (error: unknown) => error,
        );
        if (rejection !== null) return rejection;
      }
    };
    expect(await fillDatabase()).toMatchObject({ code: 'NO_SPACE' });
    finish('one');
    // Wait longer than the lease TTL, to show that the worker keeps its lease.
    const until = Date.now() + 3_000;
    await expect.poll(() => Date.now() > until, poll).toBe(true);
    expect(await readJob(server, id)).toMatchObject({ phase: 'running' });
    const { memberId, revision } = await client.status();
    await client.compact(revision);
    await client.defragment({ timeoutMs: 60_000 });
    await client.disarm({ memberId, kind: 'NOSPACE' });
    await expect.poll(async () => (await readJob(server, id))?.phase, poll).toBe('succeeded');
    expect((await readJob(server, id))?.finishedRecord).toMatchObject({
      attempts: 1,
      result: 'one is done',
      history: [{ outcome: 'succeeded' }],
    });
    expect(runs).toEqual(['one']);
  });

  it('survives an outage longer than the lease, while running jobs are released without using an attempt', async () => {
    const { server, runs, logged, enqueue, finish } = await startWorker('127.0.42.22');
    const one = await enqueue('one');
    const two = await enqueue('two');
    server.kill();
    finish('one');
    await expect.poll(() => logged.some((line) => line.includes('cannot reach the cluster')), poll).toBe(true);
    await server.restart();
    await expect.poll(async () => (await readJob(server, one))?.phase, poll).toBe('succeeded');
    await expect.poll(() => runs, poll).toEqual(['one', 'two', 'two']);
    finish('two');
    await expect.poll(async () => (await readJob(server, two))?.phase, poll).toBe('succeeded');
    expect((await readJob(server, one))?.finishedRecord).toMatchObject({ attempts: 1, result: 'one is done' });
    expect((await readJob(server, two))?.finishedRecord?.history?.map(({ outcome }) => outcome)).toEqual([
      'released',
      'succeeded',
    ]);
  });
});
