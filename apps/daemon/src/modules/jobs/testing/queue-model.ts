/**
 * The queue against a model: random operations of people while workers crash, lose their leases, stop politely, begin anew and live through jumps of
 * the wall clock, workers from outside race for few pages, and one page is damaged. At the end every acknowledged job is over exactly once, the counts agree with the records, and no attempt that was given away
 * has its result recorded. Each run is told by its seed.
 */
import { setMaxListeners } from 'node:events';
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { ClaimJobsInputSchema } from '@quorate/core/api/workers';
import { isAppError } from '@quorate/core/errors/app-error';
import { pageOf } from '@quorate/core/jobs/job-id';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { expect } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createExternalWorkers, type ExternalWorkers } from '../external-workers/external-workers';
import { anyKind, type JobRun } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { readQueues } from '../store/read-store';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const OPERATIONS = 150;
const ASKING = { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER };
const QUIET = { timeout: 90_000, interval: 250 };

/** Mulberry32 (Tommy Ettinger): small, and the same everywhere. */
const randomOf = (seed: number) => {
  let state = seed;
  return (): number => {
    state = (state + 0x6d2b79f5) | 0;
    let value = Math.imul(state ^ (state >>> 15), 1 | state);
    value = (value + Math.imul(value ^ (value >>> 7), 61 | value)) ^ value;
    return ((value ^ (value >>> 14)) >>> 0) / 4_294_967_296;
  };
};

/** What the jobs do outside: a resource that keeps the highest fence it has seen of each job, and refuses older ones. */
const createOutside = () => {
  const highest = new Map<string, bigint>();
  let refused = 0;
  return {
    effect: ({ id, fence }: Pick<JobRun, 'id' | 'fence'>): void => {
      const seen = highest.get(id) ?? 0n;
      if (BigInt(fence) < seen) refused += 1;
      else highest.set(id, BigInt(fence));
    },
    highest: (id: string) => highest.get(id) ?? null,
    refused: () => refused,
  };
};
type Outside = ReturnType<typeof createOutside>;

const PayloadSchema = z.object({ failures: z.number(), ms: z.number() });

/** Fails as often as the payload says, takes its time, and does not always heed its signal: the worst kind of handler. */
const workKind = (outside: Outside) =>
  anyKind({
    kind: 'model.work',
    schema: PayloadSchema,
    run: async ({ failures, ms }, run) => {
      outside.effect(run);
      await systemClock.sleep(ms, ms > 60 ? NEVER : run.signal);
      if (run.attempt <= failures) throw new Error('as the payload wishes');
      return { fence: run.fence };
    },
  });

/** One replica's life: its engine with a wall clock of its own, and the ways to end it. */
const startReplica = (name: string, { server, outside, jump }: World): Replica => {
  const client = server.connect();
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const clock: Clock = { ...systemClock, now: () => Date.now() + jump.ms };
  const engine = createJobsEngine(
    { etcd: client, clock, logger: silentLogger, random: Math.random, signal: over.signal },
    { replica: name, concurrency: 20, ttlSeconds: 2, kinds: [workKind(outside)] },
  );
  const working = engine.work(openPass(stop.signal));
  return {
    name,
    service: createJobsService({ etcd: client, clock, engine, replica: name }),
    workers: createExternalWorkers({
      etcd: client,
      clock,
      random: Math.random,
      engine,
      replica: name,
      signal: over.signal,
    }),
    over: over.signal,
    stop: async () => {
      stop.abort();
      await working;
      over.abort();
      client.close();
    },
    /** Its connection is gone at once: nothing is handed back, its lease runs out. */
    crash: async () => {
      client.close();
      over.abort();
      await working;
    },
  };
};
type Replica = {
  readonly name: string;
  readonly service: JobsService;
  readonly workers: ExternalWorkers;
  readonly over: AbortSignal;
  readonly stop: () => Promise<void>;
  readonly crash: () => Promise<void>;
};

type World = {
  readonly server: TestEtcd;
  readonly random: () => number;
  readonly outside: Outside;
  readonly replicas: (Replica | null)[];
  /** Ids that were answered, and so promised. */
  readonly acknowledged: Set<string>;
  readonly removed: Set<string>;
  readonly jump: { ms: number };
};

const pick = <T>(random: () => number, from: readonly T[]): T | undefined => from[Math.floor(random() * from.length)];

/** Refusals that are right: the job is in another phase by now, is gone, or its replica was just ended. */
const allowed = (error: unknown): void => {
  const codes = [
    'JOB_NOT_ALLOWED',
    'NOT_FOUND',
    'CONFLICT',
    'CANCELLED',
    'ETCD_UNAVAILABLE',
    'STOPPING',
    'TIMEOUT',
  ] as const;
  if (!codes.some((code) => isAppError(error, code)) && !(error instanceof Error && error.name === 'AbortError'))
    throw error;
};

const wishOf = (random: () => number): EnqueueJob =>
  EnqueueJobSchema.parse({
    kind: 'model.work',
    payload: { failures: random() < 0.3 ? Math.ceil(random() * 3) : 0, ms: Math.floor(random() * 120) },
    queue: random() < 0.5 ? 'default' : 'other',
    priority: Math.floor(random() * 10),
    retry: { attempts: 3, first: '20ms', factor: 2, cap: '100ms' },
    ...(random() < 0.2 ? { delay: `${Math.floor(random() * 800)}ms` } : {}),
    ...(random() < 0.2 ? { uniqueKey: `u${Math.floor(random() * 4)}` } : {}),
  });

const enqueue = async (world: World, service: JobsService): Promise<void> => {
  const { random } = world;
  const what = random();
  // Some share a page, and of those some are for workers from outside.
  const like =
    what < 0.4
      ? { ...wishOf(random), uniqueKey: undefined, delay: undefined, kind: what < 0.1 ? 'model.outside' : 'model.work' }
      : null;
  const count = what < 0.1 ? 25 : 1 + Math.floor(random() * 8);
  const wishes = Array.from({ length: count }, () => wishOf(random)).map((wish) =>
    like === null ? wish : { ...like, payload: wish.payload },
  );
  const accepted = await service.enqueue(wishes, ASKING);
  for (const { job } of accepted) world.acknowledged.add(job.id);
};

/** One worker from outside, through whichever replica lives; whatever goes wrong, it asks again, and begins anew when its lease has ended. */
const workOutside = async ({ replicas, outside }: World, done: AbortSignal): Promise<void> => {
  let id: string | null = null;
  while (!done.aborted) {
    try {
      const { workers, over: signal } = pick(Math.random, replicas) ?? {};
      if (workers === undefined || signal === undefined) throw new Error('that replica is down');
      id ??= (await workers.register({ name: 'outside', lease: 10 }, signal)).id;
      const input = ClaimJobsInputSchema.parse({ id, kinds: ['model.outside'], max: 2, wait: 5, holding: [] });
      for (const { job, fence, attempt } of await workers.claim(input, { signal, closing: done })) {
        outside.effect({ id: job.id, fence });
        const failure = {
          kind: 'failed' as const,
          error: { code: 'WISHED', message: 'as the payload wishes' },
          isFinal: false,
        };
        const end =
          attempt <= PayloadSchema.parse(job.payload).failures
            ? failure
            : { kind: 'succeeded' as const, result: { fence } };
        await workers.end({ id, jobId: job.id, fence, end }, signal);
      }
    } catch (error) {
      if (isAppError(error, 'WORKER_UNKNOWN')) id = null;
      await systemClock.sleep(50, NEVER);
    }
  }
};

/** A page of a paused queue is torn; gives its jobs. */
const damagePage = async ({ server: { client } }: World, service: JobsService): Promise<readonly string[]> => {
  const settings = createQueueSettings({ etcd: client, clock: systemClock });
  await settings.change({ name: 'torn' }, NEVER);
  await settings.pause('torn', NEVER);
  const wishes = Array.from({ length: 6 }, () =>
    EnqueueJobSchema.parse({ kind: 'model.work', queue: 'torn', payload: { failures: 0, ms: 0 } }),
  );
  const ids = (await service.enqueue(wishes, ASKING)).map(({ job }) => job.id);
  await client.txn({
    compares: [],
    then: [{ kind: 'put', key: keys.jobs.page(pageOf(ids[0] ?? '')), value: Buffer.from('torn') }],
  });
  return ids;
};

const begin = (world: World, at: number): void => {
  world.replicas[at] = startReplica(`n${at}`, world);
};

/** Another process of the same replica comes up after the one before. */
const disturb = async (world: World): Promise<void> => {
  const { server, random, replicas } = world;
  const at = Math.floor(random() * replicas.length);
  const replica = replicas[at] ?? null;
  const what = random();
  if (replica === null) return begin(world, at);
  if (what < 0.35) {
    replicas[at] = null;
    return replica.crash();
  }
  if (what < 0.6) {
    replicas[at] = null;
    return replica.stop();
  }
  if (what < 0.8) {
    world.jump.ms = Math.floor((random() - 0.5) * 4_000);
    return;
  }
  // Somebody ends the lease of a worker that lives: it must notice, and begin anew.
  const workers = (await server.client.range({ prefix: keys.jobs.workers })).kvs;
  const lease = pick(random, workers)?.lease;
  if (lease !== undefined) await server.client.leaseRevoke(lease).catch(() => undefined);
};

const operate = async (world: World): Promise<void> => {
  const { random } = world;
  const { service } =
    pick(
      random,
      world.replicas.filter((one) => one !== null),
    ) ?? {};
  const what = random();
  if (service === undefined || what < 0.08) return disturb(world);
  if (what < 0.65) return enqueue(world, service);
  const id = pick(
    random,
    [...world.acknowledged].filter((one) => !world.removed.has(one)),
  );
  if (id === undefined) return;
  if (what < 0.8) await service.cancel(id, NEVER);
  else if (what < 0.93) await service.retry(id, NEVER);
  else {
    // Asked for is as good as done: its answer may be lost with the replica.
    world.removed.add(id);
    await service.remove(id, NEVER).catch((error: unknown) => {
      if (isAppError(error, 'JOB_NOT_ALLOWED')) world.removed.delete(id);
      throw error;
    });
  }
};

const everyJob = async (service: JobsService) => {
  const jobs = [];
  for (let cursor: string | undefined; ; ) {
    const page = await service.list({ limit: 200, ...(cursor === undefined ? {} : { cursor }) }, NEVER);
    jobs.push(...page.jobs);
    if (page.nextCursor === null) return jobs;
    cursor = page.nextCursor;
  }
};

/** By phase, over all queues, as of one revision. */
const countedNow = async (server: TestEtcd): Promise<Readonly<Partial<Record<string, number>>>> => {
  const total: Record<string, number> = {};
  for (const { counts } of await readQueues(server.client, NEVER))
    for (const [phase, count] of Object.entries(counts)) total[phase] = (total[phase] ?? 0) + count;
  return total;
};

const unfinished = ({
  queued = 0,
  running = 0,
  retrying = 0,
  scheduled = 0,
}: Readonly<Partial<Record<string, number>>>): number => queued + running + retrying + scheduled;

/** One run on an empty etcd. Throws what `expect` throws when a promise is broken. */
export const runQueueModel = async (
  server: TestEtcd,
  { seed, outsiders: count }: { seed: number; outsiders: number },
): Promise<void> => {
  const random = randomOf(seed);
  const world: World = {
    server,
    random,
    outside: createOutside(),
    replicas: [null, null, null],
    acknowledged: new Set(),
    removed: new Set(),
    jump: { ms: 0 },
  };
  for (const at of world.replicas.keys()) begin(world, at);
  const torn = world.replicas[0] ? await damagePage(world, world.replicas[0].service) : [];
  const quiet = new AbortController();
  setMaxListeners(0, quiet.signal);
  const outsiders = Array.from({ length: count }, () => workOutside(world, quiet.signal));
  try {
    await disturbAndCheck(world, torn);
  } finally {
    quiet.abort();
    await Promise.all(outsiders);
    for (const replica of world.replicas) await replica?.stop();
  }
};

const disturbAndCheck = async (world: World, torn: readonly string[]): Promise<void> => {
  const { server } = world;
  // A few at a time, as people and programs come.
  for (let done = 0; done < OPERATIONS; done += 5) {
    await Promise.all(Array.from({ length: 5 }, () => operate(world).catch(allowed)));
    if (done === OPERATIONS / 3)
      await createQueueSettings({ etcd: server.client, clock: systemClock }).resume('torn', NEVER);
  }
  world.jump.ms = 0;
  for (const [at, replica] of world.replicas.entries()) if (replica === null) begin(world, at);
  const [first] = world.replicas;
  if (!first) throw new Error('no replica lives');

  await expect.poll(async () => unfinished(await countedNow(server)), QUIET).toBe(0);
  const jobs = await everyJob(first.service);
  const ids = jobs.map(({ id }) => id);
  const twice = jobs.filter(({ id }, at) => ids.indexOf(id) !== at || ids.lastIndexOf(id) !== at);
  expect(twice).toEqual([]);
  expect([...world.acknowledged].filter((id) => !world.removed.has(id) && !ids.includes(id))).toEqual([]);
  const unreadable = jobs.filter(({ error }) => error?.code === 'RECORD_UNREADABLE');
  expect(unreadable.map(({ id, phase }) => [id, phase])).toEqual(torn.map((id) => [id, 'quarantined']));
  for (const job of jobs) {
    expect(job.history.filter(({ outcome }) => outcome === 'succeeded').length).toBe(job.phase === 'succeeded' ? 1 : 0);
    // Whoever began last is whose result is recorded: a stale attempt would have a lower fence.
    if (job.phase === 'succeeded')
      expect([job.id, job.result]).toEqual([job.id, { fence: String(world.outside.highest(job.id)) }]);
  }
  const counts = await countedNow(server);
  for (const phase of JOB_PHASES)
    expect([phase, counts[phase] ?? 0]).toEqual([phase, jobs.filter((job) => job.phase === phase).length]);
  for (const prefix of [keys.jobs.claims, keys.jobs.opens, keys.jobs.own('')])
    expect((await server.client.range({ prefix })).kvs).toEqual([]);
};
