// Tests the side effects of external workers' attempts: freed-capacity signals, metrics and dependent jobs. Runs
// in-process job engines against a real etcd.

// @module-tag extended
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ClaimedJob, ClaimJobsInputSchema } from '@quorate/core/api/workers';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { findJob } from '../store/read-store';
import { createExternalWorkers } from './external-workers';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 20_000, interval: 20 };
/** A timeout below the sweep interval, which shows that a change was not made by the periodic sweep. */
const BEFORE_SWEEP = { timeout: 4_000, interval: 20 };
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.56.11' });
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

type TimeOptions = { readonly clock: Clock; readonly ttlSeconds: number };
/** A fast clock, for tests that wait for a grace period of several seconds. */
const fastTime = (): TimeOptions => ({ clock: createAcceleratedClock(5), ttlSeconds: 10 });
/** Starts a replica and records its metrics. */
const start = (replica: string, { clock, ttlSeconds }: TimeOptions = { clock: systemClock, ttlSeconds: 2 }) => {
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const recorded = { recordPickup: [] as number[], finished: [] as { phase: string; tookMs: number }[] };
  const metrics = {
    enqueued: () => undefined,
    running: () => undefined,
    recordPickup: (waitedMs: number) => void recorded.recordPickup.push(waitedMs),
    finished: (phase: string, tookMs: number) => void recorded.finished.push({ phase, tookMs }),
  };
  const kinds = [defineJobKind({ kind: 'test.run', schema: z.object({}), run: () => 'built-in' })];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: shutdown.signal, metrics };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = engine.work(createTestPass(stop.signal));
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  const jobs = createJobsService({ etcd: client, clock, engine, replica });
  const workers = createExternalWorkers({
    etcd: client,
    clock,
    random: Math.random,
    engine,
    replica,
    signal: shutdown.signal,
  });
  const enqueue = async (overrides: object = {}): Promise<string> => {
    const request = EnqueueJobSchema.parse({ kind: 'video.encode', payload: {}, ...overrides });
    return (
      (await jobs.enqueue([request], { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER }))[0]?.job.id ??
      ''
    );
  };
  const register = async (lease = 30): Promise<string> => (await workers.register({ name: 'gpu-1', lease }, NEVER)).id;
  const claim = async (id: string, overrides: object = {}): Promise<ClaimedJob> => {
    const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 15, ...overrides });
    const [claimed] = await workers.claim(input, { signal: NEVER, closing: NEVER });
    if (claimed === undefined) throw new Error('expected that a job was claimed');
    return claimed;
  };
  const end = (id: string, { job, fence }: ClaimedJob, outcome: Parameters<typeof workers.end>[0]['end']) =>
    workers.end({ id, jobId: job.id, fence, end: outcome }, NEVER);
  return { jobs, workers, recorded, enqueue, register, claim, end };
};
const SUCCEEDED = { kind: 'succeeded' as const, result: null };
const FINAL = { retry: { attempts: 1 } };
/** Returns the revision of the queue's last freed-capacity signal, or 0 if there was none. */
const freedAt = async (queue: string): Promise<bigint> =>
  (await server.client.get(keys.jobs.freed(queue)))?.modRevision ?? 0n;
const readPhase = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const limit = (name: string, cluster: number) =>
  createQueueSettings({ etcd: server.client, clock: systemClock }).change({ name, cluster }, NEVER);

describe('the freed-capacity signal for external workers', () => {
  it('is written when a job in a limited queue finishes, is released, times out or loses its worker', async () => {
    const n1 = start('n1', fastTime());
    await limit('mail', 1);
    const id = await n1.register();
    const signals: bigint[] = [await freedAt('mail')];
    const expectSignalAfter = async (action: () => Promise<unknown>) => {
      await action();
      await expect.poll(async () => (await freedAt('mail')) > (signals.at(-1) ?? 0n), poll).toBe(true);
      signals.push(await freedAt('mail'));
    };
    await n1.enqueue({ queue: 'mail' });
    const claimed = await n1.claim(id);
    await expectSignalAfter(() => n1.end(id, claimed, { kind: 'released' }));
    const reclaimed = await n1.claim(id);
    await expectSignalAfter(() => n1.end(id, reclaimed, SUCCEEDED));
    await n1.enqueue({ queue: 'mail', timeout: '1s', ...FINAL });
    await n1.claim(id);
    await expectSignalAfter(async () => undefined);
    await n1.enqueue({ queue: 'mail' });
    const lost = await n1.register();
    await n1.claim(lost);
    const lease = (await server.client.get(keys.jobs.worker(lost)))?.lease ?? 0n;
    await expectSignalAfter(() => server.client.leaseRevoke(lease));
    expect(signals).toHaveLength(5);
  });

  it('is not written for a queue without a limit', async () => {
    const n1 = start('n1');
    const id = await n1.register();
    const jobId = await n1.enqueue({ queue: 'free' });
    await n1.end(id, await n1.claim(id), SUCCEEDED);
    const again = await n1.enqueue({ queue: 'free' });
    await n1.claim(id);
    await server.client.leaseRevoke((await server.client.get(keys.jobs.worker(id)))?.lease ?? 0n);
    await expect.poll(() => readPhase(again), poll).toBe('queued');
    expect([await readPhase(jobId), await freedAt('free')]).toEqual(['succeeded', 0n]);
  });
});

describe('job metrics for external workers', () => {
  it('count each claim and outcome once on the serving replica, including timeouts', async () => {
    const time = fastTime();
    const n1 = start('n1', time);
    const n2 = start('n2', time);
    const id = await n1.register();
    const retried = { retry: { attempts: 2, first: '10ms', factor: 1, cap: '10ms' } };
    await n1.enqueue(retried);
    const claimed = await n2.claim(id);
    // A job that is delivered again after a lost response is not counted a second time.
    await n1.claim(id, { holding: [], wait: 0 });
    const failed = { kind: 'failed' as const, error: { code: 'BROKEN', message: 'no luck' }, isFinal: false };
    await n1.end(id, claimed, failed);
    const reclaimed = await n1.claim(id);
    await n1.end(id, reclaimed, failed);
    await n1.end(id, reclaimed, failed);
    expect([n1.recorded.recordPickup.length, n2.recorded.recordPickup.length]).toEqual([1, 1]);
    expect([n1.recorded.finished, n2.recorded.finished]).toEqual([
      [{ phase: 'failed', tookMs: expect.any(Number) }],
      [],
    ]);
    await n1.enqueue({ timeout: '1s', ...FINAL });
    await n1.claim(id);
    // The primary worker ends the attempt, and it can be on either replica.
    await expect
      .poll(() => [...n1.recorded.finished, ...n2.recorded.finished].map(({ phase }) => phase), poll)
      .toEqual(['failed', 'failed']);
  });
});

describe('a job that depends on an external job', () => {
  it('is canceled promptly after a delayed cancellation or a timeout of its dependency', async () => {
    const n1 = start('n1');
    const id = await n1.register();
    const first = await n1.enqueue();
    const held = await n1.claim(id);
    const dependent = await n1.enqueue({ after: [first] });
    // The worker holds the job, so the job keeps running and is canceled only when the worker releases it.
    expect((await n1.jobs.cancel(first, NEVER)).phase).toBe('running');
    expect(await readPhase(dependent)).toBe('scheduled');
    await n1.end(id, held, { kind: 'released' });
    await expect.poll(() => readPhase(first), poll).toBe('cancelled');
    await expect.poll(() => readPhase(dependent), BEFORE_SWEEP).toBe('cancelled');
    const slow = await n1.enqueue({ timeout: '1s', ...FINAL });
    const last = await n1.enqueue({ after: [slow] });
    await n1.claim(id);
    await expect.poll(() => readPhase(slow), poll).toBe('failed');
    await expect.poll(() => readPhase(last), BEFORE_SWEEP).toBe('cancelled');
  });
});
