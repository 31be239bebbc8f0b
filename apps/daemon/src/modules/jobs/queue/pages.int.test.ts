import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema, type Job } from '@quorate/core/api/jobs';
import { pageOf } from '@quorate/core/jobs/job-id';
import type { JobPhase } from '@quorate/core/jobs/phase';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { formProblemOf } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { anyKind, type JobResult, type JobRun } from '../job-kind';
import { createLane } from '../store/lane';
import { sweepPages } from '../store/tend-store';
import { registerWorker, unregisterWorker } from '../store/worker-store';
import { OFFERS_MAX } from '../worker/offers';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 50_000, interval: 100 };
let server: TestEtcd;
let ends: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.57.12' });
});
afterAll(() => server?.stop());
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
  await server.clear();
});

type Handler = (n: number, run: JobRun) => Promise<JobResult> | JobResult;
type How = { readonly etcd?: EtcdClient; readonly concurrency?: number };

/** Without a handler it only takes jobs in. */
const start = (
  replica: string,
  handler: Handler | null,
  { etcd = server.client, concurrency = 100, ...how }: How = {},
) => {
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const warned: unknown[] = [];
  const kinds = [
    anyKind({ kind: 'test.run', schema: z.object({ n: z.number() }), run: ({ n }, run) => handler?.(n, run) ?? null }),
  ];
  const logger = { ...silentLogger, warn: (fields: unknown) => void warned.push(fields) };
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger, random: Math.random, signal: over.signal, ...how },
    { replica, concurrency, ttlSeconds: 10, kinds },
  );
  const working = handler === null ? Promise.resolve() : engine.work(openPass(stop.signal));
  ends.push(async () => {
    stop.abort();
    await working;
    over.abort();
  });
  const jobs = createJobsService({ etcd, clock: systemClock, engine, replica });
  const enqueue = async (count: number, part: (n: number) => object = () => ({})): Promise<string[]> => {
    const wishes = Array.from({ length: count }, (_, n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...part(n) }),
    );
    return (await jobs.enqueue(wishes, { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER })).map(
      ({ job }) => job.id,
    );
  };
  const all = async (phase: JobPhase, limit = 200, cursor?: string): Promise<Job[]> => {
    const page = await jobs.list({ phase, limit, ...(cursor === undefined ? {} : { cursor }) }, NEVER);
    return [...page.jobs, ...(page.nextCursor === null ? [] : await all(phase, limit, page.nextCursor))];
  };
  const countsAre = (counts: object) =>
    expect.poll(async () => (await jobs.queues(NEVER))[0]?.counts, poll).toMatchObject(counts);
  return { engine, jobs, enqueue, all, countsAre, warned };
};
const below = async (prefix: string) => (await server.client.range({ prefix })).kvs;
const idsOf = (jobs: readonly Job[]) => jobs.map(({ id }) => id);
const held: Handler = (_, { signal }) => untilAborted(signal).then(() => Promise.reject(signal.reason));

describe('jobs in pages', () => {
  it('take two keys for hundreds, and each is shown as if it had a record of its own', async () => {
    const idle = start('n1', null);
    const ids = await idle.enqueue(200);
    expect([(await below(keys.jobs.pages)).map(formProblemOf), (await below(keys.jobs.opens)).length]).toEqual([
      [null],
      1,
    ]);
    start('n2', (n) => ({ twice: 2 * n }));
    await idle.countsAre({ succeeded: 200, queued: 0, running: 0 });
    const history = [{ number: 1, replica: 'n2', outcome: 'succeeded' }];
    expect(await idle.jobs.show(ids[137] ?? '', NEVER)).toMatchObject({
      payload: { n: 137 },
      result: { twice: 274 },
      attempts: 1,
      history,
    });
    expect(await below(keys.jobs.overs('succeeded'))).toEqual([]);
    await expect(idle.jobs.show(`${pageOf(ids[0] ?? '')}zz`, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('of many callers wait for a transaction that is under way, but not for one that is lost', async () => {
    const found = new AbortController();
    const lost = { isNext: false, lane: '' };
    const txn: EtcdClient['txn'] = async (one, call) => {
      if (lost.isNext) Object.assign(lost, { isNext: false, lane: one.then[0]?.key });
      if (one.then[0]?.key === lost.lane) await untilAborted(found.signal);
      return server.client.txn(one, call);
    };
    const { enqueue } = start('n1', null, { etcd: { ...server.client, txn } });
    await enqueue(1);
    lost.isNext = true;
    const first = Promise.all([enqueue(1), enqueue(1)]);
    await expect.poll(() => lost.lane, { interval: 1 }).toContain('lanes');
    const later = (await Promise.all([enqueue(1), enqueue(1), enqueue(1)])).flat();
    expect([new Set(later.map(pageOf)).size, (await below(keys.jobs.pages)).length]).toEqual([1, 2]);
    found.abort();
    expect((await first).flat()).toHaveLength(2);
  });

  it('are listed in order among those that have left theirs: with a large or a deep result, or after a failure', async () => {
    const deep = JSON.parse(`${'['.repeat(62)}${']'.repeat(62)}`);
    const n1 = start(
      'n1',
      (n, { attempt }) =>
        n % 7 === 0 && attempt === 1 ? Promise.reject(new Error('once')) : n === 3 ? deep : 'x'.repeat(n * 30),
      {
        concurrency: 9,
      },
    );
    const ids = [
      ...(await n1.enqueue(50, () => ({ retry: { first: '10ms' } }))),
      ...(await n1.enqueue(1, () => ({ payload: { n: 1 } }))),
    ];
    await n1.countsAre({ succeeded: 51 });
    expect(idsOf(await n1.all('succeeded', 4))).toEqual(ids.toReversed());
  });

  it('begin by priority, then by age, also from more entries than are kept in memory', {
    timeout: 120_000,
  }, async () => {
    const idle = start('n1', null);
    const count = OFFERS_MAX + 300;
    // No two have the same time-out, so each is a page.
    await idle.enqueue(count, (n) => ({ timeout: `${100_000 + n}ms`, priority: n === count - 1 ? 0 : 5 }));
    const ran: number[] = [];
    start('n2', (n) => ran.push(n));
    await idle.countsAre({ succeeded: count });
    expect([new Set(ran).size, ran.length]).toEqual([count, count]);
    // Two claims are under way at once, and either may be answered first.
    expect(ran.filter((n, at) => Math.abs(((n + 1) % count) - at) > 500)).toEqual([]);
  });

  it('are cancelled and deleted side by side, and leave no payload behind', async () => {
    const { jobs, enqueue, countsAre } = start('n1', null);
    const ids = await enqueue(30, (n) => ({ payload: { n, word: `word-${n}.` } }));
    await Promise.all(ids.slice(0, 20).map((id) => jobs.cancel(id, NEVER)));
    start('n2', () => null);
    await countsAre({ cancelled: 20, succeeded: 10, queued: 0 });
    await Promise.all(ids.slice(1, -1).map((id) => jobs.remove(id, NEVER)));
    const stored = (await below(keys.jobs.root)).map(({ value }) => Buffer.from(value).toString()).join();
    expect(new Set(stored.match(/word-\d+/g))).toEqual(new Set(['word-0', 'word-29']));
    expect((await below(keys.jobs.pages)).map(formProblemOf)).toEqual([null]);
    await Promise.all([ids[0], ids[29]].map((id = '') => jobs.remove(id, NEVER)));
    await countsAre({ cancelled: 0, succeeded: 0 });
    expect([await below(keys.jobs.pages), await below(keys.jobs.endings)]).toEqual([[], []]);
  });

  it('of the largest size are taken in, fail and end, however many at once', async () => {
    const n1 = start('n1', (_, { attempt }) =>
      attempt === 1 ? Promise.reject(new Error('once')) : 'r'.repeat(60_000),
    );
    await n1.enqueue(12, (n) => ({ payload: { n, text: 'x'.repeat(240_000) }, retry: { first: '10ms' } }));
    await n1.countsAre({ succeeded: 12, running: 0 });
    expect(n1.warned).toEqual([]);
  });
});

describe('calls that fill a transaction each', () => {
  it('keep no end waiting, however they follow each other', async () => {
    const n1 = start('n1', () => Promise.reject(new Error('always')));
    let isOver = false;
    const stream = async (): Promise<void> => {
      while (!isOver) await n1.enqueue(54, () => ({ delay: '1h' }));
    };
    const streams = Array.from({ length: 4 }, stream);
    await n1.enqueue(1, () => ({ retry: { attempts: 1 } }));
    try {
      await n1.countsAre({ failed: 1 });
    } finally {
      isOver = true;
    }
    await Promise.all(streams);
  });

  it('are cut as an older version cuts them when they have an idempotency key, so that it can answer a repeat', async () => {
    const { jobs, countsAre } = start('n1', null);
    const wishes = Array.from({ length: 100 }, (_, n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, timeout: `${1 + n}s` }),
    );
    await jobs.enqueue(wishes, { by: 'ada', identity: 'ada', idempotencyKey: 'once', signal: NEVER });
    await countsAre({ queued: 100 });
    expect(await below(keys.jobs.once(''))).toHaveLength(1);
  });
});

describe('ends whose transaction was written without a word', () => {
  it('are known again, and their worker goes on with what else it runs', async () => {
    let isDeaf = false;
    const txn: EtcdClient['txn'] = async (...call) => {
      const result = await server.client.txn(...call);
      if (!isDeaf && call[0].then.some(({ key }) => key.startsWith(keys.jobs.endings))) {
        isDeaf = true;
        throw new Error('the answer was lost');
      }
      return result;
    };
    const last = new AbortController();
    const n1 = start('n1', (n) => (n === 0 ? null : untilAborted(last.signal).then(() => null)), {
      etcd: { ...server.client, txn },
    });
    await n1.enqueue(2);
    await n1.countsAre({ succeeded: 1, running: 1 });
    last.abort();
    await n1.countsAre({ succeeded: 2, running: 0 });
    expect([isDeaf, n1.warned, (await n1.all('succeeded')).map(({ attempts }) => attempts)]).toEqual([
      true,
      [],
      [1, 1],
    ]);
  });
});

describe('a damaged page', () => {
  it.each([
    ['a torn line', (text: string) => text.replace('{"n":1}', '{"n'), [1]],
    ['a line break less', (text: string) => text.replace('{"n":1}],\n', '{"n":1}],'), [1, 2]],
    ['a torn head', (text: string) => text.slice(9), [0, 1, 2, 3]],
    ['nothing left', () => null, [0, 1, 2, 3]],
  ])('costs its own jobs at most, and says which: %s', async (_title, damage, lost) => {
    const idle = start('n1', null);
    const ids = await idle.enqueue(4);
    const others = await idle.enqueue(3);
    const key = keys.jobs.page(pageOf(ids[0] ?? ''));
    const text = damage(Buffer.from((await server.client.get(key))?.value ?? []).toString());
    await server.client.txn({
      compares: [],
      then: [text === null ? { kind: 'delete', key } : { kind: 'put', key, value: Buffer.from(text) }],
    });
    if (text !== null) expect((await below(key)).map(formProblemOf)).toEqual([expect.stringContaining('corrupt')]);
    const n2 = start('n2', (n) => n);
    await idle.countsAre({ quarantined: lost.length, succeeded: 7 - lost.length, queued: 0, running: 0 });
    const aside = lost.map((slot) => ids[slot]);
    expect((await idle.all('quarantined')).map(({ id, error }) => [id, error?.code])).toEqual(
      aside.map((id) => [id, 'RECORD_UNREADABLE']),
    );
    expect(n2.warned).toEqual([{ pages: [pageOf(ids[0] ?? '')], jobs: aside }]);
    for (const { id, result } of await idle.all('succeeded'))
      expect(result).toBe(Math.max(ids.indexOf(id), others.indexOf(id)));
  });
});

describe('the sweep', () => {
  it('takes pages whose ends have gone, and none with a job that waits, runs or is shown, whatever the clock says', async () => {
    const n1 = start('n1', (n, run) => (n === 1 ? held(n, run) : null));
    const one = async (n: number, part: object = {}) =>
      pageOf((await n1.enqueue(1, () => ({ payload: { n }, ...part })))[0] ?? '');
    const expired = await one(0);
    const kept = [await one(0), await one(1), await one(2, { replica: 'away' })];
    await expect
      .poll(async () => [(await n1.all('succeeded')).length, (await n1.all('running')).length], poll)
      .toEqual([2, 1]);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: `${keys.jobs.ends(expired ?? '')}0` }] });
    const lane = createLane(server.client, 'sweeper');
    await sweepPages(
      server.client,
      { beforeMs: 2 * Date.now(), write: (write) => lane.write(write, { signal: NEVER, untilSure: false }) },
      NEVER,
    );
    expect((await below(keys.jobs.pages)).map(({ key }) => key)).toEqual(kept.map(keys.jobs.page));
  });
});

describe('jobs in the format of versions before 0.3.0', () => {
  /** While a worker of such a version is registered, the queue writes new jobs to `live/`. */
  const registerOldWorker = () => {
    const record = { v: 1, replica: 'n9', startedAtMs: 0 } as const;
    return registerWorker(server.client, { id: 'n9-old', ttlSeconds: 60, record }, NEVER);
  };

  it('are listed among jobs in pages, and run after the old worker has left', async () => {
    const worker = await registerOldWorker();
    const idle = start('n1', null);
    const older = await idle.enqueue(150, (n) => ({ priority: n === 149 ? 1 : 5 }));
    expect([(await below(keys.jobs.lives)).length, await below(keys.jobs.pages)]).toEqual([150, []]);
    await unregisterWorker(server.client, worker, NEVER);
    await expect.poll(idle.engine.home, poll).toBe('own');
    const newer = await idle.enqueue(20, (n) => ({ priority: n === 19 ? 0 : 5 }));
    expect(idsOf(await idle.all('queued', 60))).toEqual([
      newer[19],
      older[149],
      ...older.slice(0, -1),
      ...newer.slice(0, -1),
    ]);
    expect(await idle.jobs.cancel(older[0] ?? '', NEVER)).toMatchObject({ phase: 'cancelled' });
    const ran: string[] = [];
    for (const name of ['n2', 'n3']) start(name, (_, { id }) => ran.push(id), { concurrency: 10 });
    await idle.countsAre({ succeeded: 169, cancelled: 1, queued: 0, running: 0 });
    expect(ran.toSorted()).toEqual([...older.slice(1), ...newer].sort());
    expect([await below(keys.jobs.lives), await below(keys.jobs.claims)]).toEqual([[], []]);
  });

  it('a job for one replica begins although others claim between each look and claim of its worker', async () => {
    let seq = 0;
    const txn: EtcdClient['txn'] = async (...call) => {
      seq += 1;
      await server.client.txn({
        compares: [],
        then: [{ kind: 'put', key: keys.jobs.claim('n9-old', seq, true), value: Buffer.from('busy') }],
      });
      return server.client.txn(...call);
    };
    const worker = await registerOldWorker();
    const n1 = start('n1', () => null, { etcd: { ...server.client, txn } });
    await n1.enqueue(2, (n) => (n === 0 ? { priority: 0 } : { replica: 'n1' }));
    await expect.poll(async () => (await n1.all('succeeded')).map(({ replica }) => replica), poll).toEqual(['n1']);
    await unregisterWorker(server.client, worker, NEVER);
  });

  it('are written only while a worker of such a version is registered', async () => {
    const worker = await registerOldWorker();
    const { engine, enqueue } = start('n1', null);
    await enqueue(1);
    expect(await below(keys.jobs.pages)).toEqual([]);
    await unregisterWorker(server.client, worker, NEVER);
    await expect.poll(engine.home, poll).toBe('own');
  });
});
