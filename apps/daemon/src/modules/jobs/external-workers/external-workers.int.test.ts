// Tests the external worker service with in-process job engines, one per simulated replica, against a real etcd.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ClaimedJob, ClaimJobsInputSchema } from '@quorate/core/api/workers';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createPayloadVault } from '../store/payload-vault';
import { waitForWorkers } from '../testing/wait-for-workers';
import { createExternalWorkers, type ExternalWorkers } from './external-workers';

const NEVER = new AbortController().signal;
const poll = { timeout: 20_000, interval: 20 };
let server: ServiceEtcd;
let clients: EtcdClient[] = [];
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.46.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  for (const client of clients) client.close();
  canClaim = true;
  cleanups = [];
  clients = [];
  await server.clear();
});

type Replica = { readonly jobs: JobsService; readonly workers: ExternalWorkers };
type TimeOptions = { readonly clock: Clock; readonly ttlSeconds: number };
/** A fast clock, for tests that wait for a grace period of several seconds. */
const fastTime = (): TimeOptions => ({ clock: createAcceleratedClock(5), ttlSeconds: 10 });
let canClaim = true;
const start = (
  replica: string,
  hasWorker = true,
  { clock, ttlSeconds }: TimeOptions = { clock: systemClock, ttlSeconds: 2 },
): Replica => {
  const client = server.connect();
  clients.push(client);
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const kinds = [defineJobKind({ kind: 'test.run', schema: z.object({}), run: () => 'built-in' })];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine({ ...deps, vault }, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = hasWorker ? engine.work(createTestPass(stop.signal)) : Promise.resolve();
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  const service = createJobsService({ etcd: client, clock, engine, replica });
  return {
    jobs: service,
    workers: createExternalWorkers({
      etcd: client,
      clock,
      random: Math.random,
      engine,
      replica,
      signal: shutdown.signal,
      canClaim: () => canClaim,
    }),
  };
};
/** Starts three replicas and waits until their built-in workers are registered. */
const startThree = async (): Promise<readonly [Replica, Replica, Replica]> => {
  const replicas = [start('n1'), start('n2'), start('n3')] as const;
  await waitForWorkers(server, 3);
  return replicas;
};

/** The cluster key that all replicas share. */
const clusterKey = createClusterKey().key;
const vault = createPayloadVault({ key: () => clusterKey });

const jobRequest = (n: number, overrides: object = {}) =>
  EnqueueJobSchema.parse({ kind: 'video.encode', payload: { n }, ...overrides });
const enqueue = async ({ jobs }: Replica, requests: ReturnType<typeof jobRequest>[]): Promise<string[]> =>
  (await jobs.enqueue(requests, { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER })).map(
    ({ job }) => job.id,
  );
const register = async ({ workers }: Replica, lease = 30): Promise<string> =>
  (await workers.register({ name: 'gpu-1', lease }, NEVER)).id;
const claim = ({ workers }: Replica, id: string, overrides: object = {}): Promise<readonly ClaimedJob[]> =>
  workers.claim(ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 15, ...overrides }), {
    signal: NEVER,
    closing: NEVER,
  });
const attemptInput = (id: string, { job, fence }: ClaimedJob) => ({ id, jobId: job.id, fence });
const succeed = (result: string) => ({ end: { kind: 'succeeded' as const, result } });
const FAILED = { end: { kind: 'failed' as const, error: { code: 'BROKEN', message: 'no luck' }, isFinal: false } };
const first = (jobs: readonly ClaimedJob[]): ClaimedJob => jobs[0] ?? fail('a job was claimed');
const fail = (expectation: string): never => {
  throw new Error(`expected that ${expectation}`);
};
const countKeys = async (prefix: string) => (await server.client.range({ prefix })).kvs.length;
const waitForClaimRequest = (id: string) =>
  expect
    .poll(
      () => server.client.get(keys.jobs.worker(id)).then((kv) => kv !== null && kv.modRevision > kv.createRevision),
      poll,
    )
    .toBe(true);

describe('an external worker', () => {
  it('can claim, send a heartbeat and complete a job on three different replicas', async () => {
    const [n1, n2, n3] = await startThree();
    const [jobId = ''] = await enqueue(n1, [jobRequest(1, { timeout: '5m' })]);
    const id = await register(n1);
    const claimed = first(await claim(n2, id));
    expect(claimed).toMatchObject({
      attempt: 1,
      timeoutMs: 300_000,
      job: { id: jobId, kind: 'video.encode', phase: 'running', payload: { n: 1 } },
    });
    expect(await n3.workers.heartbeat(id, NEVER)).toEqual({ leaseSeconds: 30, cancelled: [] });
    expect((await n1.workers.list({ limit: 10 }, NEVER)).workers).toContainEqual(
      expect.objectContaining({ id, type: 'external', running: 1, leaseSeconds: 30 }),
    );
    const done = await n3.workers.end({ ...attemptInput(id, claimed), ...succeed('ok') }, NEVER);
    expect(done).toMatchObject({
      phase: 'succeeded',
      result: 'ok',
      attempts: 1,
      history: [{ replica: 'gpu-1', worker: id, outcome: 'succeeded' }],
    });
    expect(await n1.workers.end({ ...attemptInput(id, claimed), ...succeed('ok') }, NEVER)).toEqual(done);
    await expect(n1.workers.end({ ...attemptInput(id, claimed), ...FAILED }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    expect((await n2.jobs.queues(NEVER))[0]?.counts).toMatchObject({ queued: 0, running: 0, succeeded: 1 });
    expect([await countKeys(keys.jobs.claims), await countKeys(keys.jobs.openPrefix)]).toEqual([0, 0]);
  });

  it('appears in paginated search results with a total count', async () => {
    const n1 = start('n1');
    const ids = [await register(n1), await register(n1), await register(n1)].sort();
    const page = (cursor?: string) => n1.workers.list({ limit: 2, search: 'GPU external', cursor }, NEVER);
    expect(await page()).toMatchObject({ workers: [{ id: ids[0] }, { id: ids[1] }], nextCursor: ids[1], total: 3 });
    expect(await page(ids[1])).toMatchObject({ workers: [{ id: ids[2] }], nextCursor: null, total: 3 });
    expect(await n1.workers.list({ limit: 2, search: 'gpu nonesuch' }, NEVER)).toEqual({
      workers: [],
      nextCursor: null,
      total: 0,
    });
  });

  it("is the only reader of a job's secrets, which are encrypted in etcd", async () => {
    const n1 = start('n1');
    const payload = { to: 'ada', pin: 'geheim-1', smtp: { host: 'h', password: 'geheim-2' } };
    const [jobId = ''] = await enqueue(n1, [jobRequest(1, { payload, secrets: ['pin'] })]);
    const shown = { to: 'ada', pin: '…', smtp: { host: 'h', password: '…' } };
    expect((await n1.jobs.show(jobId, NEVER)).payload).toEqual(shown);
    await expect(enqueue(n1, [jobRequest(1, { payload, secrets: ['pinn'] })])).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    const id = await register(n1);
    const claimed = first(await claim(n1, id));
    expect(claimed.job.payload).toEqual(payload);
    expect((await n1.workers.list({ limit: 10 }, NEVER)).workers).toContainEqual(
      expect.objectContaining({ id, kinds: ['video.encode'] }),
    );
    expect(await n1.workers.end({ ...attemptInput(id, claimed), ...FAILED }, NEVER)).toMatchObject({
      phase: 'retrying',
      payload: shown,
    });
    const { kvs } = await server.client.range({ prefix: keys.jobs.root });
    for (const { value } of kvs) expect(Buffer.from(value).toString()).not.toContain('geheim');
    await n1.jobs.retry(jobId, NEVER);
    expect(first(await claim(n1, id)).job.payload).toEqual(payload);
  });

  it('waits for a later job through a replica that has no built-in worker', async () => {
    start('n1');
    const apiOnlyReplica = start('n2', false);
    const id = await register(apiOnlyReplica);
    const waiting = claim(apiOnlyReplica, id);
    await waitForClaimRequest(id);
    const [jobId] = await enqueue(apiOnlyReplica, [jobRequest(1)]);
    expect((await waiting).map(({ job }) => job.id)).toEqual([jobId]);
  });

  it('receives only the requested kinds and queues, up to the requested number of jobs', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [, night] = await enqueue(n1, [
      jobRequest(1),
      jobRequest(2, { queue: 'night' }),
      jobRequest(3, { kind: 'audio.mix', queue: 'night' }),
      jobRequest(4),
      jobRequest(5),
    ]);
    expect((await claim(n1, id, { queues: ['night'], max: 10 })).map(({ job }) => job.id)).toEqual([night]);
    expect(await claim(n1, id, { max: 2 })).toHaveLength(2);
    expect((await claim(n1, id, { kinds: ['audio.mix'], max: 10 })).map(({ job }) => job.kind)).toEqual(['audio.mix']);
  });

  it('receives an empty response if no job is available', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    expect(await claim(n1, id, { wait: 0 })).toEqual([]);
  });

  it('receives no jobs while the cluster is suspended', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await enqueue(n1, [jobRequest(1), jobRequest(2)]);
    await claim(n1, id);
    canClaim = false;
    expect(await claim(n1, id, { wait: 0 })).toEqual([]);
    canClaim = true;
    expect(await claim(n1, id)).toHaveLength(1);
  });

  it('cannot claim built-in kinds or claim without a registration', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await expect(claim(n1, id, { kinds: ['test.run'] })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(claim(n1, id, { kinds: ['http.request'] })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(claim(n1, 'x-nobody-0123456789')).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
    await waitForWorkers(server, 1);
    const builtIn = (await n1.workers.list({ limit: 10 }, NEVER)).workers.find(({ type }) => type === 'replica');
    await expect(n1.workers.heartbeat(builtIn?.id ?? '', NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
  });

  it('can fail a job, which is retried, and release a job without using an attempt', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await enqueue(n1, [jobRequest(1, { retry: { attempts: 3, first: '50ms', factor: 1, cap: '1s' } })]);
    const attempt = first(await claim(n1, id));
    expect(await n1.workers.end({ ...attemptInput(id, attempt), ...FAILED }, NEVER)).toMatchObject({
      phase: 'retrying',
      error: { code: 'BROKEN' },
    });
    expect(await n1.workers.end({ ...attemptInput(id, attempt), ...FAILED }, NEVER)).toMatchObject({
      history: [{ outcome: 'failed' }],
    });
    const secondAttempt = first(await claim(n1, id));
    expect([secondAttempt.attempt, BigInt(secondAttempt.fence) > BigInt(attempt.fence)]).toEqual([2, true]);
    expect(
      await n1.workers.end({ ...attemptInput(id, secondAttempt), end: { kind: 'released' } }, NEVER),
    ).toMatchObject({
      phase: 'queued',
      attempts: 1,
    });
    expect(first(await claim(n1, id)).attempt).toBe(2);
  });

  it('learns of a cancellation from its heartbeat, and its failure is recorded as canceled', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1)]);
    const claimed = first(await claim(n1, id));
    expect((await n1.jobs.cancel(jobId, NEVER)).phase).toBe('running');
    expect((await n1.workers.heartbeat(id, NEVER)).cancelled).toEqual([jobId]);
    expect(await n1.workers.end({ ...attemptInput(id, claimed), ...FAILED }, NEVER)).toMatchObject({
      phase: 'cancelled',
    });
    expect(await n1.workers.end({ ...attemptInput(id, claimed), ...FAILED }, NEVER)).toMatchObject({
      phase: 'cancelled',
    });
  });

  it('reports progress and appends to the job log', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1)]);
    const claimed = first(await claim(n1, id));
    const attempt = attemptInput(id, claimed);
    await n1.workers.progress(
      { ...attempt, percent: 40, message: 'encoding', lines: [{ stream: 'out', text: 'frame 1' }] },
      NEVER,
    );
    await n1.workers.progress({ ...attempt, percent: 50, lines: [{ stream: 'err', text: 'frame 2' }] }, NEVER);
    expect((await n1.jobs.show(jobId, NEVER)).progress).toEqual({ percent: 50, message: 'encoding' });
    const log = await n1.jobs.log({ id: jobId, after: 0, limit: 100 }, NEVER);
    expect(log.lines.map(({ stream, text }) => [stream, text])).toEqual([
      ['out', 'frame 1'],
      ['err', 'frame 2'],
    ]);
    await n1.workers.end({ ...attempt, ...succeed('ok') }, NEVER);
    await expect(n1.workers.progress({ ...attempt, percent: 60, lines: [] }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    expect((await n1.jobs.show(jobId, NEVER)).progress).toBeNull();
  });
});

describe('an external worker that disconnects', () => {
  it('loses its jobs to another worker and cannot write with its old fencing token', async () => {
    const [n1, n2] = await startThree();
    const lost = await register(n1, 5);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1)]);
    const old = first(await claim(n1, lost));
    const next = await register(n2);
    const again = first(await claim(n2, next, { wait: 30 }));
    expect([again.job.id, again.attempt, BigInt(again.fence) > BigInt(old.fence)]).toEqual([jobId, 2, true]);
    await expect(n1.workers.end({ ...attemptInput(lost, old), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'WORKER_UNKNOWN',
    });
    await expect(n1.workers.end({ ...attemptInput(next, old), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    await expect(n2.workers.heartbeat(lost, NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
    const done = await n1.workers.end({ ...attemptInput(next, again), ...succeed('second') }, NEVER);
    expect(done).toMatchObject({
      result: 'second',
      history: [
        { outcome: 'worker-lost', worker: lost },
        { outcome: 'succeeded', worker: next },
      ],
    });
  });

  it('releases its jobs when it unregisters', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const ids = await enqueue(n1, [jobRequest(1), jobRequest(2)]);
    await claim(n1, id, { max: 2 }).then(async (claimedJobs) =>
      claimedJobs.length < 2 ? claim(n1, id, { max: 2 }) : claimedJobs,
    );
    await n1.workers.unregister(id, NEVER);
    const shown = await Promise.all(ids.map((attempt) => n1.jobs.show(attempt, NEVER)));
    expect(shown.map(({ phase, attempts }) => [phase, attempts])).toEqual(shown.map(() => ['queued', 0]));
    await expect(n1.workers.heartbeat(id, NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
  });

  it('does not keep a job for a claim request that was aborted', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const gone = new AbortController();
    const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 30 });
    const waiting = n1.workers.claim(input, { signal: gone.signal, closing: NEVER });
    await waitForClaimRequest(id);
    gone.abort();
    await waiting.catch(() => undefined);
    const [jobId] = await enqueue(n1, [jobRequest(1)]);
    expect(first(await claim(n1, id)).job.id).toBe(jobId);
  });

  it('receives the jobs of a lost response again', async () => {
    const [n1, n2] = await startThree();
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1)]);
    const lost = first(await claim(n1, id));
    const again = await claim(n2, id, { holding: [], wait: 0 });
    expect(again.map(({ job, fence }) => [job.id, fence])).toEqual([[jobId, lost.fence]]);
    expect(await claim(n2, id, { holding: [jobId], wait: 0 })).toEqual([]);
  });

  it('ends its earlier claim request by sending a new one', async () => {
    const [n1, n2] = await startThree();
    const id = await register(n1);
    const earlier = claim(n1, id, { wait: 60 });
    await waitForClaimRequest(id);
    const later = claim(n2, id, { wait: 60 });
    expect(await earlier).toEqual([]);
    const [jobId] = await enqueue(n1, [jobRequest(1)]);
    expect(first(await later).job.id).toBe(jobId);
  });
});

describe('an attempt that the external worker does not end', { tags: ['extended'] }, () => {
  it('fails after its timeout', async () => {
    const n1 = start('n1', true, fastTime());
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1, { timeout: '1s', retry: { attempts: 1 } })]);
    const claimed = first(await claim(n1, id));
    await expect.poll(async () => (await n1.jobs.show(jobId, NEVER)).phase, poll).toBe('failed');
    expect(await n1.jobs.show(jobId, NEVER)).toMatchObject({ error: { code: 'TIMEOUT' }, attempts: 1 });
    await expect(n1.workers.end({ ...attemptInput(id, claimed), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
  });

  it('is canceled if the worker ignores the cancel request', async () => {
    const n1 = start('n1', true, fastTime());
    const id = await register(n1, 5);
    const [jobId = ''] = await enqueue(n1, [jobRequest(1)]);
    await claim(n1, id);
    await n1.jobs.cancel(jobId, NEVER);
    const phase = async () => {
      await n1.workers.heartbeat(id, NEVER);
      return (await n1.jobs.show(jobId, NEVER)).phase;
    };
    await expect.poll(phase, poll).toBe('cancelled');
  });
});

describe('twenty external workers that compete for two pages on three replicas', { tags: ['extended'] }, () => {
  it('receive each of 200 jobs exactly once', { timeout: 120_000 }, async () => {
    const replicas = await startThree();
    const replicaAt = (n: number): Replica => replicas[n % 3] ?? fail('there are three');
    const ran: string[] = [];
    const ids = await Promise.all(Array.from({ length: 20 }, (_, n) => register(replicaAt(n))));
    const stop = new AbortController();
    setMaxListeners(0, stop.signal, NEVER);
    const work = ids.map(async (id, n) => {
      for (let round = n; !stop.signal.aborted; round += 1) {
        const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], max: 3, wait: 5 });
        const claimedJobs = await replicaAt(round).workers.claim(input, { signal: NEVER, closing: stop.signal });
        ran.push(...claimedJobs.map(({ job }) => job.id));
        if (ran.length >= 200) stop.abort();
        await Promise.all(
          claimedJobs.map((attempt, index) =>
            replicaAt(round + index).workers.end({ ...attemptInput(id, attempt), ...succeed(id) }, NEVER),
          ),
        );
      }
    });
    const enqueued = await Promise.all(
      Array.from({ length: 2 }, (_, n) =>
        enqueue(
          replicaAt(n),
          Array.from({ length: 100 }, (_unused, k) => jobRequest(100 * n + k)),
        ),
      ),
    );
    await Promise.all(work);
    expect(await countKeys(keys.jobs.pages)).toBe(2);
    expect([...ran].sort()).toEqual(enqueued.flat().sort());
    expect((await replicas[0].jobs.queues(NEVER))[0]?.counts).toMatchObject({ queued: 0, running: 0, succeeded: 200 });
    expect([await countKeys(keys.jobs.claims), await countKeys(keys.jobs.openPrefix)]).toEqual([0, 0]);
  });
});
