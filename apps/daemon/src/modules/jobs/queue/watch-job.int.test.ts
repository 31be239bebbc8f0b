// Tests the streams of job state and job logs, with in-process job engines against a real etcd.

// @module-tag extended
import { setMaxListeners } from 'node:events';
import { JobLogMessageSchema, JobLogSchema } from '@quorate/core/api/job-log';
import { EnqueueJobSchema, type Job, JobSchema } from '@quorate/core/api/jobs';
import { getPageName } from '@quorate/core/jobs/job-id';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { defineJobKind, type JobRun } from '../job-kind';
import { createJobsEngine } from './engine';
import { createJobsService, type JobsService } from './jobs-service';

const NEVER = new AbortController().signal;
const poll = { timeout: 15_000, interval: 20 };
let server: ServiceEtcd;
let cleanups: (() => Promise<void>)[] = [];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.47.12' });
});
afterAll(async () => {
  await server?.stop();
});
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
  await server.clear();
});

type Handler = (run: JobRun, payload: { n: number }) => Promise<unknown>;
const start = (replica: string, run: Handler | null) => {
  const shutdown = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, shutdown.signal);
  const client = server.connect();
  const schema = z.object({ n: z.number() });
  const kinds = [
    defineJobKind({
      kind: 'test.run',
      schema,
      run: async (payload, jobRun) => ((await run?.(jobRun, payload)) ?? null) as null,
    }),
  ];
  const deps = { etcd: client, clock: systemClock, logger: silentLogger, random: Math.random, signal: shutdown.signal };
  const engine = createJobsEngine(deps, { replica, concurrency: 10, ttlSeconds: 2, kinds });
  const working = run === null ? Promise.resolve() : engine.work(createTestPass(stop.signal));
  const end = async () => {
    stop.abort();
    await working;
    shutdown.abort();
    client.close();
  };
  cleanups.push(end);
  return {
    jobs: createJobsService({ etcd: client, clock: systemClock, engine, replica }),
    end,
    kill: () => client.close(),
  };
};
const enqueue = async (jobs: JobsService, overrides: object = {}): Promise<string> => {
  const request = EnqueueJobSchema.parse({ kind: 'test.run', payload: { n: 1 }, ...overrides });
  const [result] = await jobs.enqueue([request], { by: 'ada', identity: 'ada', idempotencyKey: null, signal: NEVER });
  return result?.job.id ?? '';
};

/** Collects the items of a stream in the background. */
const collect = <T>(source: AsyncIterable<T>) => {
  const seen: T[] = [];
  const done = (async () => {
    for await (const item of source) seen.push(item);
  })();
  return { seen, done };
};
/** Lets a test advance a handler step by step. The handler awaits `next`, and the test calls `go`. */
const steps = () => {
  const waiting: (() => void)[] = [];
  return {
    next: () => new Promise<void>((resolve) => waiting.push(resolve)),
    go: () => waiting.shift()?.(),
    isWaiting: () => waiting.length > 0,
  };
};

describe('watching a job', () => {
  it('sends the current state and every change on any replica, and ends when the job finishes', async () => {
    const step = steps();
    const { jobs } = start('n1', async ({ progress }) => {
      await step.next();
      progress({ percent: 40, message: 'nearly half' });
      await step.next();
    });
    const { jobs: other } = start('n2', null);
    const id = await enqueue(jobs, { delay: '300ms' });
    const watched = collect(other.watch(id, NEVER));
    await expect.poll(step.isWaiting, poll).toBe(true);
    step.go();
    await expect
      .poll(async () => (await other.show(id, NEVER)).progress, poll)
      .toEqual({ percent: 40, message: 'nearly half' });
    expect((await other.list({ limit: 10, phase: 'running' }, NEVER)).jobs[0]?.progress).toEqual({
      percent: 40,
      message: 'nearly half',
    });
    await expect.poll(() => watched.seen.at(-1)?.progress ?? null, poll).not.toBeNull();
    step.go();
    await watched.done;
    const phases = watched.seen.map(({ phase }) => phase);
    expect(phases[0]).toBe('scheduled');
    expect(phases).toContain('running');
    expect(phases.at(-1)).toBe('succeeded');
    for (const job of watched.seen) JobSchema.parse(job);
    expect(watched.seen.at(-1)?.progress).toBeNull();
  });

  it('sends a finished job once', async () => {
    const { jobs } = start('n1', async () => 1);
    const id = await enqueue(jobs);
    await expect.poll(async () => (await jobs.show(id, NEVER)).phase, poll).toBe('succeeded');
    const watched = collect(jobs.watch(id, NEVER));
    await watched.done;
    expect(watched.seen.map(({ phase }: Job) => phase)).toEqual(['succeeded']);
  });

  it('fails for an unknown job, and ends when the job is deleted', async () => {
    const { jobs } = start('n1', null);
    await expect(collect(jobs.watch('nosuchjob', NEVER)).done).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(collect(jobs.watchLog({ id: 'nosuchjob', after: 0 }, NEVER)).done).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await expect(jobs.log({ id: 'nosuchjob', after: 0, limit: 5 }, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    const id = await enqueue(jobs, { delay: '1h' });
    const watched = collect(jobs.watch(id, NEVER));
    await expect.poll(() => watched.seen.length, poll).toBe(1);
    await server.client.txn({ compares: [], then: [{ kind: 'delete', key: keys.jobs.waiting(getPageName(id)) }] });
    await watched.done;
    expect(watched.seen).toHaveLength(1);
  });

  it('ends when the signal aborts', async () => {
    const { jobs } = start('n1', null);
    const id = await enqueue(jobs);
    const disconnect = new AbortController();
    const watched = collect(jobs.watch(id, disconnect.signal));
    await expect.poll(() => watched.seen.length, poll).toBe(1);
    disconnect.abort();
    await watched.done;
  });
});

describe('the job log', () => {
  it('is streamed from any line, across attempts, until the job finishes', async () => {
    const step = steps();
    const { jobs } = start('n1', async ({ log, attempt }) => {
      log(`attempt ${attempt} begins`);
      await step.next();
      log(`attempt ${attempt} ends`, 'err');
      if (attempt === 1) throw new Error('once more');
    });
    const { jobs: other } = start('n2', null);
    const id = await enqueue(jobs, { retry: { attempts: 3, first: '50ms', factor: 1, cap: '50ms' } });
    await expect.poll(step.isWaiting, poll).toBe(true);
    const all = collect(other.watchLog({ id, after: 0 }, NEVER));
    const late = collect(other.watchLog({ id, after: 2 }, NEVER));
    await expect.poll(() => all.seen.flatMap(({ message }) => message.lines).length, poll).toBe(1);
    step.go();
    await expect.poll(step.isWaiting, poll).toBe(true);
    step.go();
    await Promise.all([all.done, late.done]);
    const texts = (seen: typeof all.seen) =>
      seen.flatMap(({ message }) => JobLogMessageSchema.parse(message).lines.map(({ seq, text }) => `${seq} ${text}`));
    expect(texts(all.seen)).toEqual([
      '1 attempt 1 begins',
      '2 attempt 1 ends',
      '3 attempt 2 begins',
      '4 attempt 2 ends',
    ]);
    expect(texts(late.seen)).toEqual(['3 attempt 2 begins', '4 attempt 2 ends']);
    expect(all.seen.map(({ message }) => message.isFinished)).toEqual([
      ...Array.from({ length: all.seen.length - 1 }, () => false),
      true,
    ]);
    expect(all.seen.at(-1)?.seq).toBe(4);
    const page = JobLogSchema.parse(await other.log({ id, after: 1, limit: 2 }, NEVER));
    expect(page).toMatchObject({ lines: [{ seq: 2 }, { seq: 3 }], nextAfter: 3, isFinished: false });
    expect(await other.log({ id, after: 3, limit: 2 }, NEVER)).toMatchObject({
      lines: [{ seq: 4 }],
      nextAfter: null,
      isFinished: true,
    });
  });

  it('is empty for a job without output, and its stream still reports the end', async () => {
    const { jobs } = start('n1', async () => 1);
    const id = await enqueue(jobs);
    const watched = collect(jobs.watchLog({ id, after: 0 }, NEVER));
    await watched.done;
    expect(watched.seen.at(-1)).toEqual({ seq: 0, message: { lines: [], dropped: 0, isFinished: true } });
  });

  it('is deleted with the job, even if it has hundreds of chunks', async () => {
    const { jobs } = start('n1', async ({ log }) => log('hello'));
    const id = await enqueue(jobs);
    await expect.poll(async () => (await jobs.show(id, NEVER)).phase, poll).toBe('succeeded');
    const [chunk] = (await server.client.range({ prefix: keys.jobs.logs(id) })).kvs;
    for (let jobRun = 0; jobRun < 3; jobRun += 1)
      await server.client.txn({
        compares: [],
        then: Array.from({ length: 100 }, (_, n) => ({
          kind: 'put' as const,
          key: keys.jobs.logChunk(id, 2 + jobRun * 100 + n),
          value: chunk?.value ?? new Uint8Array(),
        })),
      });
    await jobs.remove(id, NEVER);
    expect((await server.client.range({ prefix: keys.jobs.logs(id) })).kvs).toEqual([]);
    await expect(jobs.show(id, NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  it('stays readable after a job is quarantined for crashing three workers', async () => {
    const { jobs } = start('reader', null);
    const id = await enqueue(jobs);
    for (let round = 1; round <= 3; round += 1) {
      const worker = start(`n${round}`, ({ log, attempt }) => {
        log(`attempt ${attempt} of doom`);
        return new Promise(() => undefined);
      });
      // Wait for the line, because only stored lines survive the loss of the worker.
      await expect
        .poll(async () => (await jobs.log({ id, after: 0, limit: 50 }, NEVER)).lines.length, poll)
        .toBe(round);
      worker.kill();
    }
    start('n4', async () => 1);
    await expect.poll(async () => (await jobs.show(id, NEVER)).phase, poll).toBe('quarantined');
    const { lines, isFinished } = await jobs.log({ id, after: 0, limit: 50 }, NEVER);
    expect(lines.map(({ attempt, text }) => [attempt, text])).toEqual(
      [1, 2, 3].map((attempt) => [attempt, `attempt ${attempt} of doom`]),
    );
    expect(isFinished).toBe(true);
  }, 60_000);
});
