import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { type ClaimedJob, ClaimJobsInputSchema } from '@quorate/core/api/workers';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { createQuickClock } from '@quorate/kit/testing/quick-clock';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { anyKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createPayloadVault } from '../queue/payload-vault';
import { workersAre } from '../testing/workers-are';
import { createExternalWorkers, type ExternalWorkers } from './external-workers';

const NEVER = new AbortController().signal;
const poll = { timeout: 20_000, interval: 20 };
let server: TestEtcd;
let clients: EtcdClient[] = [];
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.46.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  for (const client of clients) client.close();
  mayGoOut = true;
  ends = [];
  clients = [];
  await server.clear();
});

type Replica = { readonly jobs: JobsService; readonly workers: ExternalWorkers };
type Time = { readonly clock: Clock; readonly ttlSeconds: number };
/** For what comes after a grace of seconds. */
const hasty = (): Time => ({ clock: createQuickClock(5), ttlSeconds: 10 });
let mayGoOut = true;
const start = (
  replica: string,
  works = true,
  { clock, ttlSeconds }: Time = { clock: systemClock, ttlSeconds: 2 },
): Replica => {
  const client = server.connect();
  clients.push(client);
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const kinds = [anyKind({ kind: 'test.run', schema: z.object({}), run: () => 'built-in' })];
  const deps = { etcd: client, clock, logger: silentLogger, random: Math.random, signal: over.signal };
  const engine = createJobsEngine({ ...deps, vault }, { replica, concurrency: 10, ttlSeconds, kinds });
  const working = works ? engine.work(openPass(stop.signal)) : Promise.resolve();
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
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
      signal: over.signal,
      mayGoOut: () => mayGoOut,
    }),
  };
};
/** Three replicas that work. */
const startThree = async (): Promise<readonly [Replica, Replica, Replica]> => {
  const replicas = [start('n1'), start('n2'), start('n3')] as const;
  await workersAre(server, 3);
  return replicas;
};

/** One key for all replicas. */
const clusterKey = createClusterKey().key;
const vault = createPayloadVault({ key: () => clusterKey });

const wish = (n: number, part: object = {}) =>
  EnqueueJobSchema.parse({ kind: 'video.encode', payload: { n }, ...part });
const enqueue = async ({ jobs }: Replica, wishes: ReturnType<typeof wish>[]): Promise<string[]> =>
  (await jobs.enqueue(wishes, { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER })).map(
    ({ job }) => job.id,
  );
const register = async ({ workers }: Replica, lease = 30): Promise<string> =>
  (await workers.register({ name: 'gpu-1', lease }, NEVER)).id;
const claim = ({ workers }: Replica, id: string, part: object = {}): Promise<readonly ClaimedJob[]> =>
  workers.claim(ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 15, ...part }), {
    signal: NEVER,
    closing: NEVER,
  });
const attemptOf = (id: string, { job, fence }: ClaimedJob) => ({ id, jobId: job.id, fence });
const succeed = (result: string) => ({ end: { kind: 'succeeded' as const, result } });
const FAILED = { end: { kind: 'failed' as const, error: { code: 'BROKEN', message: 'no luck' }, isFinal: false } };
const first = (jobs: readonly ClaimedJob[]): ClaimedJob => jobs[0] ?? never('a job was claimed');
const never = (what: string): never => {
  throw new Error(`expected that ${what}`);
};
const rest = async (prefix: string) => (await server.client.range({ prefix })).kvs.length;
const hasCalled = (id: string) =>
  expect
    .poll(
      () => server.client.get(keys.jobs.worker(id)).then((kv) => kv !== null && kv.modRevision > kv.createRevision),
      poll,
    )
    .toBe(true);

describe('a worker from outside', () => {
  it('claims, lives on and completes at three different replicas', async () => {
    const [n1, n2, n3] = await startThree();
    const [jobId = ''] = await enqueue(n1, [wish(1, { timeout: '5m' })]);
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
    const done = await n3.workers.end({ ...attemptOf(id, claimed), ...succeed('ok') }, NEVER);
    expect(done).toMatchObject({
      phase: 'succeeded',
      result: 'ok',
      attempts: 1,
      history: [{ replica: 'gpu-1', worker: id, outcome: 'succeeded' }],
    });
    expect(await n1.workers.end({ ...attemptOf(id, claimed), ...succeed('ok') }, NEVER)).toEqual(done);
    await expect(n1.workers.end({ ...attemptOf(id, claimed), ...FAILED }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    expect((await n2.jobs.queues(NEVER))[0]?.counts).toMatchObject({ queued: 0, running: 0, succeeded: 1 });
    expect([await rest(keys.jobs.claims), await rest(keys.jobs.opens)]).toEqual([0, 0]);
  });

  it('is found by a search, page by page, and counted', async () => {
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

  it('alone is given the secrets of its job: nobody else sees them, and etcd holds them sealed', async () => {
    const n1 = start('n1');
    const payload = { to: 'ada', pin: 'geheim-1', smtp: { host: 'h', password: 'geheim-2' } };
    const [jobId = ''] = await enqueue(n1, [wish(1, { payload, secrets: ['pin'] })]);
    const shown = { to: 'ada', pin: '…', smtp: { host: 'h', password: '…' } };
    expect((await n1.jobs.show(jobId, NEVER)).payload).toEqual(shown);
    await expect(enqueue(n1, [wish(1, { payload, secrets: ['pinn'] })])).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    const id = await register(n1);
    const claimed = first(await claim(n1, id));
    expect(claimed.job.payload).toEqual(payload);
    expect((await n1.workers.list({ limit: 10 }, NEVER)).workers).toContainEqual(
      expect.objectContaining({ id, kinds: ['video.encode'] }),
    );
    expect(await n1.workers.end({ ...attemptOf(id, claimed), ...FAILED }, NEVER)).toMatchObject({
      phase: 'retrying',
      payload: shown,
    });
    const { kvs } = await server.client.range({ prefix: keys.jobs.root });
    for (const { value } of kvs) expect(Buffer.from(value).toString()).not.toContain('geheim');
    await n1.jobs.retry(jobId, NEVER);
    expect(first(await claim(n1, id)).job.payload).toEqual(payload);
  });

  it('waits for a job that comes later, through a replica that works on nothing itself', async () => {
    start('n1');
    const asked = start('n2', false);
    const id = await register(asked);
    const waiting = claim(asked, id);
    await hasCalled(id);
    const [jobId] = await enqueue(asked, [wish(1)]);
    expect((await waiting).map(({ job }) => job.id)).toEqual([jobId]);
  });

  it('is given only kinds and queues that it named, and no more than it asked for', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [, night] = await enqueue(n1, [
      wish(1),
      wish(2, { queue: 'night' }),
      wish(3, { kind: 'audio.mix', queue: 'night' }),
      wish(4),
      wish(5),
    ]);
    expect((await claim(n1, id, { queues: ['night'], max: 10 })).map(({ job }) => job.id)).toEqual([night]);
    expect(await claim(n1, id, { max: 2 })).toHaveLength(2);
    expect((await claim(n1, id, { kinds: ['audio.mix'], max: 10 })).map(({ job }) => job.kind)).toEqual(['audio.mix']);
  });

  it('is answered with nothing when nothing comes', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    expect(await claim(n1, id, { wait: 0 })).toEqual([]);
  });

  it('is given nothing while the cluster is held as a copy', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await enqueue(n1, [wish(1), wish(2)]);
    await claim(n1, id);
    mayGoOut = false;
    expect(await claim(n1, id, { wait: 0 })).toEqual([]);
    mayGoOut = true;
    expect(await claim(n1, id)).toHaveLength(1);
  });

  it('cannot claim what Quorate runs itself, nor without a registration', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await expect(claim(n1, id, { kinds: ['test.run'] })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(claim(n1, id, { kinds: ['http.request'] })).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    await expect(claim(n1, 'x-nobody-0123456789')).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
    await workersAre(server, 1);
    const builtIn = (await n1.workers.list({ limit: 10 }, NEVER)).workers.find(({ type }) => type === 'replica');
    await expect(n1.workers.heartbeat(builtIn?.id ?? '', NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
  });

  it('fails a job, which is tried again, and hands one back without counting the attempt', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    await enqueue(n1, [wish(1, { retry: { attempts: 3, first: '50ms', factor: 1, cap: '1s' } })]);
    const one = first(await claim(n1, id));
    expect(await n1.workers.end({ ...attemptOf(id, one), ...FAILED }, NEVER)).toMatchObject({
      phase: 'retrying',
      error: { code: 'BROKEN' },
    });
    expect(await n1.workers.end({ ...attemptOf(id, one), ...FAILED }, NEVER)).toMatchObject({
      history: [{ outcome: 'failed' }],
    });
    const two = first(await claim(n1, id));
    expect([two.attempt, BigInt(two.fence) > BigInt(one.fence)]).toEqual([2, true]);
    expect(await n1.workers.end({ ...attemptOf(id, two), end: { kind: 'handed-back' } }, NEVER)).toMatchObject({
      phase: 'queued',
      attempts: 1,
    });
    expect(first(await claim(n1, id)).attempt).toBe(2);
  });

  it('is told of a cancellation by its heartbeat, and ends the job as cancelled', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [wish(1)]);
    const claimed = first(await claim(n1, id));
    expect((await n1.jobs.cancel(jobId, NEVER)).phase).toBe('running');
    expect((await n1.workers.heartbeat(id, NEVER)).cancelled).toEqual([jobId]);
    expect(await n1.workers.end({ ...attemptOf(id, claimed), ...FAILED }, NEVER)).toMatchObject({ phase: 'cancelled' });
    expect(await n1.workers.end({ ...attemptOf(id, claimed), ...FAILED }, NEVER)).toMatchObject({ phase: 'cancelled' });
  });

  it('tells how far it is, and adds to the log of its job', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [wish(1)]);
    const claimed = first(await claim(n1, id));
    const attempt = attemptOf(id, claimed);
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

describe('a worker from outside that is gone', () => {
  it('loses its jobs to another one, and nothing it says under its old fence is recorded', async () => {
    const [n1, n2] = await startThree();
    const lost = await register(n1, 5);
    const [jobId = ''] = await enqueue(n1, [wish(1)]);
    const old = first(await claim(n1, lost));
    const next = await register(n2);
    const again = first(await claim(n2, next, { wait: 30 }));
    expect([again.job.id, again.attempt, BigInt(again.fence) > BigInt(old.fence)]).toEqual([jobId, 2, true]);
    await expect(n1.workers.end({ ...attemptOf(lost, old), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'WORKER_UNKNOWN',
    });
    await expect(n1.workers.end({ ...attemptOf(next, old), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
    await expect(n2.workers.heartbeat(lost, NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
    const done = await n1.workers.end({ ...attemptOf(next, again), ...succeed('second') }, NEVER);
    expect(done).toMatchObject({
      result: 'second',
      history: [
        { outcome: 'worker-lost', worker: lost },
        { outcome: 'succeeded', worker: next },
      ],
    });
  });

  it('politely, hands back what it has', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const ids = await enqueue(n1, [wish(1), wish(2)]);
    await claim(n1, id, { max: 2 }).then(async (got) => (got.length < 2 ? claim(n1, id, { max: 2 }) : got));
    await n1.workers.unregister(id, NEVER);
    const shown = await Promise.all(ids.map((one) => n1.jobs.show(one, NEVER)));
    expect(shown.map(({ phase, attempts }) => [phase, attempts])).toEqual(shown.map(() => ['queued', 0]));
    await expect(n1.workers.heartbeat(id, NEVER)).rejects.toMatchObject({ code: 'WORKER_UNKNOWN' });
  });

  it('without a word while it waits, gets no job: what came is handed back', async () => {
    const n1 = start('n1');
    const id = await register(n1);
    const gone = new AbortController();
    const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], wait: 30 });
    const waiting = n1.workers.claim(input, { signal: gone.signal, closing: NEVER });
    await hasCalled(id);
    gone.abort();
    await waiting.catch(() => undefined);
    const [jobId] = await enqueue(n1, [wish(1)]);
    expect(first(await claim(n1, id)).job.id).toBe(jobId);
  });

  it('is given again what an answer that was lost had brought', async () => {
    const [n1, n2] = await startThree();
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [wish(1)]);
    const lost = first(await claim(n1, id));
    const again = await claim(n2, id, { holding: [], wait: 0 });
    expect(again.map(({ job, fence }) => [job.id, fence])).toEqual([[jobId, lost.fence]]);
    expect(await claim(n2, id, { holding: [jobId], wait: 0 })).toEqual([]);
  });

  it('is not waited for in two calls: the later one ends the earlier', async () => {
    const [n1, n2] = await startThree();
    const id = await register(n1);
    const earlier = claim(n1, id, { wait: 60 });
    await hasCalled(id);
    const later = claim(n2, id, { wait: 60 });
    expect(await earlier).toEqual([]);
    const [jobId] = await enqueue(n1, [wish(1)]);
    expect(first(await later).job.id).toBe(jobId);
  });
});

describe('an attempt that does not end by itself', { tags: ['extended'] }, () => {
  it('is ended when its time is over, as a failure', async () => {
    const n1 = start('n1', true, hasty());
    const id = await register(n1);
    const [jobId = ''] = await enqueue(n1, [wish(1, { timeout: '1s', retry: { attempts: 1 } })]);
    const claimed = first(await claim(n1, id));
    await expect.poll(async () => (await n1.jobs.show(jobId, NEVER)).phase, poll).toBe('failed');
    expect(await n1.jobs.show(jobId, NEVER)).toMatchObject({ error: { code: 'TIMEOUT' }, attempts: 1 });
    await expect(n1.workers.end({ ...attemptOf(id, claimed), ...succeed('late') }, NEVER)).rejects.toMatchObject({
      code: 'JOB_LEASE_LOST',
    });
  });

  it('is taken away when somebody cancelled it and the worker does not heed', async () => {
    const n1 = start('n1', true, hasty());
    const id = await register(n1, 5);
    const [jobId = ''] = await enqueue(n1, [wish(1)]);
    await claim(n1, id);
    await n1.jobs.cancel(jobId, NEVER);
    const phase = async () => {
      await n1.workers.heartbeat(id, NEVER);
      return (await n1.jobs.show(jobId, NEVER)).phase;
    };
    await expect.poll(phase, poll).toBe('cancelled');
  });
});

describe('three replicas and twenty workers from outside that race for two pages', { tags: ['extended'] }, () => {
  it('give each of two hundred jobs to one worker, once', { timeout: 120_000 }, async () => {
    const replicas = await startThree();
    const at = (n: number): Replica => replicas[n % 3] ?? never('there are three');
    const ran: string[] = [];
    const ids = await Promise.all(Array.from({ length: 20 }, (_, n) => register(at(n))));
    const stop = new AbortController();
    setMaxListeners(0, stop.signal, NEVER);
    const work = ids.map(async (id, n) => {
      for (let turn = n; !stop.signal.aborted; turn += 1) {
        const input = ClaimJobsInputSchema.parse({ id, kinds: ['video.encode'], max: 3, wait: 5 });
        const got = await at(turn).workers.claim(input, { signal: NEVER, closing: stop.signal });
        ran.push(...got.map(({ job }) => job.id));
        if (ran.length >= 200) stop.abort();
        await Promise.all(
          got.map((one, index) => at(turn + index).workers.end({ ...attemptOf(id, one), ...succeed(id) }, NEVER)),
        );
      }
    });
    const made = await Promise.all(
      Array.from({ length: 2 }, (_, n) =>
        enqueue(
          at(n),
          Array.from({ length: 100 }, (_unused, k) => wish(100 * n + k)),
        ),
      ),
    );
    await Promise.all(work);
    expect(await rest(keys.jobs.pages)).toBe(2);
    expect([...ran].sort()).toEqual(made.flat().sort());
    expect((await replicas[0].jobs.queues(NEVER))[0]?.counts).toMatchObject({ queued: 0, running: 0, succeeded: 200 });
    expect([await rest(keys.jobs.claims), await rest(keys.jobs.opens)]).toEqual([0, 0]);
  });
});
