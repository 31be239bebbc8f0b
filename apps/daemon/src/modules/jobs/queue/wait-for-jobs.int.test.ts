// Tests the long poll for job outcomes, with an in-process job engine against a real etcd.
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { defineJobKind } from '../job-kind';
import type { JobsEtcd } from '../store/worker-store';
import { createJobsEngine } from './engine';
import { createJobsService, type JobsService } from './jobs-service';
import { createWaitForJobs } from './wait-for-jobs';

const shutdown = new AbortController();
const stopWorker = new AbortController();
const { signal } = shutdown;
const caller = { requireRead: () => undefined, signal, closing: signal };
let server: ServiceEtcd;
let etcd: ReturnType<ServiceEtcd['connect']>;
let jobs: JobsService;
let working: Promise<unknown>;
/** Handlers do not finish until the gate is opened. */
const createGate = () => {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
};
let gate = createGate();

beforeAll(async () => {
  setMaxListeners(0, signal);
  server = await startServiceEtcd({ address: '127.0.47.40' });
  etcd = server.connect();
  const double = defineJobKind({
    kind: 'test.double',
    schema: z.object({ n: z.number() }),
    run: async ({ n }) => {
      await gate.opened;
      if (n < 0) throw new Error('n is negative');
      return n * 2;
    },
  });
  const deps = { etcd, clock: systemClock, logger: silentLogger, random: Math.random, signal };
  const engine = createJobsEngine(deps, { replica: 'n1', concurrency: 50, ttlSeconds: 30, kinds: [double] });
  working = engine.work(createTestPass(stopWorker.signal));
  jobs = createJobsService({ etcd, clock: systemClock, engine, replica: 'n1' });
});
afterAll(async () => {
  gate.open();
  stopWorker.abort();
  await working;
  shutdown.abort();
  etcd?.close();
  await server?.stop();
});

const enqueue = async (numbers: readonly number[], options: object = {}): Promise<string[]> => {
  const requests = numbers.map((n) => EnqueueJobSchema.parse({ kind: 'test.double', payload: { n }, ...options }));
  const results = await jobs.enqueue(requests, { by: 'ada', identity: 'ada', idempotencyKey: null, signal });
  return results.map(({ job }) => job.id);
};

/** Creates a wait function whose sleeps and etcd lookups can be observed. */
const observeWaits = () => {
  const txn = vi.fn<JobsEtcd['txn']>((...args) => etcd.txn(...args));
  const sleep = vi.fn(systemClock.sleep);
  const wait = createWaitForJobs({ etcd: { ...etcd, txn }, clock: { ...systemClock, sleep } });
  // The first sleep is the lifetime of the tracker.
  const untilWaiting = () => expect.poll(() => sleep.mock.calls.length, { timeout: 15_000 }).toBeGreaterThan(1);
  return { wait, txn, sleep, untilWaiting };
};

it.each([
  [21, { phase: 'succeeded', result: 42, error: null }],
  [-1, { phase: 'failed', result: null, error: { message: expect.any(String) } }],
])('wakes a waiting request when the job for %i finishes', async (n, outcome) => {
  gate = createGate();
  const { wait, untilWaiting, sleep } = observeWaits();
  const ids = await enqueue([n], { retry: { attempts: 1 } });
  const response = wait({ ids, wait: 60 }, caller);
  await untilWaiting();
  gate.open();
  expect(await response).toMatchObject({ jobs: [{ id: ids[0], ...outcome }], rejected: [] });
  // The watch woke the request, and not the expiry of the tracker.
  expect(sleep.mock.settledResults[0]?.type).not.toBe('fulfilled');
});

it('returns each of many results that finish during the requests', async () => {
  gate = createGate();
  const numbers = Array.from({ length: 300 }, (_, index) => index);
  const ids = await enqueue(numbers);
  const results = new Map<string, unknown>();
  gate.open();
  while (results.size < ids.length) {
    const response = await jobs.wait({ ids: ids.filter((id) => !results.has(id)), wait: 60 }, caller);
    for (const { id, result } of response.jobs) results.set(id, result);
  }
  expect(ids.map((id) => results.get(id))).toEqual(numbers.map((n) => n * 2));
});

it('does not read unfinished jobs again, and still reports a later cancellation', async () => {
  const { wait, txn } = observeWaits();
  const ids = await enqueue([1, 2], { delay: '1h' });
  expect(await wait({ ids, wait: 0 }, caller)).toEqual({ jobs: [], rejected: [] });
  expect(txn).toHaveBeenCalled();
  txn.mockClear();
  expect(await wait({ ids, wait: 0.01 }, caller)).toEqual({ jobs: [], rejected: [] });
  expect(txn).not.toHaveBeenCalled();
  await jobs.cancel(ids[1] ?? '', signal);
  expect((await wait({ ids, wait: 10 }, caller)).jobs).toMatchObject([{ id: ids[1], phase: 'cancelled' }]);
});

it('rejects deleted, unknown and forbidden jobs individually', async () => {
  const [deleted = '', finished = '', tracked = ''] = await enqueue([1, 2, 3], { delay: '1h' });
  for (const id of [deleted, finished]) await jobs.cancel(id, signal);
  await jobs.remove(deleted, signal);
  await jobs.wait({ ids: [tracked], wait: 0 }, caller);
  const requireRead = (): never => {
    throw new AppError('FORBIDDEN', { message: 'the scope is missing' });
  };
  const ids = [deleted, 'nosuchjob', finished, tracked];
  const response = await jobs.wait({ ids, wait: 60 }, { ...caller, requireRead });
  expect(response.jobs).toEqual([]);
  expect(Object.fromEntries(response.rejected.map(({ id, error }) => [id, error.code]))).toEqual({
    [deleted]: 'NOT_FOUND',
    nosuchjob: 'NOT_FOUND',
    [finished]: 'FORBIDDEN',
    [tracked]: 'FORBIDDEN',
  });
});

it('fails a waiting request with STOPPING when the replica shuts down', async () => {
  const { wait, untilWaiting } = observeWaits();
  const closing = new AbortController();
  const ids = await enqueue([1], { delay: '1h' });
  const response = wait({ ids, wait: 60 }, { ...caller, closing: closing.signal });
  await untilWaiting();
  closing.abort();
  await expect(response).rejects.toMatchObject({ code: 'STOPPING' });
});
