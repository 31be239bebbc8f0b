import { AppError } from '@quorate/core/errors/app-error';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { anyKind, type JobRun } from '../job-kind';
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
const jobOf = (part: Partial<JobRecord> = {}): RunningJob => ({
  id: 'job1',
  record: { ...record, ...part },
  number: 1,
  fence: '7',
  stopper: createStopper(),
});
/** A reporter that keeps what it hears; `hold` keeps its end from being written. */
const hearing = (hold: Promise<void> | null = null) => {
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
const kindOf = (run: (at: JobRun) => Promise<unknown>) =>
  anyKind({ kind: 'test.run', schema: z.object({}), run: async (_, at) => (await run(at)) as null });
/** One that says something: only then is there anything to write. */
const talking = kindOf(async ({ log }) => {
  log('5');
  return 5;
});
const forever = () => new Promise<never>(() => undefined);
const heedful = ({ signal }: JobRun) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('an attempt', () => {
  it('succeeds with what its handler gives, and says whether the job has run before', async () => {
    const first = hearing();
    expect(await runAttempt(talking, jobOf(), first)).toEqual({ kind: 'succeeded', result: 5 });
    const later = hearing();
    await runAttempt(talking, jobOf({ history: [] }), later);
    expect([first.opened[0]?.isFirst, later.opened[0]?.isFirst]).toEqual([true, false]);
  });

  it('is not over before all that it has said is written', async () => {
    let written: () => void = () => undefined;
    let isOver = false;
    const over = runAttempt(talking, jobOf(), hearing(new Promise((resolve) => (written = resolve)))).then((end) => {
      isOver = true;
      return end;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(isOver).toBe(false);
    written();
    expect(await over).toEqual({ kind: 'succeeded', result: 5 });
  });

  it('is not heard any more once it is over, whether it has said something before or not', async () => {
    const heard = hearing();
    const said: JobRun[] = [];
    const silent = kindOf(async (at) => {
      said.push(at);
      return 5;
    });
    await runAttempt(silent, jobOf(), heard);
    said[0]?.log('too late');
    expect([heard.opened, heard.lines]).toEqual([[], []]);
  });

  it('fails for good when its error says so, and without a handler it may do better elsewhere', async () => {
    const fail = kindOf(async () => {
      throw new AppError('HOST_REFUSED', { message: 'no', data: { isFinal: true } });
    });
    expect(await runAttempt(fail, jobOf(), hearing())).toMatchObject({
      kind: 'failed',
      isFinal: true,
      error: { code: 'HOST_REFUSED' },
    });
    expect(await runAttempt(undefined, jobOf(), hearing())).toMatchObject({
      kind: 'failed',
      isFinal: false,
      error: { code: 'UNSUPPORTED' },
    });
  });

  it('whose result is too large has failed', async () => {
    expect(
      await runAttempt(
        kindOf(async () => 'x'.repeat(70_000)),
        jobOf(),
        hearing(),
      ),
    ).toMatchObject({ kind: 'failed', error: { code: 'PAYLOAD_TOO_LARGE' } });
  });

  it('that takes too long is ended, and its log says why', async () => {
    const { lines, reporter } = hearing();
    expect(await runAttempt(kindOf(heedful), jobOf({ timeoutMs: 5 }), { reporter })).toMatchObject({
      kind: 'failed',
      isFinal: false,
      error: { code: 'TIMEOUT' },
    });
    expect(lines).toEqual([expect.stringContaining('exceeded its timeout of 5 ms')]);
  });
});

describe('a cancellation', () => {
  it('ends a handler that heeds its signal', async () => {
    const job = jobOf();
    const { lines, reporter } = hearing();
    const over = runAttempt(kindOf(heedful), job, { reporter });
    job.stopper.abort(STOP.cancelled);
    expect(await over).toEqual({ kind: 'cancelled', error: { code: 'CANCELLED', message: 'the job was canceled' } });
    expect(lines).toEqual(['note stopping the attempt: the job was canceled']);
  });

  it('of one that does not heed it is recorded after its time of grace, with the deadline it missed', async () => {
    const job = jobOf();
    const { lines, reporter } = hearing();
    const over = runAttempt(kindOf(forever), job, { reporter, graceMs: 10 });
    job.stopper.abort(STOP.cancelled);
    expect(await over).toEqual({
      kind: 'cancelled',
      error: { code: 'CANCELLED', message: 'the job was canceled; the job handler did not stop within 10 ms' },
    });
    expect(lines).toEqual([
      'note stopping the attempt: the job was canceled',
      'note abandoning the job handler, which did not stop within 10 ms',
    ]);
    expect(GRACE_MS).toBe(5_000);
  });

  it('that comes too late changes nothing: what was done counts', async () => {
    const job = jobOf();
    const over = runAttempt(
      kindOf(async ({ signal }) => (signal.aborted ? null : 'done')),
      job,
      hearing(),
    );
    job.stopper.abort(STOP.cancelled);
    expect(await over).toEqual({ kind: 'succeeded', result: 'done' });
  });
});

describe('a worker that ends', () => {
  it('hands back what it runs when it stops, and records nothing when it is lost', async () => {
    const stopped = jobOf();
    const lost = jobOf();
    const { lines, reporter } = hearing();
    const ends = [stopped, lost].map((job) => runAttempt(kindOf(heedful), job, { reporter }));
    stopped.stopper.abort(STOP.stopping);
    lost.stopper.abort(STOP.lost);
    expect(await Promise.all(ends)).toEqual([{ kind: 'handed-back' }, null]);
    expect(lines).toEqual(['note stopping the attempt: the worker is stopping']);
  });
});

describe('an attempt that is told to end before it begins', () => {
  it('does not reach its handler', async () => {
    let runs = 0;
    const kind = kindOf(async () => {
      runs += 1;
    });
    const endWith = (reason: Error) => {
      const job = jobOf();
      job.stopper.abort(reason);
      return runAttempt(kind, job, hearing());
    };
    expect(await endWith(STOP.stopping)).toEqual({ kind: 'handed-back' });
    expect(await endWith(STOP.cancelled)).toMatchObject({ kind: 'cancelled' });
    expect(await endWith(STOP.lost)).toBeNull();
    expect(runs).toBe(0);
  });
});
