/** Tests `POST /v1/workers/{id}/sync` and immediate claims for external workers against a real etcd. */
import { JOB_RESULT_MAX_BYTES } from '@quorate/core/api/jobs';
import type { AssignedJob, SyncWorkerInputSchema } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import { getPageName } from '@quorate/core/jobs/job-id';
import type { Json } from '@quorate/core/text/json-value';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type * as z from 'zod';
import { fromTrpcError } from '../../../platform/rpc/trpc-error';
import { keys } from '../../../platform/store/keys';
import { type ApiReplica, countCommits, startApiReplica } from '../testing/api-replica';

const KIND = 'mail.send';
const ERROR = { code: 'BROKEN', message: 'the handler failed' };
const OFTEN = { interval: 5 };

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.46.14' });
});
beforeEach(() => server.clear());
afterAll(() => server?.stop());

type SyncInput = z.input<typeof SyncWorkerInputSchema>;
type Report = NonNullable<SyncInput['reports']>[number];
type Claim = Partial<NonNullable<SyncInput['claim']>>;

/** Starts a replica and registers an external worker. */
const start = async (options: Parameters<typeof startApiReplica>[1] = {}) => {
  const replica = await startApiReplica(server, options);
  const { api } = replica;
  const { id } = await api.workers.register({ name: 'mailer', lease: 300 });
  /** Sends a claim request. It waits longer than the test timeout, unless `wait` is given. */
  const claim = (fields: Claim = {}, via = api) =>
    via.workers.sync({ id, claim: { kinds: [KIND], max: 500, wait: 60, holding: [], ...fields } });
  const enqueue = async (length: number, fields: Record<string, Json> = {}): Promise<string[]> => {
    const jobs = Array.from({ length }, (_, n) => ({ kind: KIND, payload: { n }, ...fields }));
    return (await api.jobs.enqueueBatch({ jobs })).results.flatMap((result) => ('id' in result ? [result.id] : []));
  };
  /** Enqueues jobs and claims all of them. */
  const hold = async (count: number, fields: Record<string, Json> = {}): Promise<AssignedJob[]> => {
    await enqueue(count, fields);
    const held: AssignedJob[] = [];
    while (held.length < count) held.push(...(await claim({ holding: toIds(held) })).jobs);
    return held;
  };
  return {
    ...replica,
    id,
    claim,
    enqueue,
    hold,
    report: (reports: Report[], via = api) => via.workers.sync({ id, reports }),
    show: (job: { id: string } | undefined) => api.jobs.show({ id: job?.id ?? '' }),
    readCounts: async () => (await api.jobs.queues()).queues[0]?.counts,
  };
};

const toIds = (jobs: readonly { id: string }[]): string[] => jobs.map(({ id }) => id);
const toReport = (job: AssignedJob | undefined, fields: Partial<Report>): Report => ({
  jobId: job?.id ?? '',
  fence: job?.fence ?? '',
  ...fields,
});
const readKeys = async (prefix: string) => (await server.client.range({ prefix })).kvs;
const waitForRequest = ({ state }: ApiReplica) => expect.poll(() => state.waitingRequests, OFTEN).toBe(1);

describe('a job for an external worker', () => {
  it('has a timeout unless its caller chooses none', async () => {
    const n1 = await start();
    const ids = [...(await n1.enqueue(1)), ...(await n1.enqueue(1, { timeout: '0s' }))];
    const held: AssignedJob[] = [];
    while (held.length < 2) held.push(...(await n1.claim({ holding: toIds(held) })).jobs);
    expect(ids.map((id) => held.find((job) => job.id === id)?.timeoutMs)).toEqual([900_000, null]);
  });
});

describe('the reports of a sync request', () => {
  it('store 500 mixed outcomes once, even if the request is resent to another replica', async () => {
    const n1 = await start();
    const n2 = await startApiReplica(server, { name: 'n2', hasWorker: false });
    const held = await n1.hold(500, { retry: { attempts: 2, first: '1h', cap: '1h' } });
    const outcomes: Partial<Report>[] = [
      { outcome: 'failed', error: ERROR },
      { outcome: 'failed', error: ERROR, isFinal: true },
      { outcome: 'released' },
      { outcome: 'succeeded', result: 'x'.repeat(2_000) },
    ];
    const reports = held.map((job, n) => toReport(job, outcomes[n % 10] ?? { outcome: 'succeeded', result: n }));
    for (const via of [n1.api, n2.api]) {
      expect((await n1.report(reports, via)).rejected).toEqual([]);
      expect(await n1.readCounts()).toMatchObject({ retrying: 50, failed: 50, queued: 50, succeeded: 350, running: 0 });
    }
    expect(await n1.show(held[499])).toMatchObject({ result: 499, history: [{ outcome: 'succeeded' }] });
    expect(n1.state.metrics).toEqual({ enqueued: 500, started: 500, succeeded: 350, failed: 50 });
    expect(n2.state.metrics).toEqual({});
  });

  it('need one commit for 500 successful jobs', async () => {
    const n1 = await start();
    const reports = (await n1.hold(501)).map((job) => toReport(job, { outcome: 'succeeded' }));
    // The first outcome also creates the retention lease.
    await n1.report(reports.slice(0, 1));
    expect(await countCommits(server, () => n1.report(reports.slice(1)))).toBe(1);
    expect(await n1.readCounts()).toMatchObject({ succeeded: 501, running: 0 });
  });

  it('are stored for a claim that another replica has changed, and never for the wrong worker', async () => {
    const n1 = await start();
    const n2 = await startApiReplica(server, { name: 'n2', hasWorker: false });
    const other = await n1.api.workers.register({ name: 'other', lease: 300 });
    const reports = (await n1.hold(3)).map((job) => toReport(job, { outcome: 'succeeded' }));
    await n1.report(reports.slice(0, 1));
    await n1.report(reports.slice(1, 2), n2.api);
    const [foreign, own] = await Promise.all([
      n1.api.workers.sync({ id: other.id, reports: reports.slice(2) }),
      n1.report(reports),
    ]);
    expect([foreign.rejected, own.rejected]).toMatchObject([[{ error: { code: 'JOB_LEASE_LOST' } }], []]);
    expect(await n1.readCounts()).toMatchObject({ succeeded: 3, running: 0 });
  });

  it('release a job without using an attempt, and reject its stale token without failing other jobs', async () => {
    const n1 = await start();
    const [released, kept] = await n1.hold(2);
    await n1.report([toReport(released, { outcome: 'released' })]);
    const { jobs } = await n1.claim({ holding: [kept?.id ?? ''] });
    expect(jobs).toMatchObject([{ id: released?.id, attempt: 1 }]);
    const stale = [{ jobId: released?.id, error: { code: 'JOB_LEASE_LOST' } }];
    expect((await n1.report([toReport(released, { percent: 5 })])).rejected).toMatchObject(stale);
    const reports = [released, kept].map((job) => toReport(job, { outcome: 'succeeded' }));
    expect((await n1.report(reports)).rejected).toMatchObject(stale);
    expect([await n1.show(released), await n1.show(kept)]).toMatchObject([
      { phase: 'running' },
      { phase: 'succeeded' },
    ]);
  });

  it('store progress and log lines in shared commits, and delete the progress with the outcome', async () => {
    const n1 = await start();
    const held = await n1.hold(130);
    const updates = held.map((job) => toReport(job, { percent: 40, lines: [{ stream: 'out', text: 'first' }] }));
    expect(await countCommits(server, () => n1.report(updates))).toBeLessThanOrEqual(5);
    expect(await n1.show(held[129])).toMatchObject({ progress: { percent: 40 } });
    const last = held.map((job) => toReport(job, { outcome: 'succeeded', lines: [{ stream: 'out', text: 'last' }] }));
    // The log accepts no lines after the outcome, so the lines of the resent request are not stored again.
    for (const reports of [last, last]) expect((await n1.report(reports)).rejected).toEqual([]);
    const { lines } = await n1.api.jobs.log({ id: held[129]?.id ?? '' });
    expect(lines.map(({ text }) => text)).toEqual(['first', 'last']);
    expect(await readKeys(keys.jobs.progress(''))).toEqual([]);
    expect(await n1.readCounts()).toMatchObject({ succeeded: 130 });
  });

  it('keep the progress of a running job between two finished jobs', async () => {
    const n1 = await start();
    const held = await n1.hold(5);
    await n1.report(held.map((job) => toReport(job, { percent: 40 })));
    await n1.report(held.toSpliced(2, 1).map((job) => toReport(job, { outcome: 'succeeded' })));
    expect(await readKeys(keys.jobs.progress(''))).toMatchObject([{ key: keys.jobs.progress(held[2]?.id ?? '') }]);
  });

  it('fail only the job whose result is too large', async () => {
    const n1 = await start();
    const held = await n1.hold(30);
    const reports = held.map((job, n) =>
      toReport(job, { outcome: 'succeeded', result: 'x'.repeat(JOB_RESULT_MAX_BYTES - (n === 0 ? 0 : 2)) }),
    );
    const error = { code: 'PAYLOAD_TOO_LARGE' };
    expect((await n1.report(reports)).rejected).toMatchObject([{ jobId: held[0]?.id, error }]);
    expect(await n1.show(held[0])).toMatchObject({ phase: 'failed', error });
    expect(await n1.readCounts()).toMatchObject({ succeeded: 29, failed: 1 });
  });
});

describe('a sync request that claims jobs', () => {
  it('returns when a job is canceled, and also if the job was canceled before the request', async () => {
    const n1 = await start();
    const held = await n1.hold(1);
    const holding = toIds(held);
    const waiting = n1.claim({ holding });
    await waitForRequest(n1);
    await n1.api.jobs.cancel({ id: holding[0] ?? '' });
    expect(await waiting).toMatchObject({ jobs: [], cancelled: holding });
    expect(await n1.claim({ holding })).toMatchObject({ jobs: [], cancelled: holding });
    expect(await n1.report([])).toMatchObject({ cancelled: holding });
    await n1.report([toReport(held[0], { outcome: 'failed', error: ERROR })]);
    expect(await n1.show(held[0])).toMatchObject({ phase: 'cancelled' });
  });

  it('returns the jobs of a lost response again, except those that it reports or holds', async () => {
    const n1 = await start();
    const [finished, running, lost] = await n1.hold(3);
    const { jobs } = await n1.api.workers.sync({
      id: n1.id,
      reports: [toReport(finished, { outcome: 'succeeded' })],
      claim: { kinds: [KIND], holding: [running?.id ?? ''] },
    });
    expect(jobs).toEqual([lost]);
  });

  it('rewrites the registration only after another replica has served the worker', async () => {
    const n1 = await start();
    const n2 = await startApiReplica(server, { name: 'n2', hasWorker: false });
    const readRevision = async () => (await server.client.get(keys.jobs.worker(n1.id)))?.modRevision;
    const holding = toIds(await n1.hold(1));
    const revision = await readRevision();
    await n1.enqueue(1);
    holding.push(...toIds((await n1.claim({ holding })).jobs));
    expect(await readRevision()).toBe(revision);
    await n1.enqueue(1);
    const lost = await n1.claim({ holding }, n2.api);
    expect((await n1.claim({ holding })).jobs).toEqual(lost.jobs);
  });

  it('ends an earlier request that waits on the same replica', async () => {
    const n1 = await start();
    const holding = toIds(await n1.hold(1));
    const earlier = n1.claim({ holding });
    await waitForRequest(n1);
    const later = n1.claim({ holding });
    expect((await earlier).jobs).toEqual([]);
    const ids = await n1.enqueue(1);
    expect(toIds((await later).jobs)).toEqual(ids);
  });

  it('returns no jobs if its token was revoked while it waited', async () => {
    const n1 = await start();
    const revoked = n1.apiWith({
      recheck: () => new AppError('UNAUTHENTICATED', { message: 'the token was revoked' }),
    });
    const waiting = n1.claim({}, revoked).catch(fromTrpcError);
    await waitForRequest(n1);
    const [id = ''] = await n1.enqueue(1);
    expect(await waiting).toMatchObject({ code: 'UNAUTHENTICATED' });
    expect(await n1.show({ id })).toMatchObject({ phase: 'queued', attempts: 0 });
  });
});

describe('the credit of a worker that names its turn', () => {
  /** Returns a worker that holds one job, and has credit for two more although no request is waiting. */
  const startWithCredit = async (options: Parameters<typeof start>[0] = {}) => {
    const n1 = await start(options);
    await n1.enqueue(1);
    const { jobs, turn } = await n1.claim();
    const claimInTurn = (fields: Claim, via = n1.api) =>
      via.workers.sync({ id: n1.id, turn, claim: { kinds: [KIND], max: 3, wait: 60, holding: [], ...fields } });
    await n1.report([toReport(jobs[0], { outcome: 'succeeded' })]);
    const waiting = claimInTurn({});
    await waitForRequest(n1);
    await n1.enqueue(1);
    const held = (await waiting).jobs;
    return { ...n1, held, holding: toIds(held), claimInTurn };
  };

  it('claims new jobs between two requests, up to the unused part of `max`', async () => {
    const n1 = await startWithCredit();
    const ids = [...(await n1.enqueue(1)), ...(await n1.enqueue(1)), ...(await n1.enqueue(1))];
    expect(await n1.readCounts()).toMatchObject({ queued: 1, running: 3 });
    const { jobs } = await n1.claimInTurn({ holding: n1.holding, max: 2 });
    expect(toIds(jobs)).toEqual(ids.slice(0, 2));
    const page = await server.client.get(keys.jobs.page(getPageName(ids[0] ?? '')));
    expect(jobs[0]?.fence).toBe(String(page?.createRevision));
  });

  it('releases those jobs if the worker sends no further request', async () => {
    const n1 = await startWithCredit();
    const [id = ''] = await n1.enqueue(1);
    const released = { phase: 'queued', attempts: 0, history: [{ outcome: 'released' }] };
    await expect.poll(() => n1.show({ id })).toMatchObject(released);
    expect(await n1.show(n1.held[0])).toMatchObject({ phase: 'running' });
    expect(toIds((await n1.claimInTurn({ holding: n1.holding })).jobs)).toEqual([id]);
  });

  it('leaves those jobs to the next turn if the worker moves to another replica', async () => {
    const n2 = await startApiReplica(server, { name: 'n2', hasWorker: false });
    const n1 = await startWithCredit();
    const ids = await n1.enqueue(1);
    const { jobs } = await n1.claimInTurn({ holding: n1.holding }, n2.api);
    expect(toIds(jobs)).toEqual(ids);
    await expect.poll(() => n1.state.waitingRequests).toBe(0);
    // This request would wait for a release that the earlier turn had begun.
    expect((await n1.claim({ holding: [...n1.holding, ...ids], wait: 0 })).jobs).toEqual([]);
    expect(await n1.show(jobs[0])).toMatchObject({ phase: 'running', history: [{ outcome: 'running' }] });
  });

  it('returns the jobs of a lost response once, together with the jobs that were claimed since', async () => {
    const n1 = await startWithCredit();
    const ids = [...n1.holding, ...(await n1.enqueue(1))];
    expect(toIds((await n1.claimInTurn({ holding: [] })).jobs).sort()).toEqual(ids.sort());
    expect((await n1.claimInTurn({ holding: ids, wait: 0 })).jobs).toEqual([]);
  });

  it('saves the renewal of the lease for one second, and then reports a shorter lease', async () => {
    let nowMs = 0;
    const n1 = await startWithCredit({ clock: { ...systemClock, monotonic: () => nowMs } });
    const claimOne = async () => {
      await n1.enqueue(1);
      const { jobs, leaseSeconds } = await n1.claimInTurn({ holding: n1.holding });
      n1.holding.push(...toIds(jobs));
      return leaseSeconds;
    };
    expect(await claimOne()).toBe(299);
    nowMs += 1_000;
    expect(await claimOne()).toBe(300);
  });

  it('shares a transaction with the credit of a worker for another kind', async () => {
    const n1 = await startWithCredit();
    const { id } = await n1.api.workers.register({ name: 'other', lease: 300 });
    const claimOther = (holding: string[]) => n1.api.workers.sync({ id, claim: { kinds: ['mail.other'], holding } });
    const earlier = await n1.enqueue(1, { kind: 'mail.other' });
    await claimOther([]);
    const waiting = [n1.claimInTurn({ holding: n1.holding }), claimOther(earlier)];
    await expect.poll(() => n1.state.waitingRequests, OFTEN).toBe(2);
    await n1.api.jobs.enqueueBatch({ jobs: [{ kind: KIND }, { kind: 'mail.other' }] });
    const [first, second] = await Promise.all(waiting);
    expect(first?.jobs).toMatchObject([{ kind: KIND, fence: second?.jobs[0]?.fence }]);
  });
});

describe('an immediate claim for an external worker', () => {
  /** Starts a replica that has already cached the empty job class. */
  const startIdle = async (options: Parameters<typeof start>[0] = {}) => {
    const replica = await start(options);
    await replica.report((await replica.hold(1)).map((job) => toReport(job, { outcome: 'succeeded' })));
    return replica;
  };
  /** Runs `action` once, after the replica has proposed an immediate claim and before the claim reaches etcd. */
  const beforeImmediateClaim = ({ state }: ApiReplica, action: () => Promise<unknown>): void => {
    state.beforeTxn = ({ then }) => {
      const puts = (prefix: string) => then.some((op) => op.kind === 'put' && op.key.startsWith(prefix));
      if (!puts(keys.jobs.pages) || !puts(keys.jobs.claims)) return undefined;
      state.beforeTxn = () => undefined;
      return action();
    };
  };

  it('is written with the jobs, and delivers their secrets', async () => {
    const n1 = await startIdle();
    const waiting = n1.claim();
    await waitForRequest(n1);
    const ids = await n1.enqueue(3, { payload: { pin: '1234' }, secrets: ['pin'] });
    const { jobs } = await waiting;
    const page = await server.client.get(keys.jobs.page(getPageName(ids[0] ?? '')));
    const fence = String(page?.createRevision);
    expect(jobs).toMatchObject(ids.map((id) => ({ id, fence, attempt: 1, payload: { pin: '1234' } })));
    expect(await n1.readCounts()).toMatchObject({ queued: 0, running: 3 });
    expect(n1.state.metrics).toMatchObject({ enqueued: 4, started: 4 });
  });

  it('does not exceed the requested number of jobs, or take other kinds and queues', async () => {
    const n1 = await startIdle();
    const waiting = n1.claim({ max: 2, queues: ['default'] });
    await waitForRequest(n1);
    await n1.enqueue(1, { kind: 'mail.other' });
    await n1.enqueue(1, { queue: 'other' });
    await n1.enqueue(1, { delay: '1h' });
    const ids = await n1.enqueue(3);
    expect(toIds((await waiting).jobs)).toEqual(ids.slice(0, 2));
  });

  it('is rejected if the queue is paused first', async () => {
    const n1 = await startIdle();
    const waiting = n1.claim();
    await waitForRequest(n1);
    beforeImmediateClaim(n1, () => n1.api.queues.pause({ name: 'default' }));
    const ids = [...(await n1.enqueue(1)), ...(await n1.enqueue(1))];
    expect(await n1.readCounts()).toMatchObject({ queued: 2, running: 0 });
    await n1.api.queues.resume({ name: 'default' });
    expect(toIds((await waiting).jobs)).toEqual(ids);
  });

  it('does not exceed a cluster-wide limit', async () => {
    const n1 = await startIdle();
    await n1.api.queues.change({ name: 'default', cluster: 1 });
    const waiting = n1.claim();
    await waitForRequest(n1);
    await n1.enqueue(3);
    expect((await waiting).jobs).toHaveLength(1);
    expect(await n1.readCounts()).toMatchObject({ queued: 2, running: 1 });
  });

  it('is not made while the cluster is suspended, and does not overtake a queued job afterward', async () => {
    const n1 = await startIdle();
    const waiting = n1.claim({ max: 1 });
    await waitForRequest(n1);
    n1.state.canClaim = false;
    const urgent = await n1.enqueue(1, { priority: 0 });
    expect(await n1.readCounts()).toMatchObject({ queued: 1, running: 0 });
    const [queueId = ''] = [...n1.queueCache.classes()].flatMap(([id, { kind }]) => (kind === KIND ? [id] : []));
    await expect.poll(() => n1.queueCache.open.of(queueId).offers.length, OFTEN).toBe(1);
    n1.state.canClaim = true;
    await n1.enqueue(1, { priority: 9 });
    expect(toIds((await waiting).jobs)).toEqual(urgent);
  });

  it('is released if the caller disconnects', async () => {
    const n1 = await startIdle();
    const connection = new AbortController();
    const waiting = n1.claim({}, n1.apiWith({}, connection.signal)).catch(() => 'failed');
    await waitForRequest(n1);
    beforeImmediateClaim(n1, async () => connection.abort());
    const [id = ''] = await n1.enqueue(1);
    expect(await waiting).toBe('failed');
    await expect.poll(() => n1.show({ id }), OFTEN).toMatchObject({ phase: 'queued', attempts: 0 });
  });

  it('is rejected if the worker has sent a newer request', async () => {
    const n1 = await startIdle();
    const n2 = await startApiReplica(server, { name: 'n2', hasWorker: false });
    const earlier = n1.claim();
    await waitForRequest(n1);
    let later: typeof earlier | undefined;
    beforeImmediateClaim(n1, () => {
      later = n1.claim({}, n2.api);
      return waitForRequest(n2);
    });
    const ids = await n1.enqueue(1);
    expect((await earlier).jobs).toEqual([]);
    expect(toIds((await later)?.jobs ?? [])).toEqual(ids);
  });

  it('is not made for a repeated idempotency key', async () => {
    const n1 = await startIdle();
    const holding = toIds(await n1.hold(1, { idempotencyKey: 'a' }));
    const waiting = n1.claim({ holding });
    await waitForRequest(n1);
    expect(await n1.enqueue(1, { idempotencyKey: 'a' })).toEqual(holding);
    const ids = await n1.enqueue(1);
    expect(toIds((await waiting).jobs)).toEqual(ids);
  });

  it('ends after the timeout of the job', { tags: ['extended'] }, async () => {
    const n1 = await startIdle({ clock: createAcceleratedClock(5) });
    const waiting = n1.claim();
    await waitForRequest(n1);
    await n1.enqueue(1, { timeout: '1s', retry: { attempts: 1 } });
    const [job] = (await waiting).jobs;
    expect(job?.timeoutMs).toBe(1_000);
    await expect.poll(() => n1.show(job)).toMatchObject({ phase: 'failed', error: { code: 'TIMEOUT' } });
  });
});
