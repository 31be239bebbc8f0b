/** Tests the job slots of projects, the lease of long jobs and the reports of final states, against real etcd. */
import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import type { SettledJob } from '@quorate/core/jobs/settled-job';
import type { BudgetOverrides } from '@quorate/core/projects/budgets';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { createEventLog } from '../../../platform/events/event-log';
import { createEventsStore } from '../../../platform/events/store';
import { keys } from '../../../platform/store/keys';
import { type CommittingRun, defineJobKind, type JobKind } from '../job-kind';
import { readFailures } from '../store/settled-store';
import { createJobsEngine } from './engine';
import { createJobFactory } from './job-factory';
import { createJobsService } from './jobs-service';

const { signal } = new AbortController();
const POLL = { timeout: 45_000, interval: 20 };
const KINDS = [
  ...['vm.snapshot', 'vm.start', 'vm.backup', 'vm.backup-verify', 'vm.backup-prune'],
  ...['image.delete', 'maintenance.compact', 'http.request', 'vm.delete'],
];

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.162' });
});
afterAll(() => server?.stop());
beforeEach(() => server.clear());

const hang: JobKind['run'] = async (_, run) => {
  await untilAborted(run.signal);
  throw run.signal.reason;
};

type ReplicaOptions = Pick<Partial<JobKind>, 'run' | 'onSettled'> & {
  readonly budgets?: BudgetOverrides;
  readonly concurrency?: number;
  readonly ttlSeconds?: number;
  readonly generation?: number;
};

/** Starts a replica with eight slots by default. `kill` stops it without releasing its jobs or its leases. */
const startReplica = (
  replica: string,
  { run = hang, onSettled, budgets = {}, concurrency = 8, ttlSeconds = 60, generation = 1 }: ReplicaOptions = {},
) => {
  const etcd = server.client;
  const shutdown = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const background = { clock, logger, signal: shutdown.signal };
  const events = createEventLog({ ...background, store: createEventsStore(etcd), memberName: replica });
  const kinds = KINDS.map((kind) => defineJobKind({ kind, schema: z.unknown(), run, onSettled }));
  const findProject = (name: string) => ({ name, spec: { budgets } });
  const engine = createJobsEngine(
    { ...background, etcd, random: Math.random, events, findProject, generation },
    { replica, concurrency, ttlSeconds, kinds },
  );
  const jobs = createJobsService({ etcd, clock, engine, replica });
  const factory = createJobFactory({ engine, service: jobs, etcd, clock });
  const working = engine.work(createTestPass(shutdown.signal));
  const kill = async (): Promise<void> => {
    shutdown.abort();
    await working;
  };
  onTestFinished(kill);
  const enqueue = async (job: object, { by = 'ada', key = randomUUID() }: { by?: string; key?: string } = {}) =>
    (await factory.enqueue(EnqueueJobSchema.parse(job), { by, idempotencyKey: key, signal })).job.id;
  const show = (id: string) => jobs.show(id, signal);
  const waitFor = (id: string, expected: object) => expect.poll(() => show(id), POLL).toMatchObject(expected);
  const readPhases = (ids: string[]) => Promise.all(ids.map(async (id) => (await show(id)).phase));
  return { jobs, enqueue, show, waitFor, readPhases, kill };
};
type Replica = ReturnType<typeof startReplica>;

const inProject = (kind: string, project: string) => ({ kind, payload: { project, vm: 'web', vmId: 'id' } });
const enqueueMany = async (replica: Replica, count: number, job: object): Promise<string[]> => {
  const ids = [];
  for (let index = 0; index < count; index += 1) ids.push(await replica.enqueue(job));
  return ids;
};
const countRunning = async (replica: Replica, ids: string[]) =>
  (await replica.readPhases(ids)).filter((phase) => phase === 'running').length;
const readEvents = async () => (await createEventsStore(server.client).page({ limit: 100 })).events;
const waitForReports = () =>
  expect.poll(async () => (await server.client.range({ prefix: keys.jobs.unreportedPrefix })).kvs, POLL).toEqual([]);
/** Ends the leases of the ordinary or the long worker sessions, as if they had expired. */
const expireLeases = async ({ isLong }: { isLong: boolean }): Promise<void> => {
  for (const { value, lease } of (await server.client.range({ prefix: keys.jobs.workers })).kvs)
    if (Buffer.from(value).toString().includes('isLong') === isLong) await server.client.leaseRevoke(lease);
};

describe('job slots', () => {
  it('leaves slots for other projects, however long the backlog of one project is', async () => {
    const replica = startReplica('n1');
    const backlog = await enqueueMany(replica, 12, inProject('vm.snapshot', 'noisy'));
    await expect.poll(() => countRunning(replica, backlog), POLL).toBe(4);
    await replica.waitFor(await replica.enqueue(inProject('vm.snapshot', 'shop')), { phase: 'running' });
    await replica.waitFor(await replica.enqueue(inProject('vm.backup', 'noisy')), { phase: 'running' });
    expect(await countRunning(replica, backlog)).toBe(4);
  });

  it("runs a failover and the cluster's own jobs while all other slots are taken", async () => {
    const replica = startReplica('n1');
    const backlog = await enqueueMany(replica, 9, { kind: 'http.request' });
    await expect.poll(() => countRunning(replica, backlog), POLL).toBe(8);
    const start = await replica.enqueue(inProject('vm.start', 'shop'));
    const failover = await replica.enqueue({ ...inProject('vm.start', 'shop'), queue: 'failover' });
    await replica.waitFor(failover, { phase: 'running', queue: 'failover' });
    await replica.waitFor(await replica.enqueue({ kind: 'maintenance.compact' }), { phase: 'running' });
    expect(await replica.readPhases([start])).toEqual(['queued']);
  });

  it("rejects jobs beyond a project's budget, even in a burst, but still accepts a repeated request", async () => {
    const replica = startReplica('n1', { concurrency: 2, budgets: { waitingJobs: 3 } });
    const job = inProject('vm.snapshot', 'noisy');
    const first = await replica.enqueue(job, { key: 'first' });
    await replica.waitFor(first, { phase: 'running' });
    const results = await Promise.allSettled(Array.from({ length: 10 }, () => replica.enqueue(job)));
    const accepted = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    expect(await replica.readPhases(accepted)).toEqual(['queued', 'queued', 'queued']);
    await expect(replica.enqueue(job)).rejects.toMatchObject({
      code: 'QUOTA_EXCEEDED',
      data: { budget: 'waitingJobs' },
    });
    expect(await replica.enqueue(job, { key: 'first' })).toBe(first);
    await replica.waitFor(await replica.enqueue(inProject('vm.snapshot', 'shop')), { phase: 'running' });
  });
});

describe('a slow replica', () => {
  it('keeps its long jobs, and its other jobs are not quarantined', async () => {
    const finish = createLatch<null>();
    const replica = startReplica('n1', { run: (_, run) => finish.wait(run.signal), ttlSeconds: 3 });
    const backup = await replica.enqueue(inProject('vm.backup', 'shop'));
    const snapshot = await replica.enqueue(inProject('vm.snapshot', 'shop'));
    await replica.waitFor(backup, { phase: 'running' });
    for (let attempts = 1; attempts <= 3; attempts += 1) {
      await replica.waitFor(snapshot, { phase: 'running', attempts });
      await expireLeases({ isLong: false });
    }
    await replica.waitFor(snapshot, { phase: 'running', attempts: 4 });
    finish.resolve(null);
    await replica.waitFor(backup, { phase: 'succeeded', attempts: 1 });
  });
});

describe('an unfinished job in restored data', () => {
  it('is canceled without an attempt or an event, unless its kind continues', async () => {
    const before = startReplica('n1', { concurrency: 2 });
    const start = async (job: object): Promise<string> => {
      const id = await before.enqueue(job);
      await before.waitFor(id, { phase: 'running' });
      return id;
    };
    const backup = await start(inProject('vm.backup', 'shop'));
    const queued = await before.enqueue(inProject('vm.backup', 'shop'));
    const bound = await start({ kind: 'maintenance.compact', replica: 'n1' });
    const deletion = await start(inProject('image.delete', 'shop'));
    const continuing = [await start({ kind: 'http.request' }), await start({ kind: 'vm.backup-prune' })];
    await before.kill();
    for (const isLong of [false, true]) await expireLeases({ isLong });

    const started: string[] = [];
    const after = startReplica('n2', { generation: 2, run: (_, { id }) => started.push(id) });
    const obsolete = { phase: 'cancelled', error: { message: expect.stringContaining('obsolete') } };
    for (const id of [backup, queued, bound, deletion]) await after.waitFor(id, obsolete);
    await expect(after.jobs.retry(backup, signal)).rejects.toMatchObject({ code: 'JOB_NOT_ALLOWED' });
    const succeeding = [...continuing, await after.enqueue(inProject('vm.backup', 'shop'))];
    for (const id of succeeding) await after.waitFor(id, { phase: 'succeeded' });
    expect(started.sort()).toEqual(succeeding.sort());
    await waitForReports();
    expect(await readEvents()).toEqual([]);
  });

  it('that destroys data fails, even if it has committed', async () => {
    const committed = createLatch<null>();
    const before = startReplica('n1', {
      run: async (payload, run) => {
        if (JSON.stringify(payload).includes('shop')) {
          await (run as CommittingRun).commit();
          committed.resolve(null);
        }
        return hang(payload, run);
      },
    });
    const deleting = await before.enqueue(inProject('vm.delete', 'shop'));
    const checking = await before.enqueue(inProject('vm.delete', 'blog'));
    await committed.wait(signal);
    await before.waitFor(checking, { phase: 'running' });
    await before.kill();
    await expireLeases({ isLong: false });

    const started: string[] = [];
    const after = startReplica('n2', { generation: 2, run: (_, { id }) => started.push(id) });
    for (const id of [checking, deleting])
      await after.waitFor(id, { phase: 'failed', error: { message: expect.stringContaining('taken effect') } });
    expect(started).toEqual([]);
  });
});

describe('the final state of a job', () => {
  it('raises one event for a timeout, even if the replica dies before it has reported the job', async () => {
    const reporting = createLatch<true>();
    const dying = startReplica('n1', {
      onSettled: async (_, abortSignal) => {
        reporting.resolve(true);
        await untilAborted(abortSignal);
        abortSignal.throwIfAborted();
      },
    });
    const id = await dying.enqueue({ ...inProject('vm.backup', 'shop'), timeout: '1s', retry: { attempts: 1 } });
    await reporting.wait(signal);
    await dying.kill();
    await expireLeases({ isLong: false });
    expect(await readEvents()).toEqual([]);

    const settled: SettledJob[] = [];
    for (const name of ['n2', 'n3']) startReplica(name, { onSettled: async (job) => void settled.push(job) });
    await waitForReports();
    expect(settled[0]).toMatchObject({ id, phase: 'failed', code: 'TIMEOUT' });
    expect(await readEvents()).toMatchObject([{ type: 'vm.backup-failed', subjectId: 'id', project: 'shop' }]);
  });

  it('raises an event for a quarantined job, which does not block the next job with its unique key', async () => {
    let replica = startReplica('n1');
    const job = { ...inProject('vm.backup-verify', 'shop'), uniqueKey: 'nightly' };
    const id = await replica.enqueue(job);
    for (let attempts = 1; attempts <= 3; attempts += 1) {
      await replica.waitFor(id, { phase: 'running', attempts });
      await replica.kill();
      await expireLeases({ isLong: false });
      // The long lease has not expired, so the restarted replica must revoke it.
      replica = startReplica('n1');
    }
    await replica.waitFor(id, { phase: 'quarantined' });
    await waitForReports();
    expect(await readEvents()).toMatchObject([{ type: 'vm.backup-failed', detail: expect.stringContaining(id) }]);
    expect(await replica.enqueue(job)).not.toBe(id);
  });

  it('reports a committed job that keeps failing, until it has finished', async () => {
    let isBroken = true;
    const replica = startReplica('n1', {
      run: async (_, run) => {
        await (run as CommittingRun).commit();
        if (isBroken) throw new AppError('NODE_UNREACHABLE', { message: 'host n9 is not connected' });
        return null;
      },
    });
    const id = await replica.enqueue({ ...inProject('vm.snapshot', 'shop'), retry: { attempts: 1 } });
    await expect.poll(() => readFailures(server.client, signal), POLL).toMatchObject([{ id, phase: 'stuck' }]);
    isBroken = false;
    await replica.jobs.retry(id, signal);
    await replica.waitFor(id, { phase: 'succeeded' });
    expect([await readFailures(server.client, signal), await readEvents()]).toMatchObject([
      [],
      [{ type: 'job.stuck', project: 'shop', detail: expect.stringMatching(`${id}.*host n9 is not connected`) }],
    ]);
  });

  it("reports a schedule's failure until its next success, and no failure of an application's job", async () => {
    const replica = startReplica('n1', {
      run: (payload) => {
        if (JSON.stringify(payload) === '{}') return null;
        throw new AppError('TIMEOUT', { message: 'secret.example.net did not respond', data: { isFinal: true } });
      },
    });
    const runJob = async (phase: string, by: string): Promise<string> => {
      const id = await replica.enqueue({ kind: 'http.request', payload: phase === 'failed' ? { n: 1 } : {} }, { by });
      await replica.waitFor(id, { phase });
      await waitForReports();
      return id;
    };
    await runJob('failed', 'ada');
    const id = await runJob('failed', 'schedule:nightly');
    expect(await readFailures(server.client, signal)).toMatchObject([{ id, reason: 'TIMEOUT' }]);
    expect(await readEvents()).toMatchObject([
      { type: 'job.failed', detail: `Job ${id} (http.request) failed: TIMEOUT` },
    ]);
    await runJob('succeeded', 'schedule:nightly');
    expect(await readFailures(server.client, signal)).toEqual([]);
    await replica.jobs.remove(await runJob('failed', 'schedule:nightly'), signal);
    expect(await readFailures(server.client, signal)).toEqual([]);
  });
});

describe('the task list', () => {
  const listTasks = (replica: Replica, only?: string) =>
    replica.jobs.tasks(
      {
        includesProject: (project) => only === undefined || project === only,
        isVisible: ({ project }) => only === undefined || project === only,
      },
      signal,
    );
  const toIds = (jobs: readonly { id: string }[]) => jobs.map(({ id }) => id).sort();

  it("lists running and queued jobs with their progress, but no application's job", async () => {
    const replica = startReplica('n1', {
      concurrency: 2,
      run: (payload, run) => {
        run.progress({ percent: 40, message: 'copying' });
        return hang(payload, run);
      },
    });
    const shop = await enqueueMany(replica, 2, inProject('vm.snapshot', 'shop'));
    await expect.poll(() => replica.readPhases(shop), POLL).toContain('running');
    await replica.enqueue({ kind: 'http.request' });
    await replica.enqueue({ kind: 'http.request', queue: 'vms' });
    const others = [
      await replica.enqueue(inProject('vm.backup', 'blog')),
      await replica.enqueue({ kind: 'vm.backup-prune' }),
      await replica.enqueue({ ...inProject('vm.start', 'blog'), queue: 'failover' }),
    ];
    await expect.poll(async () => toIds((await listTasks(replica)).active), POLL).toEqual([...shop, ...others].sort());
    await expect
      .poll(() => listTasks(replica, 'shop'), POLL)
      .toMatchObject({ active: [{ phase: 'running', progress: { percent: 40 } }, { phase: 'queued' }], failed: [] });
  });

  it('lists a job that waits for a retry, and failures newest first until they are deleted', async () => {
    const replica = startReplica('n1', {
      run: (payload) => {
        const isFinal = !JSON.stringify(payload).includes('blog');
        throw new AppError('TIMEOUT', { message: 'the host did not respond', data: { isFinal } });
      },
    });
    const fail = async (job: object): Promise<string> => {
      const id = await replica.enqueue(job);
      await replica.waitFor(id, { phase: 'failed' });
      return id;
    };
    const retrying = await replica.enqueue({
      ...inProject('vm.snapshot', 'blog'),
      retry: { attempts: 2, first: '1h', cap: '1h' },
    });
    await replica.waitFor(retrying, { phase: 'retrying' });
    await fail({ kind: 'http.request' });
    const first = await fail(inProject('vm.snapshot', 'shop'));
    expect(await listTasks(replica)).toMatchObject({ active: [{ id: retrying }], failed: [{ id: first }] });
    const second = await fail(inProject('vm.snapshot', 'shop'));
    await replica.jobs.cancel(retrying, signal);
    await replica.waitFor(retrying, { phase: 'cancelled' });
    expect(await listTasks(replica)).toMatchObject({ active: [], failed: [{ id: second }, { id: first }] });
    expect((await listTasks(replica, 'blog')).failed).toEqual([]);
    await replica.jobs.remove(second, signal);
    expect(toIds((await listTasks(replica)).failed)).toEqual([first]);
  });
});
