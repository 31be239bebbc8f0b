import { setMaxListeners } from 'node:events';
import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { EtcdClient } from '@quorate/etcd/api';
import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { createQuickClock } from '@quorate/kit/testing/quick-clock';
import { createClusterKey } from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import type { Change } from '../../../platform/store/txn';
import { anyKind } from '../job-kind';
import { createJobsEngine } from '../queue/engine';
import { createJobMaker } from '../queue/job-maker';
import { createJobsService, type JobsService } from '../queue/jobs-service';
import { createPayloadVault } from '../queue/payload-vault';
import { fireDue } from './fire';
import { startScheduler } from './scheduler';
import { createSchedules } from './schedules';
import { createSchedulesStore } from './store';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 30_000, interval: 20 };
const HOUR = 3_600_000;
let server: TestEtcd;
let ends: (() => Promise<void> | void)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.48.2' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
  await server.clear();
});

/** The hands of the clock are turned by the test; sleeping goes on in real time. */
const handClock = (startMs: number): Clock & { readonly turn: (ms: number) => void } => {
  let nowMs = startMs;
  return {
    ...systemClock,
    now: () => nowMs,
    turn: (ms) => {
      nowMs += ms;
    },
  };
};

const clusterKey = createClusterKey().key;
const vault = createPayloadVault({ key: () => clusterKey });

/** Names that schedules may be bound to. */
const members = new Set(['n1', 'n2', 'n3']);

type ReplicaParts = { readonly clock?: Clock; readonly works?: boolean; readonly mayFire?: () => Promise<void> };

/** The part of a replica that schedules need; `kill` drops its connection in the middle of whatever it does. */
const replica = (
  name: string,
  { clock = systemClock, works = false, mayFire = async () => undefined }: ReplicaParts = {},
) => {
  const client: EtcdClient = server.connect();
  const over = new AbortController();
  setMaxListeners(0, over.signal);
  const kinds = [
    anyKind({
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
    signal: over.signal,
    vault,
  };
  const engine = createJobsEngine(deps, { replica: name, concurrency: 50, ttlSeconds: 2, kinds });
  const worked = works ? engine.work(openPass(over.signal)) : null;
  const service = createJobsService({ etcd: client, clock: systemClock, engine, replica: name });
  const jobs = createJobMaker({ engine, service, etcd: client, clock: systemClock });
  const store = createSchedulesStore(client);
  const requireReplica = async (wanted: string): Promise<void> => {
    if (!members.has(wanted))
      throw new AppError('INVALID_INPUT', { message: `no member of this cluster is named ${wanted}` });
  };
  const end = async (): Promise<void> => {
    over.abort();
    await worked;
    client.close();
  };
  ends.push(end);
  return {
    service,
    schedules: createSchedules({ store, jobs, requireReplica, clock }),
    fire: (schedule: string) => fireDue({ store, jobs, requireReplica, clock }, schedule, NEVER),
    follow: (isFirst: boolean) =>
      startScheduler(
        { store, jobs, requireReplica, clock, logger: silentLogger, isFirst: () => isFirst, mayFire },
        over.signal,
      ),
    kill: () => {
      client.close();
      over.abort();
    },
  };
};

let seeds = 0;
const change = (part: Partial<Change['once']> = {}): Change<JobCaller> => {
  seeds += 1;
  const own = Buffer.alloc(32, seeds);
  return {
    actor: { name: 'ada', role: 'admin', scopes: null },
    once: {
      seed: (label) => Buffer.from([...own].map((byte, at) => byte ^ (label.charCodeAt(at) || 0))),
      isRepeat: false,
      ...part,
    },
    signal: NEVER,
  };
};
const wish = (name: string, part: object = {}) =>
  PutScheduleInputSchema.parse({
    name,
    timing: { every: '1h' },
    job: { kind: 'http.request', payload: { n: 1 } },
    ...part,
  });
const codeOf = async (work: () => Promise<unknown>): Promise<string> =>
  work().then(
    () => 'none',
    (error: unknown) => (isAppError(error) ? error.code : String(error)),
  );
/** Every job there is; all of them are queued where nobody works. */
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
  const shown = { n: 1, token: '…' };

  it('keeps it sealed, gives it to whoever runs its jobs, and keeps it while its payload stays as it is shown', async () => {
    const { schedules, service } = replica('n1', { works: true });
    expect((await schedules.put(wish('nightly', { job }), change())).after.job.payload).toEqual(shown);
    await schedules.put(wish('nightly', { job: { ...job, payload: shown }, timing: { every: '2h' } }), change());
    const { job: made } = await schedules.run('nightly', change());
    expect(made.payload).toEqual(shown);
    await expect.poll(async () => (await service.show(made.id, NEVER)).result, { timeout: 10_000 }).toBe('geheim');
    const stored = await server.client.get(keys.schedule('nightly'));
    expect(Buffer.from(stored?.value ?? []).toString()).not.toContain('geheim');
  });

  it('is left alone when it is put in place once more as it is, and changed when its secret is another', async () => {
    const { schedules } = replica('n1');
    const { after } = await schedules.put(wish('nightly', { job }), change());
    expect((await schedules.put(wish('nightly', { job }), change())).after).toEqual(after);
    const other = { job: { ...job, payload: { ...job.payload, token: 'anders' } } };
    expect((await schedules.put(wish('nightly', other), change())).after.etag).not.toBe(after.etag);
  });

  it('does not send it elsewhere: with another payload it has to be given anew', async () => {
    const { schedules } = replica('n1');
    await schedules.put(wish('nightly', { job }), change());
    const other = { job: { ...job, payload: { ...shown, n: 2 } } };
    expect(await codeOf(() => schedules.put(wish('nightly', other), change()))).toBe('INVALID_INPUT');
  });
});

describe('a schedule', () => {
  it('is made, shown with its next ticks, replaced, paused, resumed and removed', async () => {
    const clock = handClock(HOUR);
    const { schedules } = replica('n1', { clock });
    const { before, after } = await schedules.put(
      wish('nightly', { timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' } }),
      change(),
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
    const paused = await schedules.pause({ name: 'nightly' }, change());
    expect(paused.after).toMatchObject({ isPaused: true, next: [] });
    expect(paused.after.etag).not.toBe(after.etag);
    expect((await schedules.resume({ name: 'nightly', ifMatch: paused.after.etag }, change())).after.next).toHaveLength(
      5,
    );
    expect(await schedules.remove({ name: 'nightly' }, change())).toMatchObject({ name: 'nightly' });
    expect(await codeOf(() => schedules.get('nightly', NEVER))).toBe('NOT_FOUND');
  });

  it.each([
    ['an expression nobody understands', { timing: { cron: '61 * * * *' } }],
    ['a zone that does not exist', { timing: { cron: '0 3 * * *', zone: 'Mars/Olympus' } }],
    ['a day that never comes', { timing: { cron: '0 0 30 2 *' } }],
    ['a payload that does not fit its kind', { job: { kind: 'http.request', payload: { n: 'x' } } }],
  ])('with %s is refused', async (_, part) => {
    expect(await codeOf(() => replica('n1').schedules.put(wish('a', part), change()))).toBe('INVALID_INPUT');
  });

  it('that somebody else changed meanwhile is not overwritten; its own ticks are no change', async () => {
    const clock = handClock(0);
    const { schedules, fire } = replica('n1', { clock });
    const first = (await schedules.put(wish('a'), change())).after;
    clock.turn(HOUR);
    expect(await fire('a')).toBe(1);
    const second = (await schedules.put(wish('a', { missed: 'all', ifMatch: first.etag }), change())).after;
    for (const stale of [
      () => schedules.put(wish('a', { ifMatch: first.etag }), change()),
      () => schedules.pause({ name: 'a', ifMatch: first.etag }, change()),
      () => schedules.remove({ name: 'a', ifMatch: first.etag }, change()),
    ])
      expect(await codeOf(stale)).toBe('STALE_EDIT');
    expect(await schedules.get('a', NEVER)).toMatchObject({
      etag: second.etag,
      missed: 'all',
      last: { at: '1970-01-01T01:00:00.000Z' },
    });
  });

  it('asked for again with the same key is the one that was made, and gone once', async () => {
    const { schedules } = replica('n1');
    const asking = change();
    const { after } = await schedules.put(wish('a'), asking);
    const again = { ...asking, once: { ...asking.once, isRepeat: true } };
    expect((await schedules.put(wish('a', { ifMatch: '1' }), again)).after.etag).toBe(after.etag);
    await schedules.remove({ name: 'a' }, change());
    expect(await schedules.remove({ name: 'a' }, change({ isRepeat: true }))).toBeNull();
    expect(await codeOf(() => schedules.remove({ name: 'a' }, change()))).toBe('NOT_FOUND');
  });

  it('is listed by name, page by page; one that cannot be read stops nothing and can be replaced', async () => {
    const { schedules, fire } = replica('n1');
    for (const name of ['c', 'a', 'd']) await schedules.put(wish(name), change());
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
    expect(await codeOf(() => schedules.get('b', NEVER))).toBe('RECORD_UNREADABLE');
    expect(await fire('b')).toBe(0);
    await schedules.put(wish('b'), change());
    expect((await schedules.list({ limit: 200 }, NEVER)).unreadable).toEqual([]);
  });

  it('runs now when somebody asks, once for each key, besides its ticks', async () => {
    const { schedules, service } = replica('n1');
    await schedules.put(wish('a', { isPaused: true }), change());
    const asking = change();
    const first = await schedules.run('a', asking);
    expect((await schedules.run('a', asking)).job.id).toBe(first.job.id);
    expect((await schedules.run('a', change())).job.id).not.toBe(first.job.id);
    expect((await allJobs(service)).map(({ createdBy }) => createdBy)).toEqual(['schedule:a', 'schedule:a']);
  });
});

describe('ticks that nobody was there for', () => {
  const after = async (part: object, hours: number) => {
    const clock = handClock(0);
    const { schedules, fire, service } = replica('n1', { clock });
    await schedules.put(wish('a', part), change());
    clock.turn(hours * HOUR);
    const made = await fire('a');
    return {
      made,
      again: await fire('a'),
      schedule: await schedules.get('a', NEVER),
      jobs: await allJobs(service),
      clock,
      fire,
      schedules,
      service,
    };
  };

  it('are lost with skip', async () => {
    expect(await after({ missed: 'skip' }, 3.5)).toMatchObject({
      made: 0,
      again: 0,
      schedule: { missedTicks: 3, last: null },
    });
  });

  it('are made up for by one run with once', async () => {
    expect(await after({ missed: 'once' }, 3.5)).toMatchObject({
      made: 1,
      again: 0,
      schedule: { missedTicks: 2, last: { at: '1970-01-01T03:00:00.000Z' } },
    });
  });

  it('each run with all, up to a hundred', async () => {
    expect(await after({ missed: 'all' }, 3.5)).toMatchObject({ made: 3, again: 0, schedule: { missedTicks: 0 } });
    const { made, jobs, schedule } = await after({ missed: 'all' }, 130);
    expect([made, schedule.missedTicks, jobs.filter(({ createdBy }) => createdBy === 'schedule:a').length]).toEqual([
      100, 27, 103,
    ]);
  });

  it('are none while it is paused', async () => {
    const { clock, fire, schedules } = await after({ missed: 'all', isPaused: true }, 5);
    await schedules.resume({ name: 'a' }, change());
    expect(await fire('a')).toBe(0);
    clock.turn(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).missedTicks]).toEqual([1, 0]);
  });

  it('go on where they stand when the rest of it is changed, and begin anew with another timing', async () => {
    const clock = handClock(0);
    const { schedules, fire } = replica('n1', { clock });
    await schedules.put(wish('a', { missed: 'all' }), change());
    clock.turn(2.5 * HOUR);
    await schedules.put(
      wish('a', { missed: 'all', overlap: 'allow', job: { kind: 'http.request', payload: { n: 2 } } }),
      change(),
    );
    expect(await fire('a')).toBe(2);
    clock.turn(2 * HOUR);
    await schedules.put(wish('a', { missed: 'all', timing: { every: '2h' } }), change());
    expect(await fire('a')).toBe(0);
  });
});

describe('a tick', () => {
  it('is skipped while the job before is not over, when asked to', async () => {
    const clock = handClock(0);
    const { schedules, fire, service } = replica('n1', { clock });
    await schedules.put(wish('a', { overlap: 'skip' }), change());
    clock.turn(HOUR);
    expect(await fire('a')).toBe(1);
    clock.turn(HOUR);
    expect(await fire('a')).toBe(0);
    const { last, missedTicks } = await schedules.get('a', NEVER);
    expect([last?.at, missedTicks]).toEqual(['1970-01-01T01:00:00.000Z', 1]);
    await service.cancel(last?.jobId ?? '', NEVER);
    clock.turn(HOUR);
    expect(await fire('a')).toBe(1);
  });

  it('whose job cannot be made any more is over with the reason, and the next one tries again', async () => {
    const clock = handClock(0);
    const { schedules, fire } = replica('n1', { clock });
    await schedules.put(wish('a'), change());
    const store = createSchedulesStore(server.client);
    const spoil = async (n: unknown): Promise<void> => {
      const found = await store.find('a', NEVER);
      const row = found?.stored?.value;
      if (row !== undefined)
        await store.put({ ...row, job: { ...row.job, payload: { n: n as number } } }, found?.modRevision ?? 0n, {
          signal: NEVER,
        });
    };
    await spoil('x');
    clock.turn(HOUR);
    expect([await fire('a'), await fire('a')]).toEqual([0, 0]);
    expect(await schedules.get('a', NEVER)).toMatchObject({
      missedTicks: 1,
      problem: { code: 'INVALID_INPUT', message: expect.stringContaining('payload') },
    });
    await spoil(5);
    clock.turn(HOUR);
    expect(await fire('a')).toBe(1);
    expect((await schedules.get('a', NEVER)).problem).toBeNull();
  });

  it('of a replica that is gone makes no job that nobody would run, and says why; its successor gets the next one', async () => {
    const clock = handClock(0);
    const { schedules, fire, service } = replica('n1', { clock });
    const bound = wish('a', { job: { kind: 'http.request', payload: { n: 1 }, replica: 'n3' } });
    await schedules.put(bound, change());
    await expect(schedules.put(wish('b', { job: { ...bound.job, replica: 'n9' } }), change())).rejects.toThrow(
      'named n9',
    );
    members.delete('n3');
    clock.turn(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).problem]).toEqual([
      0,
      expect.objectContaining({ message: expect.stringContaining('n3') }),
    ]);
    members.add('n3');
    clock.turn(HOUR);
    expect([await fire('a'), (await schedules.get('a', NEVER)).problem, (await allJobs(service)).length]).toEqual([
      1,
      null,
      1,
    ]);
  });

  it('makes one job, whoever fires at the same moment, over fifty ticks', async () => {
    const clock = handClock(0);
    const replicas = ['n1', 'n2', 'n3'].map((name) => replica(name, { clock }));
    await replicas[0]?.schedules.put(wish('a', { timing: { every: '1s' }, missed: 'all' }), change());
    let made = 0;
    for (let tick = 0; tick < 50; tick += 1) {
      clock.turn(1_000);
      for (const count of await Promise.all(replicas.map(({ fire }) => fire('a')))) made += count;
    }
    expect(made).toBe(50);
    expect(await allJobs(replicas[0]?.service as JobsService)).toHaveLength(50);
    expect(await replicas[1]?.schedules.get('a', NEVER)).toMatchObject({
      missedTicks: 0,
      last: { at: '1970-01-01T00:00:50.000Z' },
    });
  });
});

describe('replicas that follow the schedules', { tags: ['extended'] }, () => {
  const ticksOf = async (service: JobsService): Promise<number> =>
    (await allJobs(service)).filter(({ createdBy }) => createdBy === 'schedule:a').length;

  it('fire each tick once between them, and go on when the one that fires is killed', async () => {
    const clock = createQuickClock(4);
    const n1 = replica('n1', { clock });
    const n2 = replica('n2', { clock });
    const n3 = replica('n3', { clock });
    for (const one of [n1, n2, n3]) one.follow(true);
    const { after } = await n3.schedules.put(wish('a', { timing: { every: '1s' }, missed: 'all' }), change());
    await expect.poll(() => ticksOf(n3.service), poll).toBeGreaterThanOrEqual(3);
    n1.kill();
    await expect.poll(() => ticksOf(n3.service), poll).toBeGreaterThanOrEqual(6);
    n2.kill();
    await expect.poll(() => ticksOf(n3.service), poll).toBeGreaterThanOrEqual(9);
    const { last, missedTicks } = (await n3.schedules.pause({ name: 'a' }, change())).after;
    const ticks = (Date.parse(last?.at ?? '') - Date.parse(after.createdAt)) / 1_000;
    expect([await ticksOf(n3.service), missedTicks]).toEqual([ticks, 0]);
  });

  it('bring ticks back that one with a clock a year ahead was done with', async () => {
    const ahead = replica('n1', { clock: { ...systemClock, now: () => Date.now() + 365 * 24 * HOUR } });
    const { after } = await ahead.schedules.put(wish('a', { timing: { every: '1s' } }), change());
    expect(Date.parse(after.createdAt)).toBeGreaterThan(Date.now() + HOUR);
    const right = replica('n2');
    right.follow(true);
    await expect.poll(async () => (await right.schedules.get('a', NEVER)).last, poll).not.toBeNull();
    const { last, createdAt } = await right.schedules.get('a', NEVER);
    expect(Date.parse(last?.at ?? '')).toBeLessThanOrEqual(Date.now());
    expect(Date.parse(createdAt)).toBeLessThanOrEqual(Date.now());
  });

  it('wait until it is certain what time it is', async () => {
    let settle = (): void => undefined;
    const settled = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const { schedules, follow } = replica('n1', { mayFire: () => settled });
    follow(true);
    const { after } = await schedules.put(wish('a', { timing: { every: '1s' } }), change());
    await expect.poll(() => Date.now() - Date.parse(after.createdAt), poll).toBeGreaterThan(2_000);
    expect((await schedules.get('a', NEVER)).last).toBeNull();
    settle();
    await expect.poll(async () => (await schedules.get('a', NEVER)).last, poll).not.toBeNull();
  });

  it('help out when the first does not, and hear of changes at once', async () => {
    const helper = replica('n2', { works: true, clock: createQuickClock(4) });
    helper.follow(false);
    await helper.schedules.put(wish('a', { timing: { every: '1s' } }), change());
    await expect.poll(() => ticksOf(helper.service), poll).toBeGreaterThanOrEqual(1);
    const { last } = await helper.schedules.get('a', NEVER);
    await expect.poll(async () => (await helper.service.show(last?.jobId ?? '', NEVER)).phase, poll).toBe('succeeded');
    await helper.schedules.remove({ name: 'a' }, change());
    const left = await ticksOf(helper.service);
    await helper.schedules.put(wish('b', { timing: { every: '1s' } }), change());
    await expect.poll(async () => (await helper.schedules.get('b', NEVER)).last, poll).not.toBeNull();
    expect(await ticksOf(helper.service)).toBe(left);
  });
});
