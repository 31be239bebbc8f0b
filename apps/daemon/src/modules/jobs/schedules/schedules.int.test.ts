// Tests schedules with in-process job engines against a real etcd. Most tests advance a manual clock and fire the
// schedule directly.

import { setMaxListeners } from 'node:events';
import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { EtcdClient } from '@quorate/etcd/api';
import { bytes } from '@quorate/etcd/testing/bytes';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, afterEach, assert, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import type { MutationContext } from '../../../platform/store/txn';
import { defineJobKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobFactory } from '../queue/job-factory';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createPayloadVault } from '../store/payload-vault';
import { fireDue } from './fire';
import { startScheduler } from './scheduler';
import { createSchedules } from './schedules';
import { createSchedulesStore } from './store';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 30_000, interval: 20 };
const HOUR = 3_600_000;
let server: ServiceEtcd;
let cleanups: (() => Promise<void> | void)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.48.2' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

/** A clock whose wall time the test advances. Sleeping still uses real time. */
const createManualClock = (startMs: number): Clock & { readonly advance: (ms: number) => void } => {
  let nowMs = startMs;
  return {
    ...systemClock,
    now: () => nowMs,
    advance: (ms) => {
      nowMs += ms;
    },
  };
};

const clusterKey = createClusterKey().key;
const vault = createPayloadVault({ key: () => clusterKey });

/** The replica names that a schedule may be assigned to. */
const members = new Set(['n1', 'n2', 'n3']);

type ReplicaOptions = { readonly clock?: Clock; readonly works?: boolean; readonly mayFire?: () => Promise<void> };

/** Starts the parts of a replica that schedules need. `kill` closes its etcd connection abruptly. */
const startReplica = (
  name: string,
  { clock = systemClock, works = false, mayFire = async () => undefined }: ReplicaOptions = {},
) => {
  const client: EtcdClient = server.connect();
  const shutdown = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const kinds = [
    defineJobKind({
      kind: 'http.request',
      schema: z.object({ n: z.number(), token: z.string().optional() }),
      run: ({ n, token }) => token ?? n,
    }),
  ];
  const deps = {
    etcd: client,
    clock: systemClock,
    logger: silentLogger,
    random: Math.random,
    signal: shutdown.signal,
    vault,
  };
  const engine = createJobsEngine(deps, { replica: name, concurrency: 50, ttlSeconds: 2, kinds });
  const worked = works ? engine.work(createTestPass(shutdown.signal)) : null;
  const service = createJobsService({ etcd: client, clock: systemClock, engine, replica: name });
  const jobs = createJobFactory({ engine, service, etcd: client, clock: systemClock });
  const store = createSchedulesStore(client);
  const requireReplica = async (replicaName: string): Promise<void> => {
    if (!members.has(replicaName))
      throw new AppError('INVALID_INPUT', { message: `no member of this cluster is named ${replicaName}` });
  };
  const end = async (): Promise<void> => {
    shutdown.abort();
    await worked;
    client.close();
  };
  cleanups.push(end);
  return {
    service,
    schedules: createSchedules({ store, jobs, requireReplica, listMembers: () => [], clock }),
    fire: (schedule: string) => fireDue({ store, jobs, requireReplica, clock }, schedule, NEVER),
    startScheduling: (isFirst: boolean) =>
      startScheduler(
        { store, jobs, requireReplica, clock, logger: silentLogger, isPrimary: () => isFirst, mayFire },
        shutdown.signal,
      ),
    kill: () => {
      client.close();
      shutdown.abort();
    },
  };
};

let seeds = 0;
const createMutation = (overrides: Partial<MutationContext['idempotency']> = {}): MutationContext<JobCaller> => {
  seeds += 1;
  const seedBytes = Buffer.alloc(32, seeds);
  return {
    actor: { name: 'ada', role: 'admin', scopes: null },
    idempotency: {
      seed: (label) => Buffer.from([...seedBytes].map((byte, index) => byte ^ (label.charCodeAt(index) || 0))),
      isRetry: false,
      ...overrides,
    },
    signal: NEVER,
  };
};
const scheduleRequest = (name: string, overrides: object = {}) =>
  PutScheduleInputSchema.parse({
    name,
    timing: { every: '1h' },
    job: { kind: 'http.request', payload: { n: 1 } },
    ...overrides,
  });
const getErrorCode = async (work: () => Promise<unknown>): Promise<string> =>
  work().then(
    () => 'none',
    (error: unknown) => (isAppError(error) ? error.code : String(error)),
  );
/** Lists all jobs. Without a worker, all of them are queued. */
const allJobs = async (service: JobsService) => {
  const found = [];
  for (let cursor: string | undefined, more = true; more; more = cursor !== undefined) {
    const page = await service.list({ limit: 200, ...(cursor === undefined ? {} : { cursor }) }, NEVER);
    found.push(...page.jobs);
    cursor = page.nextCursor ?? undefined;
  }
  return found;
};

describe('a schedule with a secret', () => {
  const job = { kind: 'http.request', payload: { n: 1, token: 'geheim' } };
  const redactedPayload = { n: 1, token: '…' };

  it('stores the secret encrypted, passes it to the handler, and keeps it when the redacted payload is sent back', async () => {
    const { schedules, service } = startReplica('n1', { works: true });
    expect((await schedules.put(scheduleRequest('nightly', { job }), createMutation())).after.job.payload).toEqual(
      redactedPayload,
    );
    await schedules.put(
      scheduleRequest('nightly', { job: { ...job, payload: redactedPayload }, timing: { every: '2h' } }),
      createMutation(),
    );
    const { job: created } = await schedules.run('nightly', createMutation());
    expect(created.payload).toEqual(redactedPayload);
    await expect.poll(async () => (await service.show(created.id, NEVER)).result, { timeout: 10_000 }).toBe('geheim');
    const stored = await server.client.get(keys.schedule('nightly'));
    expect(Buffer.from(stored?.value ?? []).toString()).not.toContain('geheim');
  });

  it('is unchanged by an identical put, and changed by a different secret', async () => {
    const { schedules } = startReplica('n1');
    const { after } = await schedules.put(scheduleRequest('nightly', { job }), createMutation());
    expect((await schedules.put(scheduleRequest('nightly', { job }), createMutation())).after).toEqual(after);
    const other = { job: { ...job, payload: { ...job.payload, token: 'anders' } } };
    expect((await schedules.put(scheduleRequest('nightly', other), createMutation())).after.etag).not.toBe(after.etag);
  });

  it('keeps the secret when another field changes, and keeps it hidden', async () => {
    const { schedules, service } = startReplica('n1', { works: true });
    const marked = { ...job, payload: { ...job.payload, pin: '7734' }, secrets: ['pin'] };
    await schedules.put(scheduleRequest('nightly', { job: marked }), createMutation());
    const payload = { ...redactedPayload, pin: '…', n: 2 };
    const { after } = await schedules.put(scheduleRequest('nightly', { job: { ...job, payload } }), createMutation());
    expect(after.job.payload).toEqual(payload);
    const { job: created } = await schedules.run('nightly', createMutation());
    await expect.poll(async () => (await service.show(created.id, NEVER)).result, { timeout: 10_000 }).toBe('geheim');
  });

  it.each([
    ['the URL changes', { url: 'http://192.0.2.1/' }],
    ['a Host header is added', { headers: { Host: 'other.test' } }],
    ['the placeholder is in a new field', { password: '…' }],
    ['the placeholder is in a changed address', { database: 'postgres://…@other.test/' }],
  ])('requires the secret again if %s', async (_, changes) => {
    const { schedules } = startReplica('n1');
    await schedules.put(scheduleRequest('nightly', { job }), createMutation());
    const other = { job: { ...job, payload: { ...redactedPayload, ...changes } } };
    await expect(schedules.put(scheduleRequest('nightly', other), createMutation())).rejects.toThrow(
      'in place of a secret',
    );
  });
});

describe('a schedule', () => {
  it('can be created, shown with its next ticks, paused, resumed and deleted', async () => {
    const clock = createManualClock(HOUR);
    const { schedules } = startReplica('n1', { clock });
    const { before, after } = await schedules.put(
      scheduleRequest('nightly', { timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' } }),
      createMutation(),
    );
    expect(before).toBeNull();
    expect(after).toMatchObject({
      createdBy: 'ada',
      last: null,
      missedTicks: 0,
      problem: null,
      timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
    });
    expect(after.next.slice(0, 2)).toEqual(['1970-01-01T02:00:00.000Z', '1970-01-02T02:00:00.000Z']);
    const paused = await schedules.pause({ name: 'nightly' }, createMutation());
    expect(paused.after).toMatchObject({ isPaused: true, next: [] });
    expect(paused.after.etag).not.toBe(after.etag);
    expect(
      (await schedules.resume({ name: 'nightly', ifMatch: paused.after.etag }, createMutation())).after.next,
    ).toHaveLength(5);
    expect(await schedules.remove({ name: 'nightly' }, createMutation())).toMatchObject({ name: 'nightly' });
    expect(await getErrorCode(() => schedules.get('nightly', NEVER))).toBe('NOT_FOUND');
  });

  it.each([
    ['an invalid cron expression', { timing: { cron: '61 * * * *' } }],
    ['a zone that does not exist', { timing: { cron: '0 3 * * *', zone: 'Mars/Olympus' } }],
    ['a date that never occurs', { timing: { cron: '0 0 30 2 *' } }],
    ['a payload that does not fit its kind', { job: { kind: 'http.request', payload: { n: 'x' } } }],
  ])('with %s is rejected', async (_, overrides) => {
    expect(
      await getErrorCode(() => startReplica('n1').schedules.put(scheduleRequest('a', overrides), createMutation())),
    ).toBe('INVALID_INPUT');
  });

  it('rejects an outdated ETag, and keeps its ETag across ticks', async () => {
    const clock = createManualClock(0);
    const { schedules, fire } = startReplica('n1', { clock });
    const first = (await schedules.put(scheduleRequest('a'), createMutation())).after;
    clock.advance(HOUR);
    expect(await fire('a')).toBe(1);
    const second = (await schedules.put(scheduleRequest('a', { missed: 'all', ifMatch: first.etag }), createMutation()))
      .after;
    for (const stale of [
      () => schedules.put(scheduleRequest('a', { ifMatch: first.etag }), createMutation()),
      () => schedules.pause({ name: 'a', ifMatch: first.etag }, createMutation()),
      () => schedules.remove({ name: 'a', ifMatch: first.etag }, createMutation()),
    ])
      expect(await getErrorCode(stale)).toBe('STALE_EDIT');
    expect(await schedules.get('a', NEVER)).toMatchObject({
      etag: second.etag,
      missed: 'all',
      last: { at: '1970-01-01T01:00:00.000Z' },
    });
  });

  it('is created and deleted once when a request is retried with the same idempotency key', async () => {
    const { schedules } = startReplica('n1');
    const request = createMutation();
    const { after } = await schedules.put(scheduleRequest('a'), request);
    const retried = { ...request, idempotency: { ...request.idempotency, isRetry: true } };
    expect((await schedules.put(scheduleRequest('a', { ifMatch: '1' }), retried)).after.etag).toBe(after.etag);
    await schedules.remove({ name: 'a' }, createMutation());
    expect(await schedules.remove({ name: 'a' }, createMutation({ isRetry: true }))).toBeNull();
    expect(await getErrorCode(() => schedules.remove({ name: 'a' }, createMutation()))).toBe('NOT_FOUND');
  });

  it('is listed by name in pages, and an unreadable one is reported and can be replaced', async () => {
    const { schedules, fire } = startReplica('n1');
    for (const name of ['c', 'a', 'd']) await schedules.put(scheduleRequest(name), createMutation());
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.schedule('b'), value: bytes('{"v":7}') }],
    });
    const first = await schedules.list({ limit: 3 }, NEVER);
    expect([first.schedules.map(({ name }) => name), first.unreadable, first.nextCursor]).toEqual([
      ['a', 'c'],
      ['b'],
      'c',
    ]);
    const rest = await schedules.list({ limit: 3, cursor: 'c' }, NEVER);
    expect([rest.schedules.map(({ name }) => name), rest.nextCursor]).toEqual([['d'], null]);
    expect(await getErrorCode(() => schedules.get('b', NEVER))).toBe('RECORD_UNREADABLE');
    expect(await fire('b')).toBe(0);
    await schedules.put(scheduleRequest('b'), createMutation());
    expect((await schedules.list({ limit: 200 }, NEVER)).unreadable).toEqual([]);
  });

  it('can be run manually, once per idempotency key, even while paused', async () => {
    const { schedules, service } = startReplica('n1');
    await schedules.put(scheduleRequest('a', { isPaused: true }), createMutation());
    const request = createMutation();
    const first = await schedules.run('a', request);
    expect((await schedules.run('a', request)).job.id).toBe(first.job.id);
    expect((await schedules.run('a', createMutation())).job.id).not.toBe(first.job.id);
    expect((await allJobs(service)).map(({ createdBy }) => createdBy)).toEqual(Array(2).fill('schedule:a/manual'));
  });

  it('returns the job of a manual run to a retry after an edit or a deletion', async () => {
    const { schedules } = startReplica('n1');
    await schedules.put(scheduleRequest('a'), createMutation());
    const request = createMutation({ isRetry: true });
    const { job } = await schedules.run('a', request);
    await schedules.put(scheduleRequest('a', { job: { kind: 'http.request', payload: { n: 2 } } }), createMutation());
    expect((await schedules.run('a', request)).job.id).toBe(job.id);
    await schedules.remove({ name: 'a' }, createMutation());
    expect((await schedules.run('a', request)).job.id).toBe(job.id);
    expect(await getErrorCode(() => schedules.run('a', createMutation({ isRetry: true })))).toBe('NOT_FOUND');
  });
});

describe('missed ticks', () => {
  const after = async (overrides: object, hours: number) => {
    const clock = createManualClock(0);
    const { schedules, fire, service } = startReplica('n1', { clock });
    await schedules.put(scheduleRequest('a', overrides), createMutation());
    clock.advance(hours * HOUR);
    const created = await fire('a');
    return {
      created,
      again: await fire('a'),
      schedule: await schedules.get('a', NEVER),
      jobs: await allJobs(service),
      clock,
      fire,
      schedules,
      service,
    };
  };

  it('are dropped with the policy "skip"', async () => {
    expect(await after({ missed: 'skip' }, 3.5)).toMatchObject({
      created: 0,
      again: 0,
      schedule: { missedTicks: 3, last: null },
    });
  });

  it('are combined into one run with the policy "once"', async () => {
    expect(await after({ missed: 'once' }, 3.5)).toMatchObject({
      created: 1,
      again: 0,
      schedule: { missedTicks: 2, last: { at: '1970-01-01T03:00:00.000Z' } },
    });
  });

  it('each run with the policy "all", up to 100', async () => {
    expect(await after({ missed: 'all' }, 3.5)).toMatchObject({ created: 3, again: 0, schedule: { missedTicks: 0 } });
    const { created, jobs, schedule } = await after({ missed: 'all' }, 130);
    expect([created, schedule.missedTicks, jobs.filter(({ createdBy }) => createdBy === 'schedule:a').length]).toEqual([
      100, 27, 103,
    ]);
  });

  it('do not accumulate while the schedule is paused', async () => {
    const { clock, fire, schedules } = await after({ missed: 'all', isPaused: true }, 5);
    await schedules.resume({ name: 'a' }, createMutation());
    expect(await fire('a')).toBe(0);
    clock.advance(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).missedTicks]).toEqual([1, 0]);
  });

  it('are kept when other settings change, and dropped when the timing changes', async () => {
    const clock = createManualClock(0);
    const { schedules, fire } = startReplica('n1', { clock });
    await schedules.put(scheduleRequest('a', { missed: 'all' }), createMutation());
    clock.advance(2.5 * HOUR);
    await schedules.put(
      scheduleRequest('a', { missed: 'all', overlap: 'allow', job: { kind: 'http.request', payload: { n: 2 } } }),
      createMutation(),
    );
    expect(await fire('a')).toBe(2);
    clock.advance(2 * HOUR);
    await schedules.put(scheduleRequest('a', { missed: 'all', timing: { every: '2h' } }), createMutation());
    expect(await fire('a')).toBe(0);
  });
});

describe('a tick', () => {
  it('is skipped while the previous job is unfinished if overlap is "skip"', async () => {
    const clock = createManualClock(0);
    const { schedules, fire, service } = startReplica('n1', { clock });
    await schedules.put(scheduleRequest('a', { overlap: 'skip' }), createMutation());
    clock.advance(HOUR);
    expect(await fire('a')).toBe(1);
    clock.advance(HOUR);
    expect(await fire('a')).toBe(0);
    const { last, missedTicks } = await schedules.get('a', NEVER);
    expect([last?.at, missedTicks]).toEqual(['1970-01-01T01:00:00.000Z', 1]);
    await service.cancel(last?.jobId ?? '', NEVER);
    clock.advance(HOUR);
    expect(await fire('a')).toBe(1);
  });

  it('records the error if its job is invalid, and the next tick tries again', async () => {
    const clock = createManualClock(0);
    const { schedules, fire } = startReplica('n1', { clock });
    await schedules.put(scheduleRequest('a'), createMutation());
    const store = createSchedulesStore(server.client);
    const setPayload = async (n: unknown): Promise<void> => {
      const found = await store.find('a', NEVER);
      const record = found?.stored?.value;
      if (record !== undefined)
        await store.put({ ...record, job: { ...record.job, payload: { n: n as number } } }, found?.modRevision ?? 0n, {
          signal: NEVER,
        });
    };
    await setPayload('x');
    clock.advance(HOUR);
    expect([await fire('a'), await fire('a')]).toEqual([0, 0]);
    expect(await schedules.get('a', NEVER)).toMatchObject({
      missedTicks: 1,
      problem: { code: 'INVALID_INPUT', message: expect.stringContaining('payload') },
    });
    await setPayload(5);
    clock.advance(HOUR);
    expect(await fire('a')).toBe(1);
    expect((await schedules.get('a', NEVER)).problem).toBeNull();
  });

  it('records an error instead of a job while its replica is missing, and recovers when the replica returns', async () => {
    const clock = createManualClock(0);
    const { schedules, fire, service } = startReplica('n1', { clock });
    const bound = scheduleRequest('a', { job: { kind: 'http.request', payload: { n: 1 }, replica: 'n3' } });
    await schedules.put(bound, createMutation());
    await expect(
      schedules.put(scheduleRequest('b', { job: { ...bound.job, replica: 'n9' } }), createMutation()),
    ).rejects.toThrow('named n9');
    members.delete('n3');
    clock.advance(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).problem]).toEqual([
      0,
      expect.objectContaining({ message: expect.stringContaining('n3') }),
    ]);
    members.add('n3');
    clock.advance(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).problem, (await allJobs(service)).length]).toEqual([
      1,
      null,
      1,
    ]);
  });

  it('creates exactly one job when three replicas fire concurrently, over 50 ticks', async () => {
    const clock = createManualClock(0);
    const replicas = ['n1', 'n2', 'n3'].map((name) => startReplica(name, { clock }));
    await replicas[0]?.schedules.put(
      scheduleRequest('a', { timing: { every: '1s' }, missed: 'all' }),
      createMutation(),
    );
    let created = 0;
    for (let tick = 0; tick < 50; tick += 1) {
      clock.advance(1_000);
      for (const count of await Promise.all(replicas.map(({ fire }) => fire('a')))) created += count;
    }
    expect(created).toBe(50);
    expect(await allJobs(replicas[0]?.service as JobsService)).toHaveLength(50);
    expect(await replicas[1]?.schedules.get('a', NEVER)).toMatchObject({
      missedTicks: 0,
      last: { at: '1970-01-01T00:00:50.000Z' },
    });
  });
});

describe('the scheduler', { tags: ['extended'] }, () => {
  const countTicks = async (service: JobsService): Promise<number> =>
    (await allJobs(service)).filter(({ createdBy }) => createdBy === 'schedule:a').length;

  it('fires each tick once across replicas, and continues when replicas are killed', async () => {
    const clock = createAcceleratedClock(4);
    const n1 = startReplica('n1', { clock });
    const n2 = startReplica('n2', { clock });
    const n3 = startReplica('n3', { clock });
    for (const instance of [n1, n2, n3]) instance.startScheduling(true);
    const { after } = await n3.schedules.put(
      scheduleRequest('a', { timing: { every: '1s' }, missed: 'all' }),
      createMutation(),
    );
    await expect.poll(() => countTicks(n3.service), poll).toBeGreaterThanOrEqual(3);
    n1.kill();
    await expect.poll(() => countTicks(n3.service), poll).toBeGreaterThanOrEqual(6);
    n2.kill();
    await expect.poll(() => countTicks(n3.service), poll).toBeGreaterThanOrEqual(9);
    const { last, missedTicks } = (await n3.schedules.pause({ name: 'a' }, createMutation())).after;
    const ticks = (Date.parse(last?.at ?? '') - Date.parse(after.createdAt)) / 1_000;
    expect([await countTicks(n3.service), missedTicks]).toEqual([ticks, 0]);
  });

  it('resets times that a replica with a clock one year ahead has written', async () => {
    const ahead = startReplica('n1', { clock: { ...systemClock, now: () => Date.now() + 365 * 24 * HOUR } });
    const { after } = await ahead.schedules.put(scheduleRequest('a', { timing: { every: '1s' } }), createMutation());
    expect(Date.parse(after.createdAt)).toBeGreaterThan(Date.now() + HOUR);
    const correctReplica = startReplica('n2');
    correctReplica.startScheduling(true);
    await expect.poll(async () => (await correctReplica.schedules.get('a', NEVER)).last, poll).not.toBeNull();
    const { last, createdAt } = await correctReplica.schedules.get('a', NEVER);
    expect(Date.parse(last?.at ?? '')).toBeLessThanOrEqual(Date.now());
    expect(Date.parse(createdAt)).toBeLessThanOrEqual(Date.now());
  });

  it('keeps firing after the clock of a running replica is set back', async () => {
    let aheadMs = 480 * HOUR;
    const clock = { ...systemClock, now: () => Date.now() + aheadMs };
    const { schedules, startScheduling } = startReplica('n1', { clock });
    await schedules.put(scheduleRequest('a', { timing: { every: '1h' } }), createMutation());
    await schedules.put(scheduleRequest('b', { timing: { every: '1s' } }), createMutation());
    startScheduling(true);
    await expect.poll(async () => (await schedules.get('b', NEVER)).last, poll).not.toBeNull();
    aheadMs = 0;
    const readNextMs = async () => Date.parse((await schedules.get('a', NEVER)).next[0] ?? '');
    await expect.poll(readNextMs, poll).toBeLessThan(Date.now() + 2 * HOUR);
  });

  it('waits until the clock is reliable', async () => {
    let settle = (): void => undefined;
    const settled = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const { schedules, startScheduling } = startReplica('n1', { mayFire: () => settled });
    startScheduling(true);
    const { after } = await schedules.put(scheduleRequest('a', { timing: { every: '1s' } }), createMutation());
    await expect.poll(() => Date.now() - Date.parse(after.createdAt), poll).toBeGreaterThan(2_000);
    expect((await schedules.get('a', NEVER)).last).toBeNull();
    settle();
    await expect.poll(async () => (await schedules.get('a', NEVER)).last, poll).not.toBeNull();
  });

  it('fires on another replica if the primary does not, and picks up changes immediately', async () => {
    const secondary = startReplica('n2', { works: true, clock: createAcceleratedClock(4) });
    secondary.startScheduling(false);
    await secondary.schedules.put(scheduleRequest('a', { timing: { every: '1s' } }), createMutation());
    await expect.poll(() => countTicks(secondary.service), poll).toBeGreaterThanOrEqual(1);
    const { last } = await secondary.schedules.get('a', NEVER);
    await expect
      .poll(async () => (await secondary.service.show(last?.jobId ?? '', NEVER)).phase, poll)
      .toBe('succeeded');
    await secondary.schedules.remove({ name: 'a' }, createMutation());
    const left = await countTicks(secondary.service);
    await secondary.schedules.put(scheduleRequest('b', { timing: { every: '1s' } }), createMutation());
    await expect.poll(async () => (await secondary.schedules.get('b', NEVER)).last, poll).not.toBeNull();
    expect(await countTicks(secondary.service)).toBe(left);
  });
});

describe('a schedule that does not record its author', () => {
  it('keeps running after a revocation, and is listed until a user pauses or resumes it', async () => {
    const { schedules } = startReplica('n1');
    const { actor } = createMutation();
    const store = createSchedulesStore(server.client);
    for (const name of ['old', 'new']) await schedules.put(scheduleRequest(name), createMutation());
    const stored = (await store.find('old', NEVER))?.stored;
    assert(stored);
    await store.put({ ...stored.value, tokenIds: undefined }, stored.modRevision, { signal: NEVER });
    expect(await schedules.pauseByToken({ id: 't', name: 'ada' }, NEVER)).toEqual([]);
    expect(await schedules.listUnattributed(actor, NEVER)).toEqual(['old']);
    expect(await schedules.listUnattributed({ ...actor, role: 'member' }, NEVER)).toEqual([]);
    await schedules.pause({ name: 'old' }, createMutation());
    expect(await schedules.listUnattributed(actor, NEVER)).toEqual([]);
    await schedules.resume({ name: 'old' }, createMutation());
    expect(await schedules.listUnattributed(actor, NEVER)).toEqual([]);
  });
});
