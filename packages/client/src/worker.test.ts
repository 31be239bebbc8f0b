import type { ClaimedJob } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type RunWorkerOptions, runWorker } from './worker';
import type { WorkerApi } from './worker-api';

type RecordedCall = { readonly call: string; readonly input: Record<string, unknown> };

/** Creates a fake worker API that records every call, and hands out the jobs that the test enqueues. */
const createCluster = () => {
  const calls: RecordedCall[] = [];
  const rejections = new Map<string, AppError[]>();
  const jobs: ClaimedJob[] = [];
  let registered = 0;
  let cancelled: string[] = [];
  let wake: () => void = () => undefined;
  const call = (name: string, respond: (input: never, signal?: AbortSignal) => unknown) => ({
    mutate: async (input: object, options?: { signal?: AbortSignal }) => {
      calls.push({ call: name, input: { ...input } });
      const rejection = rejections.get(name)?.shift();
      if (rejection !== undefined) throw rejection;
      return respond(input as never, options?.signal);
    },
  });
  const claim = async ({ max }: { max: number }, signal?: AbortSignal) => {
    while (jobs.length === 0) {
      await new Promise<void>((resolve, reject) => {
        wake = resolve;
        signal?.addEventListener('abort', () => reject(signal.reason), { once: true });
        if (signal?.aborted === true) reject(signal.reason);
      });
    }
    return { jobs: jobs.splice(0, max) };
  };
  const workers = {
    register: call('register', () => ({ id: `worker-${++registered}` })),
    unregister: call('unregister', () => null),
    claim: call('claim', claim),
    heartbeat: call('heartbeat', () => ({ leaseSeconds: 5, cancelled })),
    progress: call('progress', () => null),
    complete: call('complete', () => null),
    fail: call('fail', () => null),
    release: call('release', () => null),
  };
  return {
    client: { api: { workers } as unknown as WorkerApi },
    inputsOf: (name: string) => calls.filter((entry) => entry.call === name).map(({ input }) => input),
    callOrder: () => calls.map((entry) => entry.call),
    enqueue: (n: number, overrides: Partial<ClaimedJob> = {}) => {
      const job = { id: `job0000${n}`, kind: 'video.encode', payload: { n } } as unknown as ClaimedJob['job'];
      jobs.push({ job, attempt: 1, fence: String(100 + n), timeoutMs: null, ...overrides });
      wake();
    },
    rejectNext: (name: string, ...codes: AppError['code'][]) =>
      rejections.set(
        name,
        codes.map((code) => new AppError(code, { message: 'refused' })),
      ),
    cancel: (ids: string[]) => {
      cancelled = ids;
    },
  };
};

let cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  await Promise.all(cleanups.map((end) => end()));
  cleanups = [];
});

/** A clock that runs 100 times faster than real time. */
const ports = {
  now: () => performance.now() * 100,
  sleep: (ms: number, signal?: AbortSignal) =>
    new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, ms / 100);
      const end = (): void => {
        clearTimeout(timer);
        resolve();
      };
      signal?.addEventListener('abort', end, { once: true });
      if (signal?.aborted === true) resolve();
    }),
};
const start = (
  cluster: ReturnType<typeof createCluster>,
  handler: RunWorkerOptions['kinds'][string],
  overrides: Partial<RunWorkerOptions> = {},
) => {
  const stop = new AbortController();
  const errors: unknown[] = [];
  const done = runWorker({
    ...{
      client: cluster.client,
      name: 'gpu-1',
      kinds: { 'video.encode': handler },
      leaseSeconds: 5,
      ports,
      signal: stop.signal,
    },
    onError: (error) => errors.push(error),
    ...overrides,
  });
  const end = async (): Promise<void> => {
    stop.abort();
    await done.catch(() => undefined);
  };
  cleanups.push(end);
  return { end, done, errors };
};
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('runWorker', () => {
  it('runs claimed jobs, and reports each result with its fencing token', async () => {
    const cluster = createCluster();
    start(cluster, ({ n }) => Number(n) * 2);
    cluster.enqueue(1);
    cluster.enqueue(2);
    await vi.waitFor(() => expect(cluster.inputsOf('complete')).toHaveLength(2));
    expect(cluster.inputsOf('complete')[0]).toEqual({ id: 'worker-1', jobId: 'job00001', fence: '101', result: 2 });
    expect(cluster.inputsOf('claim')[0]).toMatchObject({
      id: 'worker-1',
      kinds: ['video.encode'],
      max: 1,
      holding: [],
    });
  });

  it('respects the concurrency limit, and lists the jobs that it holds in each claim', async () => {
    const cluster = createCluster();
    const finishers: (() => void)[] = [];
    start(cluster, () => new Promise<void>((resolve) => finishers.push(resolve)), { concurrency: 2 });
    for (const n of [1, 2, 3]) cluster.enqueue(n);
    await vi.waitFor(() => expect(finishers).toHaveLength(2));
    expect(cluster.inputsOf('claim').map(({ max }) => max)).not.toContain(3);
    finishers[0]?.();
    await vi.waitFor(() => expect(finishers).toHaveLength(3));
    expect(cluster.inputsOf('claim').at(-1)).toMatchObject({ max: 1, holding: ['job00002'] });
    for (const end of finishers) end();
  });

  it('does not run a job twice when a claim returns it again', async () => {
    const cluster = createCluster();
    let runs = 0;
    start(
      cluster,
      (_, { signal }) => {
        runs += 1;
        return untilAborted(signal);
      },
      { concurrency: 5 },
    );
    cluster.enqueue(1);
    await vi.waitFor(() => expect(runs).toBe(1));
    cluster.enqueue(1);
    cluster.enqueue(2);
    await vi.waitFor(() => expect(runs).toBe(2));
  });

  it.each([
    ['an error', new Error('no luck'), { code: 'FAILED', message: 'no luck' }, false],
    [
      'an error with a code',
      Object.assign(new Error('no disk'), { code: 'ENOSPC' }),
      { code: 'ENOSPC', message: 'no disk' },
      false,
    ],
    [
      'an error that is final',
      Object.assign(new Error('never'), { isFinal: true }),
      { code: 'FAILED', message: 'never' },
      true,
    ],
  ])('fails a job whose handler throws %s', async (_, thrown, error, isFinal) => {
    const cluster = createCluster();
    start(cluster, () => Promise.reject(thrown));
    cluster.enqueue(1);
    await vi.waitFor(() =>
      expect(cluster.inputsOf('fail')).toEqual([{ id: 'worker-1', jobId: 'job00001', fence: '101', error, isFinal }]),
    );
  });

  it('aborts a handler that times out, and a handler whose job is canceled', async () => {
    const cluster = createCluster();
    start(cluster, (_, { signal }) => untilAborted(signal), { concurrency: 2 });
    cluster.enqueue(1, { timeoutMs: 20 });
    cluster.enqueue(2);
    cluster.cancel(['job00002']);
    await vi.waitFor(() => expect(cluster.inputsOf('fail')).toHaveLength(2), { timeout: 5_000 });
    expect(
      cluster
        .inputsOf('fail')
        .map(({ jobId, error }) => [jobId, (error as { code: string }).code])
        .sort(),
    ).toEqual([
      ['job00001', 'TIMEOUT'],
      ['job00002', 'CANCELLED'],
    ]);
  });

  it('retries reporting a result until the lease is lost', async () => {
    const cluster = createCluster();
    cluster.rejectNext('complete', 'DAEMON_UNREACHABLE', 'NO_QUORUM', 'JOB_LEASE_LOST');
    const { errors } = start(cluster, () => null);
    cluster.enqueue(1);
    await vi.waitFor(() => expect(errors).toHaveLength(3));
    cluster.enqueue(2);
    await vi.waitFor(() =>
      expect(cluster.inputsOf('complete').map(({ jobId }) => jobId)).toEqual([
        'job00001',
        'job00001',
        'job00001',
        'job00002',
      ]),
    );
  });

  it('sends progress and log lines before the result', async () => {
    const cluster = createCluster();
    start(cluster, (_, { progress, log }) => {
      log('one\ntwo');
      progress({ percent: 50, message: 'half' });
      log('three', 'err');
    });
    cluster.enqueue(1);
    await vi.waitFor(() => expect(cluster.inputsOf('complete')).toHaveLength(1));
    const lines = cluster.inputsOf('progress').flatMap((overrides) => overrides.lines as { text: string }[]);
    expect(lines.map(({ text }) => text)).toEqual(['one', 'two', 'three']);
    expect(cluster.callOrder().lastIndexOf('progress')).toBeLessThan(cluster.callOrder().indexOf('complete'));
  });

  it('aborts its handlers without reporting results when its lease is lost, and registers again', async () => {
    const cluster = createCluster();
    const reasons: unknown[] = [];
    start(cluster, async (_, { signal }) => {
      await untilAborted(signal).catch((reason: Error) => reasons.push(reason.message));
      return 'late';
    });
    cluster.enqueue(1);
    await vi.waitFor(() => expect(cluster.inputsOf('claim')).toHaveLength(1));
    cluster.rejectNext('heartbeat', 'WORKER_UNKNOWN');
    await vi.waitFor(() => expect(cluster.inputsOf('register')).toHaveLength(2), { timeout: 5_000 });
    expect(reasons).toEqual(['the worker no longer holds the lease for this job']);
    expect([cluster.inputsOf('complete'), cluster.inputsOf('fail'), cluster.inputsOf('release')]).toEqual([[], [], []]);
    cluster.enqueue(2);
    await vi.waitFor(() => expect(cluster.inputsOf('claim').at(-1)).toMatchObject({ id: 'worker-2' }));
  });

  it('releases its jobs and unregisters when it is stopped', async () => {
    const cluster = createCluster();
    let isRunning = false;
    const { end } = start(cluster, (_, { signal }) => {
      isRunning = true;
      return untilAborted(signal);
    });
    cluster.enqueue(1);
    await vi.waitFor(() => expect(isRunning).toBe(true));
    await end();
    expect(cluster.inputsOf('release')).toEqual([{ id: 'worker-1', jobId: 'job00001', fence: '101' }]);
    expect(cluster.callOrder().at(-1)).toBe('unregister');
  });

  it('stops after the grace period when a handler ignores its signal', async () => {
    const cluster = createCluster();
    let isRunning = false;
    const { end } = start(
      cluster,
      () => {
        isRunning = true;
        return new Promise<never>(() => undefined);
      },
      { graceMs: 100 },
    );
    cluster.enqueue(1);
    await vi.waitFor(() => expect(isRunning).toBe(true));
    await end();
    expect(cluster.inputsOf('unregister')).toEqual([{ id: 'worker-1' }]);
  });

  it('retries when no replica responds, and gives up when access is forbidden', async () => {
    const cluster = createCluster();
    cluster.rejectNext('register', 'DAEMON_UNREACHABLE');
    start(cluster, () => 'ok');
    cluster.enqueue(1);
    await vi.waitFor(() => expect(cluster.inputsOf('complete')).toHaveLength(1));
    const other = createCluster();
    other.rejectNext('register', 'FORBIDDEN');
    await expect(start(other, () => 'ok').done).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });
});
