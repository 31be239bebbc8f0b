// @module-tag extended
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ClaimedJob, ClaimJobsInputSchema } from '@quorate/core/api/workers';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { createQuickClock } from '@quorate/kit/testing/quick-clock';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { findJob } from '../store/read-store';
import { createExternalWorkers } from './external-workers';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 20_000, interval: 20 };
/** Sooner than the sweep comes by. */
const AT_ONCE = { timeout: 4_000, interval: 20 };
let server: TestEtcd;
let clients: EtcdClient[] = [];
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.56.11' });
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

type Time = { readonly clock: Clock; readonly ttlSeconds: number };
/** For what comes after a grace of seconds. */
const hasty = (): Time => ({ clock: createQuickClock(5), ttlSeconds: 10 });
/** A replica, and what it notes. */
const start = (replica: string, { clock, ttlSeconds }: Time = { clock: systemClock, ttlSeconds: 2 }) => {
  const client = server.connect();
  clients.push(client);
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const noted = { pickedUp: [] as number[], finished: [] as { phase: string; tookMs: number }[] };
  const notes = {
    enqueued: () => undefined,
    running: () => undefined,
    pickedUp: (waitedMs: number) => void noted.pickedUp.push(waitedMs),
    finished: (phase: string, tookMs: number) => void noted.finished.push({ phase, tookMs }),
  };
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({}), run: () => 'built-in' })];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: over.signal, notes };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = engine.work(openPass(stop.signal));
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
  });
  const jobs = createJobsService({ etcd: client, clock, engine, replica });
  const workers = createExternalWorkers({
    etcd: client,
    clock,
    random: Math.random,
    engine,
    replica,
    signal: over.signal,
  });
  const enqueue = async (part: object = {}): Promise<string> => {
    const wish = EnqueueJobSchema.parse({ kind: 'video.encode', payload: {}, ...part });
    return (
      (await jobs.enqueue([wish], { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER }))[0]?.job.id ?? ''
    );
  };
  const register = async (lease = 30): Promise<string> => (await workers.register({ name: 'gpu-1', lease }, NEVER)).id;
  const claim = async (id: string, part: object = {}): Promise<ClaimedJob> => {
    const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 15, ...part });
    const [one] = await workers.claim(input, { signal: NEVER, closing: NEVER });
    if (one === undefined) throw new Error('expected that a job was claimed');
    return one;
  };
  const end = (id: string, { job, fence }: ClaimedJob, how: Parameters<typeof workers.end>[0]['end']) =>
    workers.end({ id, jobId: job.id, fence, end: how }, NEVER);
  return { jobs, workers, noted, enqueue, register, claim, end };
};
const SUCCEEDED = { kind: 'succeeded' as const, result: null };
const FINAL = { retry: { attempts: 1 } };
/** When this queue was last said to have got places; 0: never. */
const freedAt = async (queue: string): Promise<bigint> =>
  (await server.client.get(keys.jobs.freed(queue)))?.modRevision ?? 0n;
const phaseOf = async (id: string) => (await findJob(server.client, id, NEVER))?.phase ?? null;
const limit = (name: string, cluster: number) =>
  createQueueSettings({ etcd: server.client, clock: systemClock }).change({ name, cluster }, NEVER);

describe('a place that a worker from outside leaves in a limited queue', () => {
  it('is told of when its job ends, is handed back, is taken away, or its worker is lost', async () => {
    const n1 = start('n1', hasty());
    await limit('mail', 1);
    const id = await n1.register();
    const told: bigint[] = [await freedAt('mail')];
    const toldAfter = async (act: () => Promise<unknown>) => {
      await act();
      await expect.poll(async () => (await freedAt('mail')) > (told.at(-1) ?? 0n), poll).toBe(true);
      told.push(await freedAt('mail'));
    };
    await n1.enqueue({ queue: 'mail' });
    const one = await n1.claim(id);
    await toldAfter(() => n1.end(id, one, { kind: 'handed-back' }));
    const two = await n1.claim(id);
    await toldAfter(() => n1.end(id, two, SUCCEEDED));
    await n1.enqueue({ queue: 'mail', timeout: '1s', ...FINAL });
    await n1.claim(id);
    await toldAfter(async () => undefined);
    await n1.enqueue({ queue: 'mail' });
    const lost = await n1.register();
    await n1.claim(lost);
    const lease = (await server.client.get(keys.jobs.worker(lost)))?.lease ?? 0n;
    await toldAfter(() => server.client.leaseRevoke(lease));
    expect(told).toHaveLength(5);
  });

  it('is not told of where nobody waits for it: the queue has no limit', async () => {
    const n1 = start('n1');
    const id = await n1.register();
    const jobId = await n1.enqueue({ queue: 'free' });
    await n1.end(id, await n1.claim(id), SUCCEEDED);
    const again = await n1.enqueue({ queue: 'free' });
    await n1.claim(id);
    await server.client.leaseRevoke((await server.client.get(keys.jobs.worker(id)))?.lease ?? 0n);
    await expect.poll(() => phaseOf(again), poll).toBe('queued');
    expect([await phaseOf(jobId), await freedAt('free')]).toEqual(['succeeded', 0n]);
  });
});

describe('the figures of a replica', () => {
  it('count what workers from outside are given and end there, each once, and what is ended for them', async () => {
    const time = hasty();
    const n1 = start('n1', time);
    const n2 = start('n2', time);
    const id = await n1.register();
    const retried = { retry: { attempts: 2, first: '10ms', factor: 1, cap: '10ms' } };
    await n1.enqueue(retried);
    const one = await n2.claim(id);
    // An answer that was lost is given again: the job was picked up before.
    await n1.claim(id, { holding: [], wait: 0 });
    const failed = { kind: 'failed' as const, error: { code: 'BROKEN', message: 'no luck' }, isFinal: false };
    await n1.end(id, one, failed);
    const two = await n1.claim(id);
    await n1.end(id, two, failed);
    await n1.end(id, two, failed);
    expect([n1.noted.pickedUp.length, n2.noted.pickedUp.length]).toEqual([1, 1]);
    expect([n1.noted.finished, n2.noted.finished]).toEqual([[{ phase: 'failed', tookMs: expect.any(Number) }], []]);
    await n1.enqueue({ timeout: '1s', ...FINAL });
    await n1.claim(id);
    // By the first worker, whichever of the two that is.
    await expect
      .poll(() => [...n1.noted.finished, ...n2.noted.finished].map(({ phase }) => phase), poll)
      .toEqual(['failed', 'failed']);
  });
});

describe('a job that comes after one', () => {
  it('hears at once of a cancellation that its caller did not wait for, and of an attempt that is ended for its worker', async () => {
    const n1 = start('n1');
    const id = await n1.register();
    const first = await n1.enqueue();
    const held = await n1.claim(id);
    const behind = await n1.enqueue({ after: [first] });
    // Its worker has it: the answer comes while it still runs, and it is cancelled only when it is handed back.
    expect((await n1.jobs.cancel(first, NEVER)).phase).toBe('running');
    expect(await phaseOf(behind)).toBe('scheduled');
    await n1.end(id, held, { kind: 'handed-back' });
    await expect.poll(() => phaseOf(first), poll).toBe('cancelled');
    await expect.poll(() => phaseOf(behind), AT_ONCE).toBe('cancelled');
    const slow = await n1.enqueue({ timeout: '1s', ...FINAL });
    const last = await n1.enqueue({ after: [slow] });
    await n1.claim(id);
    await expect.poll(() => phaseOf(slow), poll).toBe('failed');
    await expect.poll(() => phaseOf(last), AT_ONCE).toBe('cancelled');
  });
});
