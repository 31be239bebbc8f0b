// Tests the storage of jobs in pages, where one etcd value holds many jobs. Runs in-process job engines against a real
// etcd.

import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema, type Job } from '@quorate/core/api/jobs';
import { getPageName } from '@quorate/core/jobs/job-id';
import type { JobPhase } from '@quorate/core/jobs/phase';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { untilAborted } from '@quorate/kit/abort';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { validateRecord } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobResult, type JobRun } from '../job-kind';
import { OFFERS_MAX } from '../lifecycle/offers';
import { releaseDue } from '../store/maintenance-store';
import { createWriteChannel } from '../store/write-channel';
import { createJobsEngine } from './engine';
import { createJobsService } from './jobs-service';

const NEVER = new AbortController().signal;
setMaxListeners(0, NEVER);
const poll = { timeout: 50_000, interval: 100 };
let server: ServiceEtcd;
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.57.12' });
});
afterAll(() => server?.stop());
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

type Handler = (n: number, run: JobRun) => Promise<JobResult> | JobResult;
type ReplicaOptions = { readonly etcd?: EtcdClient; readonly concurrency?: number };

/** Starts a replica. Without a handler, the replica has no worker and only enqueues jobs. */
const start = (
  replica: string,
  handler: Handler | null,
  { etcd = server.client, concurrency = 100, ...options }: ReplicaOptions = {},
) => {
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const warnings: unknown[] = [];
  const kinds = [
    defineJobKind({
      kind: 'test.run',
      schema: z.object({ n: z.number() }),
      run: ({ n }, run) => handler?.(n, run) ?? null,
    }),
  ];
  const logger = { ...silentLogger, warn: (fields: unknown) => void warnings.push(fields) };
  const engine = createJobsEngine(
    { etcd, clock: systemClock, logger, random: Math.random, signal: shutdown.signal, ...options },
    { replica, concurrency, ttlSeconds: 10, kinds },
  );
  const working = handler === null ? Promise.resolve() : engine.work(createTestPass(stop.signal));
  cleanups.push(async () => {
    stop.abort();
    await working;
    shutdown.abort();
  });
  const jobs = createJobsService({ etcd, clock: systemClock, engine, replica });
  const enqueue = async (count: number, overrides: (n: number) => object = () => ({})): Promise<string[]> => {
    const requests = Array.from({ length: count }, (_, n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, ...overrides(n) }),
    );
    return (await jobs.enqueue(requests, { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER })).map(
      ({ job }) => job.id,
    );
  };
  const listAll = async (phase: JobPhase, limit = 200, cursor?: string): Promise<Job[]> => {
    const page = await jobs.list({ phase, limit, ...(cursor === undefined ? {} : { cursor }) }, NEVER);
    return [...page.jobs, ...(page.nextCursor === null ? [] : await listAll(phase, limit, page.nextCursor))];
  };
  const expectCounts = (counts: object) =>
    expect.poll(async () => (await jobs.queues(NEVER))[0]?.counts, poll).toMatchObject(counts);
  return { engine, jobs, enqueue, listAll, expectCounts, warnings };
};
const readPrefix = async (prefix: string) => (await server.client.range({ prefix })).kvs;
const toIds = (jobs: readonly Job[]) => jobs.map(({ id }) => id);
const blockUntilAborted: Handler = (_, { signal }) => untilAborted(signal).then(() => Promise.reject(signal.reason));

describe('jobs in pages', () => {
  it('use two keys for hundreds of jobs, and can each be read individually', async () => {
    const idle = start('n1', null);
    const ids = await idle.enqueue(200);
    expect([
      (await readPrefix(keys.jobs.pages)).map(validateRecord),
      (await readPrefix(keys.jobs.openPrefix)).length,
    ]).toEqual([[null], 1]);
    start('n2', (n) => ({ twice: 2 * n }));
    await idle.expectCounts({ succeeded: 200, queued: 0, running: 0 });
    const history = [{ number: 1, replica: 'n2', outcome: 'succeeded' }];
    expect(await idle.jobs.show(ids[137] ?? '', NEVER)).toMatchObject({
      payload: { n: 137 },
      result: { twice: 274 },
      attempts: 1,
      history,
    });
    expect(await readPrefix(keys.jobs.finishedPrefix('succeeded'))).toEqual([]);
    await expect(idle.jobs.show(`${getPageName(ids[0] ?? '')}zz`, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('from concurrent callers are batched behind an in-flight transaction, but do not wait for a stalled one', async () => {
    const resume = new AbortController();
    const lost = { isNext: false, channel: '' };
    const txn: EtcdClient['txn'] = async (one, call) => {
      if (lost.isNext) Object.assign(lost, { isNext: false, channel: one.then[0]?.key });
      if (one.then[0]?.key === lost.channel) await untilAborted(resume.signal);
      return server.client.txn(one, call);
    };
    const { enqueue } = start('n1', null, { etcd: { ...server.client, txn } });
    await enqueue(1);
    lost.isNext = true;
    const first = Promise.all([enqueue(1), enqueue(1)]);
    await expect.poll(() => lost.channel, { interval: 1 }).toContain('lanes');
    const later = (await Promise.all([enqueue(1), enqueue(1), enqueue(1)])).flat();
    expect([new Set(later.map(getPageName)).size, (await readPrefix(keys.jobs.pages)).length]).toEqual([1, 2]);
    resume.abort();
    expect((await first).flat()).toHaveLength(2);
  });

  it('are listed in order with jobs that left their page because of a large result, a deep result or a failure', async () => {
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
    await n1.expectCounts({ succeeded: 51 });
    expect(toIds(await n1.listAll('succeeded', 4))).toEqual(ids.toReversed());
  });

  it('start by priority and then by age, even with more entries than the cache holds', {
    tags: ['extended'],
    timeout: 120_000,
  }, async () => {
    const idle = start('n1', null);
    const count = OFFERS_MAX + 300;
    // Each job has a different timeout, so each job gets its own page.
    await idle.enqueue(count, (n) => ({ timeout: `${100_000 + n}ms`, priority: n === count - 1 ? 0 : 5 }));
    const ran: number[] = [];
    start('n2', (n) => ran.push(n));
    await idle.expectCounts({ succeeded: count });
    expect([new Set(ran).size, ran.length]).toEqual([count, count]);
    // Two claims are in flight at once, and either can return first.
    expect(ran.filter((n, at) => Math.abs(((n + 1) % count) - at) > 500)).toEqual([]);
  });

  it('can be canceled and deleted concurrently, and leave no payload behind', async () => {
    const { jobs, enqueue, expectCounts } = start('n1', null);
    const ids = await enqueue(30, (n) => ({ payload: { n, word: `word-${n}.` } }));
    await Promise.all(ids.slice(0, 20).map((id) => jobs.cancel(id, NEVER)));
    start('n2', () => null);
    await expectCounts({ cancelled: 20, succeeded: 10, queued: 0 });
    await Promise.all(ids.slice(1, -1).map((id) => jobs.remove(id, NEVER)));
    const stored = (await readPrefix(keys.jobs.root)).map(({ value }) => Buffer.from(value).toString()).join();
    expect(new Set(stored.match(/word-\d+/g))).toEqual(new Set(['word-0', 'word-29']));
    expect((await readPrefix(keys.jobs.pages)).map(validateRecord)).toEqual([null]);
    await Promise.all([ids[0], ids[29]].map((id = '') => jobs.remove(id, NEVER)));
    await expectCounts({ cancelled: 0, succeeded: 0 });
    expect([await readPrefix(keys.jobs.pages), await readPrefix(keys.jobs.completionsPrefix)]).toEqual([[], []]);
  });

  it('with maximum-size payloads can be enqueued, retried and completed concurrently', async () => {
    const n1 = start('n1', (_, { attempt }) =>
      attempt === 1 ? Promise.reject(new Error('once')) : 'r'.repeat(60_000),
    );
    await n1.enqueue(12, (n) => ({ payload: { n, text: 'x'.repeat(240_000) }, retry: { first: '10ms' } }));
    await n1.expectCounts({ succeeded: 12, running: 0 });
    expect(n1.warnings).toEqual([]);
  });
});

describe('jobs with a unique key', () => {
  it('share a page, and release their keys when they succeed in it', async () => {
    const idle = start('n1', null);
    const enqueue = () => idle.enqueue(20, (n) => ({ uniqueKey: `key-${n % 10}` }));
    const ids = await enqueue();
    expect([ids.slice(10), await enqueue()]).toEqual([ids.slice(0, 10), ids]);
    expect((await readPrefix(keys.jobs.pages)).map(validateRecord)).toEqual([null]);
    start('n2', () => null);
    await idle.expectCounts({ succeeded: 10, queued: 0, running: 0 });
    expect(await idle.jobs.show(ids[3] ?? '', NEVER)).toMatchObject({ uniqueKey: 'key-3', payload: { n: 3 } });
    expect(await readPrefix(keys.jobs.finishedPrefix('succeeded'))).toEqual([]);
    expect(await readPrefix(keys.jobs.unique(''))).toEqual([]);
  });
});

describe('delayed jobs', () => {
  it('share a page only with jobs that are due at about the same time', async () => {
    const { enqueue, listAll } = start('n1', null);
    const delays = ['1h', '3601s', '30d', undefined];
    const ids = await enqueue(12, (n) => ({ delay: delays[n % 4] }));
    const pages = ids.slice(0, 4).map(getPageName);
    expect([pages[0] === pages[1], new Set(pages).size]).toEqual([true, 3]);
    expect((await readPrefix(keys.jobs.waitingPrefix)).map(validateRecord)).toEqual([null, null]);
    expect(await readPrefix(keys.jobs.duePrefix)).toHaveLength(2);
    expect(toIds(await listAll('scheduled', 2)).toSorted()).toEqual(ids.filter((_, n) => n % 4 !== 3).toSorted());
  });

  it('are released one by one and never early, except for those that were canceled', async () => {
    const { jobs, enqueue, listAll, expectCounts } = start('n1', null);
    const firstAtMs = Date.now() + 3_600_000;
    const ids = await enqueue(4, (n) => ({ runAt: new Date(firstAtMs + 1_000 * (3 - n)).toISOString() }));
    const deps = { etcd: server.client, channel: createWriteChannel(server.client, 'releaser') };
    const releaseAt = async (nowMs: number) => {
      await releaseDue(deps, { nowMs, signal: NEVER });
      return toIds(await listAll('queued'));
    };
    expect(await releaseAt(firstAtMs - 1)).toEqual([]);
    expect(await releaseAt(firstAtMs)).toEqual([ids[3]]);
    await jobs.cancel(ids[2] ?? '', NEVER);
    expect(await releaseAt(firstAtMs + 1_999)).toEqual([ids[3]]);
    expect(await releaseAt(firstAtMs + 2_999)).toEqual([ids[1], ids[3]]);
    expect(await jobs.show(ids[0] ?? '', NEVER)).toMatchObject({
      phase: 'scheduled',
      runAt: new Date(firstAtMs + 3_000).toISOString(),
    });
    expect(await releaseAt(firstAtMs + 4_000)).toEqual([ids[0], ids[1], ids[3]]);
    expect([await readPrefix(keys.jobs.waitingPrefix), await readPrefix(keys.jobs.duePrefix)]).toEqual([[], []]);
    await expectCounts({ scheduled: 0, queued: 3, cancelled: 1 });
  });

  it('can be canceled although the entry of their page keeps changing', async () => {
    const txn: EtcdClient['txn'] = async (one, call) => {
      if (one.compares.some((compare) => 'key' in compare && compare.key.startsWith(keys.jobs.waitingPrefix)))
        for (const { key, value } of await readPrefix(keys.jobs.waitingPrefix))
          await server.client.txn({ compares: [], then: [{ kind: 'put', key, value }] });
      return server.client.txn(one, call);
    };
    const { jobs, enqueue, expectCounts } = start('n1', null, { etcd: { ...server.client, txn } });
    start('n2', () => null);
    const [id = ''] = await enqueue(2, () => ({ delay: '1h' }));
    await jobs.cancel(id, NEVER);
    await expectCounts({ scheduled: 1, cancelled: 1 });
  });
});

describe('enqueue calls that each fill a transaction', () => {
  it('do not starve the outcomes of finished jobs', async () => {
    const n1 = start('n1', () => Promise.reject(new Error('always')));
    let isStopped = false;
    const stream = async (): Promise<void> => {
      while (!isStopped) await n1.enqueue(330, () => ({ delay: '1h' }));
    };
    const streams = Array.from({ length: 4 }, stream);
    await n1.enqueue(1, () => ({ retry: { attempts: 1 } }));
    try {
      await n1.expectCounts({ failed: 1 });
    } finally {
      isStopped = true;
    }
    await Promise.all(streams);
  });

  it('stay within the size limit although every job has its own page with long names', async () => {
    const { enqueue } = start('n1', null);
    const name = '名'.repeat(128);
    const payload = { text: 'x'.repeat(1_850) };
    const ids = await enqueue(500, (n) => ({ kind: name, queue: name, payload, timeout: `${100_000 + n}ms` }));
    expect(new Set(ids.map(getPageName)).size).toBe(500);
  });

  it('are split in the same way when a request with an idempotency key is resent', async () => {
    const { jobs, expectCounts } = start('n1', null);
    const requests = Array.from({ length: 340 }, (_, n) =>
      EnqueueJobSchema.parse({ kind: 'test.run', payload: { n }, delay: '1h' }),
    );
    const send = () => jobs.enqueue(requests, { by: 'ada', identity: 'ada', idempotencyKey: 'once', signal: NEVER });
    const first = await send();
    expect((await readPrefix(keys.jobs.idempotencyKey(''))).length).toBeGreaterThan(1);
    expect(await send()).toMatchObject(first.map(({ job: { id } }) => ({ job: { id }, isNew: false })));
    await expectCounts({ scheduled: 340 });
  });
});

describe('outcomes whose transaction was committed but whose response was lost', () => {
  it('are recognized as written, and the worker keeps running its other jobs', async () => {
    let hasDroppedResponse = false;
    const txn: EtcdClient['txn'] = async (...call) => {
      const result = await server.client.txn(...call);
      if (!hasDroppedResponse && call[0].then.some(({ key }) => key.startsWith(keys.jobs.completionsPrefix))) {
        hasDroppedResponse = true;
        throw new Error('the answer was lost');
      }
      return result;
    };
    const last = new AbortController();
    const n1 = start('n1', (n) => (n === 0 ? null : untilAborted(last.signal).then(() => null)), {
      etcd: { ...server.client, txn },
    });
    await n1.enqueue(2);
    await n1.expectCounts({ succeeded: 1, running: 1 });
    last.abort();
    await n1.expectCounts({ succeeded: 2, running: 0 });
    expect([hasDroppedResponse, n1.warnings, (await n1.listAll('succeeded')).map(({ attempts }) => attempts)]).toEqual([
      true,
      [],
      [1, 1],
    ]);
  });
});

describe('a corrupt page', () => {
  it.each([
    ['a truncated line', (text: string) => text.replace('{"n":1}', '{"n'), [1]],
    ['a missing line break', (text: string) => text.replace('{"n":1}],\n', '{"n":1}],'), [1, 2]],
    ['a truncated header', (text: string) => text.slice(9), [0, 1, 2, 3]],
    ['a deleted page', () => null, [0, 1, 2, 3]],
  ])('affects only its own jobs and logs their IDs: %s', async (_title, corrupt, lost) => {
    const idle = start('n1', null);
    const ids = await idle.enqueue(4);
    const others = await idle.enqueue(3);
    const key = keys.jobs.page(getPageName(ids[0] ?? ''));
    const text = corrupt(Buffer.from((await server.client.get(key))?.value ?? []).toString());
    await server.client.txn({
      compares: [],
      then: [text === null ? { kind: 'delete', key } : { kind: 'put', key, value: Buffer.from(text) }],
    });
    if (text !== null)
      expect((await readPrefix(key)).map(validateRecord)).toEqual([expect.stringContaining('corrupt')]);
    const n2 = start('n2', (n) => n);
    await idle.expectCounts({ quarantined: lost.length, succeeded: 7 - lost.length, queued: 0, running: 0 });
    const quarantinedIds = lost.map((slot) => ids[slot]);
    expect((await idle.listAll('quarantined')).map(({ id, error }) => [id, error?.code])).toEqual(
      quarantinedIds.map((id) => [id, 'RECORD_UNREADABLE']),
    );
    expect(n2.warnings).toEqual([{ pages: [getPageName(ids[0] ?? '')], jobs: quarantinedIds }]);
    for (const { id, result } of await idle.listAll('succeeded'))
      expect(result).toBe(Math.max(ids.indexOf(id), others.indexOf(id)));
  });
});

describe('a page', () => {
  it('is deleted when its last job has left, and kept while a job in it is queued, delayed, running or successful', async () => {
    const n1 = start('n1', (n, run) => (n === 1 ? blockUntilAborted(n, run) : null));
    /** Enqueues two jobs in one page, and cancels the second unless it has already succeeded. */
    const two = async (n: number, overrides: object = {}) => {
      const ids = await n1.enqueue(2, () => ({ payload: { n }, ...overrides }));
      await (n === 0 ? n1.expectCounts({ succeeded: 2 }) : n1.jobs.cancel(ids[1] ?? '', NEVER));
      return ids[0] ?? '';
    };
    const kept = [await two(0), await two(1), await two(2, { replica: 'away' }), await two(2, { delay: '1h' })];
    await n1.jobs.cancel(await two(2, { replica: 'away' }), NEVER);
    await n1.expectCounts({ cancelled: 5 });
    await expect.poll(() => readPrefix(keys.jobs.tombstonesPrefix), poll).toEqual([]);
    const pages = await readPrefix(keys.jobs.pages);
    expect(pages.map(({ key }) => key)).toEqual(kept.map((id) => keys.jobs.page(getPageName(id))));
    expect(pages.map(({ value }) => Buffer.from(value).toString().includes('\n[1]\n'))).toEqual([
      false,
      true,
      true,
      true,
    ]);
  });
});
