/** Tests `POST /v1/jobs/batch` against a real etcd. No worker runs, so jobs stay queued. */
import { type EnqueueBatchOutput, JOB_PAYLOAD_MAX_BYTES } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { getPageName } from '@quorate/core/jobs/job-id';
import type { Json } from '@quorate/core/text/json-value';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fromTrpcError } from '../../../platform/rpc/trpc-error';
import { keys } from '../../../platform/store/keys';
import { readQueues } from '../store/read-store';
import { type ApiReplica, countCommits, startApiReplica } from '../testing/api-replica';

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.46.13' });
});
beforeEach(() => server.clear());
afterAll(() => server?.stop());

type Results = EnqueueBatchOutput['results'];
type Fields = Record<string, Json>;

const start = (name = 'n1', clock = systemClock) => startApiReplica(server, { name, hasWorker: false, clock });
const job = (n: number, fields: Fields = {}): Fields => ({ kind: 'mail.send', payload: { n }, ...fields });
const manyJobs = (length: number, fields: (n: number) => Fields = () => ({})) =>
  Array.from({ length }, (_, n) => job(n, fields(n)));
const send = async ({ apiWith }: ApiReplica, jobs: Json[], idempotencyKey: string | null = null): Promise<Results> =>
  (await apiWith({ idempotencyKey }).jobs.enqueueBatch({ jobs })).results;
const toStates = (results: Results) =>
  results.map((result) => ('error' in result ? result.error.code : result.isNew ? 'new' : 'existing'));
const toIds = (results: Results) => results.map((result) => ('error' in result ? result.error.code : result.id));
const countJobs = async (): Promise<number> =>
  (await readQueues(server.client, new AbortController().signal))
    .flatMap(({ counts }) => Object.values(counts))
    .reduce((sum, count) => sum + count, 0);

describe('a batch with rejected jobs', () => {
  it('enqueues the other jobs, and returns the results in order', async () => {
    const replica = await start();
    const results = await send(replica, [
      job(0),
      job(1, { priority: 99 }),
      'not a job',
      { kind: 'vm.backup' },
      job(4, { payload: { text: 'x'.repeat(JOB_PAYLOAD_MAX_BYTES) } }),
      job(5, { delay: '1h', runAt: '2100-01-01T00:00:00Z' }),
      job(6, { idempotencyKey: 'six' }),
      job(7, { uniqueKey: 'seven' }),
    ]);
    expect(toStates(results)).toEqual([
      ...['new', 'INVALID_INPUT', 'INVALID_INPUT', 'FORBIDDEN'],
      ...['PAYLOAD_TOO_LARGE', 'INVALID_INPUT', 'new', 'new'],
    ]);
    for (const n of [0, 6, 7])
      expect(await replica.api.jobs.show({ id: toIds(results)[n] ?? '' })).toMatchObject({ payload: { n } });
    expect([await countJobs(), replica.state.metrics]).toEqual([3, { enqueued: 3 }]);
  });

  it('writes one audit entry for all denied jobs, and none for accepted jobs', async () => {
    const replica = await start();
    await send(replica, manyJobs(2));
    expect(replica.state.auditedRejections).toEqual([]);
    await send(replica, [{ kind: 'vm.backup' }, job(0), { kind: 'backup.snapshot' }]);
    expect(replica.state.auditedRejections).toEqual(['jobs.enqueueBatch']);
  });
});

describe('the idempotency key of a job', () => {
  it('returns the same job when it is repeated, and rejects a different job', async () => {
    const replica = await start();
    const first = await send(replica, [job(0, { idempotencyKey: 'a' }), job(1, { idempotencyKey: 'b' })]);
    const second = await send(replica, [
      job(2, { idempotencyKey: 'c' }),
      job(9, { idempotencyKey: 'b' }),
      job(0, { idempotencyKey: 'a' }),
    ]);
    expect(toStates(second)).toEqual(['new', 'IDEMPOTENCY_MISMATCH', 'existing']);
    expect(toIds(second)[2]).toBe(toIds(first)[0]);
    expect([await countJobs(), replica.state.metrics]).toEqual([3, { enqueued: 3 }]);
  });

  it('creates one job if it occurs several times in a batch', async () => {
    const jobs = [0, 0, 1].map((n) => job(n, { idempotencyKey: 'a' }));
    const results = await send(await start(), jobs);
    expect(toStates(results)).toEqual(['new', 'existing', 'IDEMPOTENCY_MISMATCH']);
    expect([toIds(results)[1], await countJobs()]).toEqual([toIds(results)[0], 1]);
  });

  it('is interchangeable with the Idempotency-Key header of POST /v1/jobs', async () => {
    const replica = await start();
    const sendAlone = (idempotencyKey: string, n: number) =>
      replica.apiWith({ idempotencyKey }).jobs.enqueue({ kind: 'mail.send', payload: { n } });
    const alone = await sendAlone('a', 0);
    const results = await send(replica, [job(0, { idempotencyKey: 'a' }), job(1, { idempotencyKey: 'b' })]);
    expect(results[0]).toEqual({ id: alone.job.id, isNew: false });
    expect(await sendAlone('b', 1)).toMatchObject({ job: { id: toIds(results)[1] }, isNew: false });
  });

  it('creates each job once when two replicas receive overlapping batches', async () => {
    const [n1, n2] = await Promise.all([start('n1'), start('n2')]);
    const jobs = manyJobs(90, (n) => ({ idempotencyKey: `key-${n}` }));
    const [first, second] = await Promise.all([send(n1, jobs.slice(0, 60)), send(n2, jobs.slice(30))]);
    expect(toIds(second).slice(0, 30)).toEqual(toIds(first).slice(30));
    expect(await countJobs()).toBe(90);
  });
});

describe('a resent batch', () => {
  it('creates no duplicates of plain, delayed, unique and dependent jobs', async () => {
    const [n1, n2] = await Promise.all([start('n1'), start('n2')]);
    const after = toIds(await send(n1, [job(-1)]));
    const variants: Fields[] = [{}, { delay: '1h' }, { priority: 99 }, { after }, {}, { delay: '1h' }];
    const jobs = [...manyJobs(60, (n) => variants[n % variants.length] ?? {}), job(60, { uniqueKey: 'u' })];
    const first = await send(n1, jobs, 'request');
    // The unique key no longer deduplicates the job after the job has finished.
    await n1.api.jobs.cancel({ id: toIds(first)[60] ?? '' });
    const second = await send(n2, jobs, 'request');
    expect(toIds(second)).toEqual(toIds(first));
    expect(new Set(toStates(second))).toEqual(new Set(['existing', 'INVALID_INPUT']));
    expect(await countJobs()).toBe(52);
  });

  it('writes only the missing jobs after a partial failure, even if their run time has passed', async () => {
    const runAtMs = Date.now() + 3_600_000;
    const n1 = await start('n1');
    const n2 = await start('n2', { ...systemClock, now: () => runAtMs + 1 });
    const jobs = manyJobs(400, () => ({ runAt: new Date(runAtMs).toISOString() }));
    n1.state.beforeTxn = ({ then }) => {
      const count = then.filter((op) => op.kind === 'put' && op.key.includes('/due/')).length;
      // The first transaction has two pages, and the second has one.
      return count > 1 ? Promise.reject(new AppError('INTERNAL', { message: 'injected failure' })) : undefined;
    };
    expect(await send(n1, jobs, 'request').catch(fromTrpcError)).toMatchObject({ data: { outcome: 'unknown' } });
    await expect.poll(countJobs).toBeGreaterThan(0);
    const results = await send(n2, jobs, 'request');
    expect(new Set(toStates(results))).toEqual(new Set(['new', 'existing']));
    expect([new Set(toIds(results)).size, await countJobs()]).toEqual([400, 400]);
  });

  it('returns the ID of a deleted job, and does not create the job again', async () => {
    const replica = await start();
    const ids = toIds(await send(replica, manyJobs(2), 'request'));
    const [id = ''] = ids;
    await replica.api.jobs.cancel({ id });
    await replica.api.jobs.remove({ id });
    expect(await send(replica, manyJobs(2), 'request')).toEqual(ids.map((jobId) => ({ id: jobId, isNew: false })));
    expect(await countJobs()).toBe(1);
  });

  it('returns the same duplicates, even if they have been deleted', async () => {
    const replica = await start();
    const [id = ''] = toIds(await send(replica, [job(0, { uniqueKey: 'a' })]));
    const jobs = ['a', 'b', 'b'].map((uniqueKey, n) => job(n, { uniqueKey }));
    const first = await send(replica, jobs, 'request');
    expect(toStates(first)).toEqual(['existing', 'new', 'existing']);
    expect(toIds(first)).toEqual([id, toIds(first)[1], toIds(first)[1]]);
    await replica.api.jobs.cancel({ id });
    await replica.api.jobs.remove({ id });
    expect([toIds(await send(replica, jobs, 'request')), await countJobs()]).toEqual([toIds(first), 1]);
  });

  it('is rejected if its jobs have changed', async () => {
    const replica = await start();
    await send(replica, manyJobs(2), 'request');
    const error = await send(replica, manyJobs(3), 'request').catch(fromTrpcError);
    expect([error, await countJobs()]).toMatchObject([{ code: 'IDEMPOTENCY_MISMATCH' }, 2]);
  });
});

describe('concurrent requests with idempotency keys', () => {
  it('create their jobs once, although some of them repeat a key', async () => {
    const replica = await start();
    const sendWithKey = (key: string) => send(replica, [job(0, { uniqueKey: key })], key);
    const known = await sendWithKey('known');
    const results = await Promise.all(['a', 'known', 'b', 'a', 'c'].map(sendWithKey));
    const ids = results.flatMap(toIds);
    expect(results.flatMap(toStates).toSorted()).toEqual(['existing', 'existing', 'new', 'new', 'new']);
    expect([ids[1], ids[3]]).toEqual([toIds(known)[0], ids[0]]);
    expect([await countJobs(), replica.state.metrics]).toEqual([4, { enqueued: 4 }]);
  });

  it('share commits', async () => {
    const replica = await start();
    await send(replica, [job(0)], 'first');
    const sendAll = () => Promise.all(manyJobs(20).map((one, n) => send(replica, [one], `request-${n}`)));
    expect(await countCommits(server, sendAll)).toBeLessThan(10);
    expect(await countJobs()).toBe(21);
  });
});

describe('a unique key whose job no longer exists', () => {
  it('does not suppress a new job', async () => {
    const n1 = await start('n1');
    const n2 = await start('n2', { ...systemClock, now: () => Date.now() + 3_600_000 });
    const jobs = [job(0, { uniqueKey: 'a' })];
    const [id = ''] = toIds(await send(n1, jobs));
    expect(toIds(await send(n2, jobs))).toEqual([id]);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.jobs.open(getPageName(id)) }] });
    expect(toStates(await send(n2, jobs))).toEqual(['new']);
  });
});

describe('a large batch', () => {
  it('needs one commit for 300 delayed jobs and 90 unique keys', async () => {
    const replica = await start();
    await send(replica, [job(0)], 'first');
    const jobs = manyJobs(390, (n): Fields => (n < 300 ? { delay: '1h' } : { uniqueKey: `key-${n}` }));
    expect(await countCommits(server, () => send(replica, jobs, 'request'))).toBe(1);
    expect(await countJobs()).toBe(391);
  });

  it.each([null, 'request'])('needs one commit for 1,000 jobs (idempotency key: %s)', async (key) => {
    const replica = await start();
    // The first request also creates the queue and the retention lease.
    await send(replica, [job(0)], 'first');
    expect(await countCommits(server, () => send(replica, manyJobs(1_000), key))).toBe(1);
    expect([await countJobs(), replica.state.metrics]).toEqual([1_001, { enqueued: 1_001 }]);
  });

  it('needs at most one commit per 50 jobs that have their own idempotency keys', async () => {
    const replica = await start();
    await send(replica, [job(0)], 'first');
    const jobs = manyJobs(1_000, (n) => ({ idempotencyKey: `key-${n}` }));
    expect(await countCommits(server, () => send(replica, jobs, 'request'))).toBeLessThanOrEqual(20);
    expect(await countJobs()).toBe(1_001);
  });

  const shapes: [name: string, count: number, fields: (n: number) => Fields][] = [
    ['multi-byte payloads', 1_000, () => ({ payload: { text: '語'.repeat(620) } })],
    ['large secrets', 8, () => ({ payload: { pin: 'x'.repeat(250_000) }, secrets: ['pin'] })],
    ['many queues and priorities', 200, (n) => ({ queue: `q${n % 45}`, priority: n % 10 })],
    ['distant run times', 1_000, (n): Fields => (n % 4 === 0 ? {} : { delay: `${n}h` })],
    ['unique keys', 1_000, (n) => ({ uniqueKey: `${n}`.padStart(128, '語') })],
  ];
  describe.each(['the request', 'each job'])('with an idempotency key for %s', { tags: ['extended'] }, (scope) => {
    it.each(shapes)("stays within etcd's limits with %s", async (_name, count, fields) => {
      const jobs = manyJobs(count, (n) =>
        scope === 'each job' ? { ...fields(n), idempotencyKey: `${n}` } : fields(n),
      );
      expect(new Set(toStates(await send(await start(), jobs, 'request')))).toEqual(new Set(['new']));
      expect(await countJobs()).toBe(count);
    });
  });
});
