/**
 * A seeded, randomized test of the job queue. It runs random user operations while workers crash, lose their leases,
 * stop and restart, the wall clock jumps, external workers compete for jobs, and one page is corrupt. It then checks
 * that every acknowledged job finished exactly once, that the counts match the records, and that no stale attempt's
 * result was stored.
 */
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import type { EnqueueJob } from '@quorate/core/api/jobs';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { getPageName } from '@quorate/core/jobs/job-id';
import { JOB_PHASES } from '@quorate/core/jobs/phase';
import type { ServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { expect } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createExternalWorkers, type ExternalWorkers } from '../external-workers/external-workers';
import { defineJobKind, type JobRun } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createQueueSettings } from '../queue/queue-settings';
import { readQueues } from '../store/read-store';
import { runExternalWorker } from './model-external-worker';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const OPERATIONS = 150;
const CALLER = { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER };
const DRAIN_POLL = { timeout: 90_000, interval: 250 };

/** Creates a seeded random number generator (Mulberry32, by Tommy Ettinger). */
const createRandom = (seed: number) => {
  let state = seed;
  return (): number => {
    state = (state + 0x6d2b79f5) | 0;
    let value = Math.imul(state ^ (state >>> 15), 1 | state);
    value = (value + Math.imul(value ^ (value >>> 7), 61 | value)) ^ value;
    return ((value ^ (value >>> 14)) >>> 0) / 4_294_967_296;
  };
};

/** Creates a fake external resource that stores the highest fencing token per job and rejects lower tokens. */
const createFencedResource = () => {
  const highest = new Map<string, bigint>();
  let rejected = 0;
  return {
    effect: ({ id, fence }: Pick<JobRun, 'id' | 'fence'>): void => {
      const highestSeen = highest.get(id) ?? 0n;
      if (BigInt(fence) < highestSeen) rejected += 1;
      else highest.set(id, BigInt(fence));
    },
    highest: (id: string) => highest.get(id) ?? null,
    rejected: () => rejected,
  };
};
type FencedResource = ReturnType<typeof createFencedResource>;

const PayloadSchema = z.object({ failures: z.number(), ms: z.number() });

/** A badly behaved job kind. It fails as often as the payload says, and ignores its signal during longer sleeps. */
const workKind = (resource: FencedResource) =>
  defineJobKind({
    kind: 'model.work',
    schema: PayloadSchema,
    run: async ({ failures, ms }, run) => {
      resource.effect(run);
      await systemClock.sleep(ms, ms > 60 ? NEVER : run.signal);
      if (run.attempt <= failures) throw new Error('failure requested by the payload');
      return { fence: run.fence };
    },
  });

/** Starts one replica process with a skewed wall clock. */
const startReplica = (name: string, { server, resource, jump }: World): Replica => {
  const client = server.connect();
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const clock: Clock = { ...systemClock, now: () => Date.now() + jump.ms };
  const engine = createJobsEngine(
    { etcd: client, clock, logger: silentLogger, random: Math.random, signal: shutdown.signal },
    { replica: name, concurrency: 20, ttlSeconds: 2, kinds: [workKind(resource)] },
  );
  const working = engine.work(createTestPass(stop.signal));
  return {
    name,
    service: createJobsService({ etcd: client, clock, engine, replica: name }),
    workers: createExternalWorkers({
      etcd: client,
      clock,
      random: Math.random,
      engine,
      replica: name,
      signal: shutdown.signal,
    }),
    over: shutdown.signal,
    stop: async () => {
      stop.abort();
      await working;
      shutdown.abort();
      client.close();
    },
    /** Closes the connection immediately, so that no jobs are released and the lease expires. */
    crash: async () => {
      client.close();
      shutdown.abort();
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
  readonly server: ServiceEtcd;
  readonly random: () => number;
  readonly resource: FencedResource;
  readonly replicas: (Replica | null)[];
  /** The IDs of the jobs whose enqueue request succeeded. */
  readonly acknowledged: Set<string>;
  readonly removed: Set<string>;
  readonly jump: { ms: number };
};

const pick = <T>(random: () => number, from: readonly T[]): T | undefined => from[Math.floor(random() * from.length)];

/** Rethrows the error unless it is expected: the job changed its phase or was deleted, or the replica was stopped. */
const ignoreExpectedError = (error: unknown): void => {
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

const randomJobRequest = (random: () => number): EnqueueJob =>
  EnqueueJobSchema.parse({
    kind: 'model.work',
    payload: { failures: random() < 0.3 ? Math.ceil(random() * 3) : 0, ms: Math.floor(random() * 120) },
    queue: random() < 0.5 ? 'default' : 'other',
    priority: Math.floor(random() * 10),
    retry: { attempts: 3, first: '20ms', factor: 2, cap: '100ms' },
    ...(random() < 0.2 ? { delay: `${Math.floor(random() * 800)}ms` } : {}),
    ...(random() < 0.2 ? { uniqueKey: `u${Math.floor(random() * 12)}` } : {}),
  });

const enqueue = async (world: World, service: JobsService): Promise<void> => {
  const { random } = world;
  const roll = random();
  // Some batches have identical settings and share a page, and some of those are for external workers.
  const template =
    roll < 0.4 ? { ...randomJobRequest(random), kind: roll < 0.1 ? 'model.outside' : 'model.work' } : null;
  const count = roll < 0.1 ? 25 : 1 + Math.floor(random() * 8);
  const requests = Array.from({ length: count }, () => randomJobRequest(random)).map((request) => {
    const { payload, uniqueKey, delay } = request;
    return template === null ? request : { ...template, payload, uniqueKey, delay };
  });
  const ids =
    random() < 0.5
      ? (await service.enqueue(requests, CALLER)).map(({ job }) => job.id)
      : await enqueueBatchTwice(world, service, requests);
  for (const id of ids) world.acknowledged.add(id);
};

/** Sends a batch and resends it to a random replica, which must return the same jobs. */
const enqueueBatchTwice = async (
  { random, replicas }: World,
  service: JobsService,
  requests: readonly EnqueueJob[],
) => {
  const items = requests.map((input) => ({ input, idempotencyKey: random() < 0.3 ? randomUUID() : null }));
  const caller = { ...CALLER, idempotencyKey: randomUUID() };
  const first = await service.enqueueBatch(items, caller);
  const resending = (pick(random, replicas)?.service ?? service).enqueueBatch(items, caller);
  const second = (await resending.catch(ignoreExpectedError)) ?? [];
  return first.flatMap((result, index) => {
    const resent = second[index];
    if (result instanceof AppError) ignoreExpectedError(result);
    else if (resent instanceof AppError) ignoreExpectedError(resent);
    else if (resent !== undefined) expect(resent).toEqual({ id: result.id, isNew: false });
    return [result, resent].flatMap((item) => (item === undefined || item instanceof AppError ? [] : [item.id]));
  });
};

/** Enqueues jobs in a paused queue, corrupts their page and returns their IDs. */
const corruptPage = async ({ server: { client } }: World, service: JobsService): Promise<readonly string[]> => {
  const settings = createQueueSettings({ etcd: client, clock: systemClock });
  await settings.change({ name: 'torn' }, NEVER);
  await settings.pause('torn', NEVER);
  const requests = Array.from({ length: 6 }, () =>
    EnqueueJobSchema.parse({ kind: 'model.work', queue: 'torn', payload: { failures: 0, ms: 0 } }),
  );
  const ids = (await service.enqueue(requests, CALLER)).map(({ job }) => job.id);
  await client.txn({
    compares: [],
    then: [{ kind: 'put', key: keys.jobs.page(getPageName(ids[0] ?? '')), value: Buffer.from('torn') }],
  });
  return ids;
};

const restartReplica = (world: World, index: number): void => {
  world.replicas[index] = startReplica(`n${index}`, world);
};

/** Injects a random fault, or restarts a replica that is down. */
const injectFault = async (world: World): Promise<void> => {
  const { server, random, replicas } = world;
  const index = Math.floor(random() * replicas.length);
  const replica = replicas[index] ?? null;
  const roll = random();
  if (replica === null) return restartReplica(world, index);
  if (roll < 0.35) {
    replicas[index] = null;
    return replica.crash();
  }
  if (roll < 0.6) {
    replicas[index] = null;
    return replica.stop();
  }
  if (roll < 0.8) {
    world.jump.ms = Math.floor((random() - 0.5) * 4_000);
    return;
  }
  // Revoke the lease of a live worker, which must notice and register again.
  const workers = (await server.client.range({ prefix: keys.jobs.workers })).kvs;
  const lease = pick(random, workers)?.lease;
  if (lease !== undefined) await server.client.leaseRevoke(lease).catch(() => undefined);
};

const runRandomOperation = async (world: World): Promise<void> => {
  const { random } = world;
  const { service } =
    pick(
      random,
      world.replicas.filter((candidate) => candidate !== null),
    ) ?? {};
  const roll = random();
  if (service === undefined || roll < 0.08) return injectFault(world);
  if (roll < 0.65) return enqueue(world, service);
  const id = pick(
    random,
    [...world.acknowledged].filter((candidate) => !world.removed.has(candidate)),
  );
  if (id === undefined) return;
  if (roll < 0.8) await service.cancel(id, NEVER);
  else if (roll < 0.93) await service.retry(id, NEVER);
  else {
    // Mark the job as deleted first, because the response can be lost if the replica stops.
    world.removed.add(id);
    await service.remove(id, NEVER).catch((error: unknown) => {
      if (isAppError(error, 'JOB_NOT_ALLOWED')) world.removed.delete(id);
      throw error;
    });
  }
};

const listAllJobs = async (service: JobsService) => {
  const jobs = [];
  for (let cursor: string | undefined; ;) {
    const page = await service.list({ limit: 200, ...(cursor === undefined ? {} : { cursor }) }, NEVER);
    jobs.push(...page.jobs);
    if (page.nextCursor === null) return jobs;
    cursor = page.nextCursor;
  }
};

/** Returns the job counts by phase, summed over all queues. */
const readTotalCounts = async (server: ServiceEtcd): Promise<Readonly<Partial<Record<string, number>>>> => {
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

/** Runs the test once on an empty etcd. Throws an assertion error if an invariant is violated. */
export const runQueueModel = async (
  server: ServiceEtcd,
  { seed, externalWorkers: count }: { seed: number; externalWorkers: number },
): Promise<void> => {
  const random = createRandom(seed);
  const world: World = {
    server,
    random,
    resource: createFencedResource(),
    replicas: [null, null, null],
    acknowledged: new Set(),
    removed: new Set(),
    jump: { ms: 0 },
  };
  for (const index of world.replicas.keys()) restartReplica(world, index);
  const corruptIds = world.replicas[0] ? await corruptPage(world, world.replicas[0].service) : [];
  const stopExternalWorkers = new AbortController();
  setMaxListeners(0, stopExternalWorkers.signal);
  const pickReplica = () => pick(Math.random, world.replicas) ?? null;
  const externalWorkers = Array.from({ length: count }, (_, index) =>
    runExternalWorker(
      { pickReplica, effect: world.resource.effect, usesSync: index % 2 === 0 },
      stopExternalWorkers.signal,
    ),
  );
  try {
    await runAndVerify(world, corruptIds);
  } finally {
    stopExternalWorkers.abort();
    await Promise.all(externalWorkers);
    for (const replica of world.replicas) await replica?.stop();
  }
};

const runAndVerify = async (world: World, corruptIds: readonly string[]): Promise<void> => {
  const { server } = world;
  // Run five operations concurrently.
  for (let done = 0; done < OPERATIONS; done += 5) {
    await Promise.all(Array.from({ length: 5 }, () => runRandomOperation(world).catch(ignoreExpectedError)));
    if (done === OPERATIONS / 3)
      await createQueueSettings({ etcd: server.client, clock: systemClock }).resume('torn', NEVER);
  }
  world.jump.ms = 0;
  for (const [index, replica] of world.replicas.entries()) if (replica === null) restartReplica(world, index);
  const [first] = world.replicas;
  if (!first) throw new Error('no replica is running');

  await expect.poll(async () => unfinished(await readTotalCounts(server)), DRAIN_POLL).toBe(0);
  const jobs = await listAllJobs(first.service);
  const ids = jobs.map(({ id }) => id);
  const duplicates = jobs.filter(({ id }, index) => ids.indexOf(id) !== index || ids.lastIndexOf(id) !== index);
  expect(duplicates).toEqual([]);
  expect([...world.acknowledged].filter((id) => !world.removed.has(id) && !ids.includes(id))).toEqual([]);
  const unreadable = jobs.filter(({ error }) => error?.code === 'RECORD_UNREADABLE');
  expect(unreadable.map(({ id, phase }) => [id, phase])).toEqual(corruptIds.map((id) => [id, 'quarantined']));
  for (const job of jobs) {
    expect(job.history.filter(({ outcome }) => outcome === 'succeeded').length).toBe(job.phase === 'succeeded' ? 1 : 0);
    // The stored result must come from the latest attempt. A stale attempt would have a lower fencing token.
    if (job.phase === 'succeeded')
      expect([job.id, job.result]).toEqual([job.id, { fence: String(world.resource.highest(job.id)) }]);
  }
  const counts = await readTotalCounts(server);
  for (const phase of JOB_PHASES)
    expect([phase, counts[phase] ?? 0]).toEqual([phase, jobs.filter((job) => job.phase === phase).length]);
  const { claims, openPrefix, waitingPrefix, duePrefix } = keys.jobs;
  for (const prefix of [claims, openPrefix, waitingPrefix, duePrefix, keys.jobs.standalone('')])
    expect((await server.client.range({ prefix })).kvs).toEqual([]);
  const holders = jobs.filter(({ phase, uniqueKey }) => phase === 'quarantined' && uniqueKey !== null);
  expect((await server.client.range({ prefix: keys.jobs.unique('') })).kvs).toHaveLength(holders.length);
};
