/** Tests how the engine decides between finishing and undoing a job, against real etcd. */
import { setMaxListeners } from 'node:events';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { RetryPolicySchema } from '@quorate/core/jobs/retry';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createLatch, untilAborted } from '@quorate/kit/abort';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { type CommittingRun, defineJobKind, type UndoRun } from '../job-kind';
import { createJobsEngine } from './engine';
import { createJobFactory } from './job-factory';
import { createJobsService } from './jobs-service';

const { signal } = new AbortController();
const KIND = 'maintenance.compact';
const FINAL_ERROR = new AppError('POOL_FULL', { message: 'no space', data: { isFinal: true } });

let server: ServiceEtcd;
let undone: Pick<UndoRun, 'id' | 'cause' | 'hasRun'>[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.42.182' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
  undone = [];
});

type Options = { readonly replica?: string; readonly hasWorker?: boolean; readonly beforeUndo?: () => void };

/** Starts a replica whose job kind has a commit point and allows one attempt. */
const start = (work: (run: CommittingRun) => Promise<unknown>, options: Options = {}) => {
  const { replica = 'n1', hasWorker = true, beforeUndo } = options;
  const etcd = server.client;
  const kind = defineJobKind({
    kind: KIND,
    schema: z.object({}),
    retry: RetryPolicySchema.parse({ attempts: 1 }),
    run: (_, run) => work(run).then(() => null),
    undo: async (_, { id, cause, hasRun }) => {
      beforeUndo?.();
      undone.push({ id, cause, hasRun });
    },
  });
  const shutdown = new AbortController();
  const stopWork = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const engine = createJobsEngine(
    { etcd, clock, logger: silentLogger, random: Math.random, signal: shutdown.signal },
    { replica, concurrency: 32, ttlSeconds: 60, kinds: [kind] },
  );
  const working = hasWorker ? engine.work(createTestPass(stopWork.signal)) : null;
  const stop = async () => {
    stopWork.abort();
    await working;
  };
  onTestFinished(() => stop().then(() => shutdown.abort()));
  const jobs = createJobsService({ etcd, clock, engine, replica });
  const factory = createJobFactory({ engine, service: jobs, etcd, clock });
  return {
    jobs,
    stop,
    enqueue: async (fields?: object) => {
      const { enqueue } = await factory.prepare(EnqueueJobSchema.parse({ kind: KIND, payload: {}, ...fields }), 'ada');
      return (await enqueue({ compares: [], ops: () => [] })) ?? expect.unreachable();
    },
    until: (id: string, expected: object) =>
      expect.poll(() => jobs.show(id, signal), { timeout: 20_000, interval: 10 }).toMatchObject(expected),
  };
};

describe('a job with a commit point', () => {
  it('either commits or is undone when a cancellation races with the commit', async () => {
    const committed = new Set<string>();
    const mayCommit = createLatch<void>();
    const { jobs, enqueue, until } = start(async (run) => {
      await mayCommit.wait(run.signal);
      await run.commit();
      committed.add(run.id);
    });
    const ids = await Promise.all(Array.from({ length: 12 }, () => enqueue()));
    for (const id of ids) await until(id, { phase: 'running', isCancelable: true });
    const cancellations = Promise.allSettled(ids.map((id) => jobs.cancel(id, signal)));
    await until(ids[0] as string, { isCancelable: false });
    mayCommit.resolve();
    for (const [index, { status }] of (await cancellations).entries()) {
      const id = ids[index] as string;
      const isCanceled = status === 'fulfilled';
      await until(id, { phase: isCanceled ? 'cancelled' : 'succeeded' });
      expect([committed.has(id), undone.some((entry) => entry.id === id)]).toEqual([!isCanceled, isCanceled]);
    }
    expect((await server.client.range({ prefix: keys.jobs.decisions })).kvs).toEqual([]);
  });

  it('is undone without a worker if it has never run', async () => {
    const { jobs, enqueue } = start(async () => undefined, { hasWorker: false });
    const id = await enqueue();
    expect(await jobs.cancel(id, signal)).toMatchObject({ phase: 'cancelled' });
    expect(undone).toEqual([{ id, cause: 'canceled', hasRun: false }]);
  });

  it('fails before its commit point only when its undo has succeeded', async () => {
    const errors = [new AppError('NODE_UNREACHABLE', { message: 'n1 is down' })];
    const beforeUndo = () => {
      if (errors.length > 0) throw errors.pop();
    };
    const { jobs, enqueue, until } = start(() => Promise.reject(FINAL_ERROR), { beforeUndo });
    const id = await enqueue();
    const message = expect.stringContaining('have not been undone yet');
    await until(id, { phase: 'retrying', isUndoing: true, error: { message } });
    await jobs.retry(id, signal);
    await until(id, { phase: 'failed', error: { code: 'POOL_FULL' } });
    expect(undone).toEqual([{ id, cause: 'failed', hasRun: true }]);
  });

  it('outlasts a permanent error and its limit on attempts after its commit point', async () => {
    const { jobs, enqueue, until } = start(async (run) => {
      if (run.isCommitted()) return;
      await run.commit();
      throw FINAL_ERROR;
    });
    const id = await enqueue();
    await until(id, { phase: 'retrying', isCancelable: false });
    await expect(jobs.cancel(id, signal)).rejects.toMatchObject({ code: 'JOB_COMMITTED' });
    await expect(jobs.remove(id, signal)).rejects.toMatchObject({ code: 'JOB_NOT_ALLOWED' });
    await jobs.retry(id, signal);
    await until(id, { phase: 'succeeded' });
    expect(undone).toEqual([]);
  });

  it('can be canceled after its commit point if it waits for the only replica that may run it', async () => {
    const { jobs, enqueue, until, stop } = start(async (run) => {
      await run.commit();
      await untilAborted(run.signal);
      run.signal.throwIfAborted();
    });
    const id = await enqueue({ replica: 'n1' });
    await until(id, { phase: 'running', isCancelable: false });
    await stop();
    await until(id, { phase: 'queued', isCancelable: true });
    expect(await jobs.cancel(id, signal)).toMatchObject({ phase: 'cancelled' });
    expect(undone).toEqual([{ id, cause: 'canceled', hasRun: true }]);
  });

  it('stays committed when another replica continues it', async () => {
    const first = start(async (run) => {
      await run.commit();
      await untilAborted(run.signal);
      run.signal.throwIfAborted();
    });
    const id = await first.enqueue();
    await first.until(id, { phase: 'running', isCancelable: false });
    await first.stop();
    await expect(first.jobs.cancel(id, signal)).rejects.toMatchObject({ code: 'JOB_COMMITTED' });
    const second = start(async (run) => expect(run.isCommitted()).toBe(true), { replica: 'n2' });
    await second.until(id, { phase: 'succeeded' });
  });
});
