import type { ClaimedJob } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type RunWorkerOptions, runWorker } from './worker';
import type { WorkerApi } from './worker-api';

type Told = { readonly call: string; readonly input: Record<string, unknown> };

/** A cluster with one queue of claimed jobs to give. */
const createCluster = () => {
  const told: Told[] = [];
  const refusals = new Map<string, AppError[]>();
  const jobs: ClaimedJob[] = [];
  let registered = 0;
  let cancelled: string[] = [];
  let wake: () => void = () => undefined;
  const call = (name: string, answer: (input: never, signal?: AbortSignal) => unknown) => ({
    mutate: async (input: object, options?: { signal?: AbortSignal }) => {
      told.push({ call: name, input: { ...input } });
      const refusal = refusals.get(name)?.shift();
      if (refusal !== undefined) throw refusal;
      return answer(input as never, options?.signal);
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
    told: (name: string) => told.filter((one) => one.call === name).map(({ input }) => input),
    order: () => told.map((one) => one.call),
    give: (n: number, part: Partial<ClaimedJob> = {}) => {
      const job = { id: `job0000${n}`, kind: 'video.encode', payload: { n } } as unknown as ClaimedJob['job'];
      jobs.push({ job, attempt: 1, fence: String(100 + n), timeoutMs: null, ...part });
      wake();
    },
    refuse: (name: string, ...codes: AppError['code'][]) =>
      refusals.set(
        name,
        codes.map((code) => new AppError(code, { message: 'refused' })),
      ),
    cancel: (ids: string[]) => {
      cancelled = ids;
    },
  };
};

let ends: (() => Promise<void>)[] = [];
afterEach(async () => {
  await Promise.all(ends.map((end) => end()));
  ends = [];
});

/** Sleeps take a hundredth of their time. */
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
  part: Partial<RunWorkerOptions> = {},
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
    ...part,
  });
  const end = async (): Promise<void> => {
    stop.abort();
    await done.catch(() => undefined);
  };
  ends.push(end);
  return { end, done, errors };
};
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

describe('a worker', () => {
  it('runs what it claims, and answers with the result under the fence', async () => {
    const cluster = createCluster();
    start(cluster, ({ n }) => Number(n) * 2);
    cluster.give(1);
    cluster.give(2);
    await vi.waitFor(() => expect(cluster.told('complete')).toHaveLength(2));
    expect(cluster.told('complete')[0]).toEqual({ id: 'worker-1', jobId: 'job00001', fence: '101', result: 2 });
    expect(cluster.told('claim')[0]).toMatchObject({ id: 'worker-1', kinds: ['video.encode'], max: 1, holding: [] });
  });

  it('runs no more at once than it may, and says what it holds', async () => {
    const cluster = createCluster();
    const open: (() => void)[] = [];
    start(cluster, () => new Promise<void>((resolve) => open.push(resolve)), { concurrency: 2 });
    for (const n of [1, 2, 3]) cluster.give(n);
    await vi.waitFor(() => expect(open).toHaveLength(2));
    expect(cluster.told('claim').map(({ max }) => max)).not.toContain(3);
    open[0]?.();
    await vi.waitFor(() => expect(open).toHaveLength(3));
    expect(cluster.told('claim').at(-1)).toMatchObject({ max: 1, holding: ['job00002'] });
    for (const end of open) end();
  });

  it('does not run a job twice that it is told of again', async () => {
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
    cluster.give(1);
    await vi.waitFor(() => expect(runs).toBe(1));
    cluster.give(1);
    cluster.give(2);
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
    cluster.give(1);
    await vi.waitFor(() =>
      expect(cluster.told('fail')).toEqual([{ id: 'worker-1', jobId: 'job00001', fence: '101', error, isFinal }]),
    );
  });

  it('aborts a handler whose time is over, and one whose job is cancelled', async () => {
    const cluster = createCluster();
    start(cluster, (_, { signal }) => untilAborted(signal), { concurrency: 2 });
    cluster.give(1, { timeoutMs: 20 });
    cluster.give(2);
    cluster.cancel(['job00002']);
    await vi.waitFor(() => expect(cluster.told('fail')).toHaveLength(2), { timeout: 5_000 });
    expect(
      cluster
        .told('fail')
        .map(({ jobId, error }) => [jobId, (error as { code: string }).code])
        .sort(),
    ).toEqual([
      ['job00001', 'TIMEOUT'],
      ['job00002', 'CANCELLED'],
    ]);
  });

  it('answers again until it is heard, and not when the claim is lost', async () => {
    const cluster = createCluster();
    cluster.refuse('complete', 'DAEMON_UNREACHABLE', 'NO_QUORUM', 'JOB_LEASE_LOST');
    const { errors } = start(cluster, () => null);
    cluster.give(1);
    await vi.waitFor(() => expect(errors).toHaveLength(3));
    cluster.give(2);
    await vi.waitFor(() =>
      expect(cluster.told('complete').map(({ jobId }) => jobId)).toEqual([
        'job00001',
        'job00001',
        'job00001',
        'job00002',
      ]),
    );
  });

  it('tells progress and lines before the end', async () => {
    const cluster = createCluster();
    start(cluster, (_, { progress, log }) => {
      log('one\ntwo');
      progress({ percent: 50, message: 'half' });
      log('three', 'err');
    });
    cluster.give(1);
    await vi.waitFor(() => expect(cluster.told('complete')).toHaveLength(1));
    const lines = cluster.told('progress').flatMap((part) => part.lines as { text: string }[]);
    expect(lines.map(({ text }) => text)).toEqual(['one', 'two', 'three']);
    expect(cluster.order().lastIndexOf('progress')).toBeLessThan(cluster.order().indexOf('complete'));
  });

  it('aborts its handlers when its lease is lost, says nothing for them, and registers anew', async () => {
    const cluster = createCluster();
    const reasons: unknown[] = [];
    start(cluster, async (_, { signal }) => {
      await untilAborted(signal).catch((reason: Error) => reasons.push(reason.message));
      return 'late';
    });
    cluster.give(1);
    await vi.waitFor(() => expect(cluster.told('claim')).toHaveLength(1));
    cluster.refuse('heartbeat', 'WORKER_UNKNOWN');
    await vi.waitFor(() => expect(cluster.told('register')).toHaveLength(2), { timeout: 5_000 });
    expect(reasons).toEqual(['the worker no longer holds the lease for this job']);
    expect([cluster.told('complete'), cluster.told('fail'), cluster.told('release')]).toEqual([[], [], []]);
    cluster.give(2);
    await vi.waitFor(() => expect(cluster.told('claim').at(-1)).toMatchObject({ id: 'worker-2' }));
  });

  it('hands back what it has when it is stopped, and ends its registration', async () => {
    const cluster = createCluster();
    let isRunning = false;
    const { end } = start(cluster, (_, { signal }) => {
      isRunning = true;
      return untilAborted(signal);
    });
    cluster.give(1);
    await vi.waitFor(() => expect(isRunning).toBe(true));
    await end();
    expect(cluster.told('release')).toEqual([{ id: 'worker-1', jobId: 'job00001', fence: '101' }]);
    expect(cluster.order().at(-1)).toBe('unregister');
  });

  it('does not wait for ever for a handler that does not heed', async () => {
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
    cluster.give(1);
    await vi.waitFor(() => expect(isRunning).toBe(true));
    await end();
    expect(cluster.told('unregister')).toEqual([{ id: 'worker-1' }]);
  });

  it('goes on when no replica answers, and gives up when it may not work', async () => {
    const cluster = createCluster();
    cluster.refuse('register', 'DAEMON_UNREACHABLE');
    start(cluster, () => 'ok');
    cluster.give(1);
    await vi.waitFor(() => expect(cluster.told('complete')).toHaveLength(1));
    const other = createCluster();
    other.refuse('register', 'FORBIDDEN');
    await expect(start(other, () => 'ok').done).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });
});
