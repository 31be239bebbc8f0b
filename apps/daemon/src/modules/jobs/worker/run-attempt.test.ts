import { AppError } from '@quorate/core/errors/app-error';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { defineJobKind, type JobRun } from '../job-kind';
import type { OpenReport } from './report';
import { GRACE_MS, type RunningJob, runAttempt, STOP } from './run-attempt';
import { createStopper } from './stopper';

const record: JobRecord = {
  v: 1,
  kind: 'test.run',
  queue: 'default',
  payload: {},
  createdAtMs: 0,
  createdBy: 'ada',
  attempts: 0,
  retry: { attempts: 25, first: 1_000, factor: 2, cap: 300_000 },
};
const makeJob = (overrides: Partial<JobRecord> = {}): RunningJob => ({
  id: 'job1',
  record: { ...record, ...overrides },
  number: 1,
  fence: '7',
  stopper: createStopper(),
});
/** Creates a fake reporter that records log lines. Its `end` returns `hold`, so a test can delay the final write. */
const fakeReporter = (hold: Promise<void> | null = null) => {
  const lines: string[] = [];
  const opened: { isFirst: boolean }[] = [];
  const report: OpenReport = {
    log: (text, stream = 'out') => void lines.push(`${stream} ${text}`),
    progress: () => undefined,
    end: () => hold,
  };
  return {
    lines,
    opened,
    reporter: {
      open: (attempt: { isFirst: boolean }) => {
        opened.push(attempt);
        return report;
      },
    },
  };
};
const makeKind = (run: (jobRun: JobRun) => Promise<unknown>) =>
  defineJobKind({ kind: 'test.run', schema: z.object({}), run: async (_, jobRun) => (await run(jobRun)) as null });
/** A job kind that logs a line, so that the attempt has something to write. */
const loggingKind = makeKind(async ({ log }) => {
  log('5');
  return 5;
});
const neverResolve = () => new Promise<never>(() => undefined);
const waitForAbort = ({ signal }: JobRun) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('runAttempt', () => {
  it("succeeds with the handler's result and tells the reporter whether this is the first run", async () => {
    const first = fakeReporter();
    expect(await runAttempt(loggingKind, makeJob(), first)).toEqual({ kind: 'succeeded', result: 5 });
    const later = fakeReporter();
    await runAttempt(loggingKind, makeJob({ history: [] }), later);
    expect([first.opened[0]?.isFirst, later.opened[0]?.isFirst]).toEqual([true, false]);
  });

  it('does not finish before its log is written', async () => {
    let finishWrite: () => void = () => undefined;
    let isFinished = false;
    const outcome = runAttempt(
      loggingKind,
      makeJob(),
      fakeReporter(new Promise((resolve) => (finishWrite = resolve))),
    ).then((end) => {
      isFinished = true;
      return end;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(isFinished).toBe(false);
    finishWrite();
    expect(await outcome).toEqual({ kind: 'succeeded', result: 5 });
  });

  it('ignores log lines after the attempt has finished', async () => {
    const recorder = fakeReporter();
    const runs: JobRun[] = [];
    const silent = makeKind(async (jobRun) => {
      runs.push(jobRun);
      return 5;
    });
    await runAttempt(silent, makeJob(), recorder);
    runs[0]?.log('too late');
    expect([recorder.opened, recorder.lines]).toEqual([[], []]);
  });

  it('fails permanently on a final error, and retryably if the replica has no handler', async () => {
    const fail = makeKind(async () => {
      throw new AppError('HOST_REFUSED', { message: 'no', data: { isFinal: true } });
    });
    expect(await runAttempt(fail, makeJob(), fakeReporter())).toMatchObject({
      kind: 'failed',
      isFinal: true,
      error: { code: 'HOST_REFUSED' },
    });
    expect(await runAttempt(undefined, makeJob(), fakeReporter())).toMatchObject({
      kind: 'failed',
      isFinal: false,
      error: { code: 'UNSUPPORTED' },
    });
  });

  it.each([
    { character: 'x', count: 70_000 },
    { character: '€', count: 30_000 },
  ])('fails if the result is too large: $count times $character', async ({ character, count }) => {
    expect(
      await runAttempt(
        makeKind(async () => character.repeat(count)),
        makeJob(),
        fakeReporter(),
      ),
    ).toMatchObject({ kind: 'failed', error: { code: 'PAYLOAD_TOO_LARGE' } });
  });

  it('aborts the handler after the timeout and logs the reason', async () => {
    const { lines, reporter } = fakeReporter();
    expect(await runAttempt(makeKind(waitForAbort), makeJob({ timeoutMs: 5 }), { reporter })).toMatchObject({
      kind: 'failed',
      isFinal: false,
      error: { code: 'TIMEOUT' },
    });
    expect(lines).toEqual([expect.stringContaining('exceeded its timeout of 5 ms')]);
  });
});

describe('canceling an attempt', () => {
  it('stops a handler that respects its signal', async () => {
    const job = makeJob();
    const { lines, reporter } = fakeReporter();
    const outcome = runAttempt(makeKind(waitForAbort), job, { reporter });
    job.stopper.abort(STOP.cancelled);
    expect(await outcome).toEqual({ kind: 'cancelled', error: { code: 'CANCELLED', message: 'the job was canceled' } });
    expect(lines).toEqual(['note stopping the attempt: the job was canceled']);
  });

  it('abandons a handler that ignores its signal after the grace period', async () => {
    const job = makeJob();
    const { lines, reporter } = fakeReporter();
    const outcome = runAttempt(makeKind(neverResolve), job, { reporter, graceMs: 10 });
    job.stopper.abort(STOP.cancelled);
    expect(await outcome).toEqual({
      kind: 'cancelled',
      error: { code: 'CANCELLED', message: 'the job was canceled; the job handler did not stop within 10 ms' },
    });
    expect(lines).toEqual([
      'note stopping the attempt: the job was canceled',
      'note abandoning the job handler, which did not stop within 10 ms',
    ]);
    expect(GRACE_MS).toBe(5_000);
  });

  it('has no effect if the handler has already succeeded', async () => {
    const job = makeJob();
    const outcome = runAttempt(
      makeKind(async ({ signal }) => (signal.aborted ? null : 'done')),
      job,
      fakeReporter(),
    );
    job.stopper.abort(STOP.cancelled);
    expect(await outcome).toEqual({ kind: 'succeeded', result: 'done' });
  });
});

describe('stopping the worker', () => {
  it('releases the job on a graceful stop, and records nothing if the worker is lost', async () => {
    const stopped = makeJob();
    const lost = makeJob();
    const { lines, reporter } = fakeReporter();
    const ends = [stopped, lost].map((job) => runAttempt(makeKind(waitForAbort), job, { reporter }));
    stopped.stopper.abort(STOP.stopping);
    lost.stopper.abort(STOP.lost);
    expect(await Promise.all(ends)).toEqual([{ kind: 'released' }, null]);
    expect(lines).toEqual(['note stopping the attempt: the worker is stopping']);
  });
});

describe('an attempt that is aborted before it starts', () => {
  it('does not call the handler', async () => {
    let runs = 0;
    const kind = makeKind(async () => {
      runs += 1;
    });
    const endWith = (reason: Error) => {
      const job = makeJob();
      job.stopper.abort(reason);
      return runAttempt(kind, job, fakeReporter());
    };
    expect(await endWith(STOP.stopping)).toEqual({ kind: 'released' });
    expect(await endWith(STOP.cancelled)).toMatchObject({ kind: 'cancelled' });
    expect(await endWith(STOP.lost)).toBeNull();
    expect(runs).toBe(0);
  });
});
