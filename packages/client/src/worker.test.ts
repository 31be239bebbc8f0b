// Tests how a worker claims jobs, keeps its lease and stops. `worker-reports.test.ts` tests what it reports.

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { platformPorts } from './ports';
import {
  advance,
  clusterError,
  createManualHandler,
  createWorkerCluster,
  jobId,
  startWorker,
  untilAborted,
} from './testing/fake-worker-cluster';
import type { RunWorkerOptions } from './worker';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const never = () => new Promise<never>(() => undefined);

const setUp = (options: Partial<RunWorkerOptions> = {}) => {
  const cluster = createWorkerCluster();
  const manual = createManualHandler();
  return { cluster, ...manual, worker: startWorker(cluster.api, manual.handler, options) };
};

/** Returns a worker that runs job 2 and has prefetched jobs 3 and 4, because job 1 was short. */
const setUpPrefetched = async (options: Partial<RunWorkerOptions> = {}) => {
  const setup = setUp({ prefetch: 2, ...options });
  setup.cluster.enqueue(1, 5);
  await advance(5);
  setup.finish(1);
  await advance();
  expect(setup.started).toEqual([1, 2]);
  expect([...setup.cluster.claimed.keys()]).toEqual([2, 3, 4].map(jobId));
  return setup;
};

describe('claiming jobs', () => {
  it('respects the concurrency limit, and lists the jobs that it holds in each claim', async () => {
    const { cluster, started, finish } = setUp({ concurrency: 2, prefetch: 0, queues: ['gpu'] });
    cluster.enqueue(1, 4);
    await advance();
    expect(started).toEqual([1, 2]);
    finish(1);
    await advance();
    expect(started).toEqual([1, 2, 3]);
    expect(cluster.claims()).toMatchObject([
      { kinds: ['video.encode'], queues: ['gpu'], max: 2, holding: [] },
      { max: 1, holding: [jobId(2)] },
    ]);
  });

  it('serves many short jobs with few requests, and sends only renewals and long polls while idle', async () => {
    const cluster = createWorkerCluster();
    cluster.enqueue(1, 1_000);
    startWorker(cluster.api, () => null, { concurrency: 100 });
    await advance();
    expect(cluster.stored).toHaveLength(1_000);
    expect(cluster.syncs.splice(0).length).toBeLessThanOrEqual(5);
    await advance(30_000);
    expect(cluster.syncs.length).toBeLessThanOrEqual(17);
  });

  it('collects a steady stream of jobs in few requests, which also carry the reports', async () => {
    const cluster = createWorkerCluster();
    startWorker(cluster.api, () => null, { concurrency: 100 });
    for (let n = 1; n < 300; n += 2) {
      cluster.enqueue(n, n + 1);
      await advance(2);
    }
    await advance();
    expect(cluster.stored).toHaveLength(300);
    expect(cluster.syncs.length).toBeLessThanOrEqual(25);
  });

  it('also collects a steady stream of single jobs', async () => {
    const cluster = createWorkerCluster();
    startWorker(cluster.api, () => null, { concurrency: 100 });
    for (let n = 1; n <= 100; n += 1) {
      cluster.enqueue(n);
      await advance(4);
    }
    await advance();
    expect(cluster.stored).toHaveLength(100);
    expect(cluster.syncs.length).toBeLessThanOrEqual(40);
  });

  it('does not delay jobs that arrive one at a time', async () => {
    const { cluster, started } = setUp({ concurrency: 100 });
    await advance();
    for (const n of [1, 2, 3]) {
      cluster.enqueue(n);
      await advance(3);
      expect(started.at(-1)).toBe(n);
    }
  });

  it('does not run a job twice when a claim returns it again', async () => {
    const { cluster, started } = setUp({ concurrency: 5 });
    cluster.enqueue(1);
    await advance();
    cluster.enqueue(1, 2);
    await advance();
    expect(started).toEqual([1, 2]);
  });

  it('replaces an attempt when its job arrives with a new fencing token', async () => {
    const { cluster, abortReasons, finish } = setUp({ concurrency: 5 });
    cluster.enqueue(1);
    await advance();
    cluster.enqueue(1, 1, { fence: '900' });
    await advance();
    finish(1);
    await advance();
    expect(abortReasons).toEqual(['the worker no longer holds the lease for this job']);
    expect(cluster.syncs.flatMap(({ reports }) => reports)).toMatchObject([{ fence: '900', outcome: 'succeeded' }]);
  });

  it('recovers the jobs of a lost response', async () => {
    const { cluster, started } = setUp();
    cluster.beforeResponse = vi.fn().mockRejectedValueOnce(clusterError('DAEMON_UNREACHABLE'));
    cluster.enqueue(1);
    await advance(1_100);
    expect(started).toEqual([1]);
  });

  it('does not start a job that the delivering response lists as canceled', async () => {
    const { cluster, started } = setUp();
    cluster.cancelled = [jobId(1)];
    cluster.enqueue(1);
    await advance();
    expect([started, cluster.outcomes()]).toEqual([[], { 1: 'released' }]);
  });

  it.each([{ concurrency: 0 }, { concurrency: 1.5 }, { prefetch: -1 }])('rejects the option %j', async (options) => {
    const { worker } = setUp(options);
    await advance();
    expect(worker.state).toBe('INVALID_INPUT');
  });
});

describe('prefetching', () => {
  it('does not prefetch long jobs', async () => {
    const cluster = createWorkerCluster();
    cluster.enqueue(1, 20);
    startWorker(cluster.api, () => platformPorts.sleep(500), { concurrency: 2 });
    await advance(2_250);
    expect([cluster.stored.length, cluster.claimed.size]).toEqual([8, 2]);
  });

  it('releases prefetched jobs that wait too long, and stops prefetching', async () => {
    const { cluster, started } = await setUpPrefetched();
    await advance(3_000);
    expect(cluster.outcomes()).toEqual({ 1: 'succeeded', 3: 'released', 4: 'released' });
    expect([started, cluster.queued.length]).toEqual([[1, 2], 1]);
  });
});

describe('the lease', () => {
  it('is renewed while all handlers are busy', async () => {
    const { cluster, started, abortReasons } = setUp();
    cluster.enqueue(1);
    await advance(20_000);
    expect([started, abortReasons]).toEqual([[1], []]);
  });

  it('aborts the handlers when no renewal is answered, and still reports a finished result', async () => {
    const { cluster, abortReasons, finish } = setUp({ concurrency: 2 });
    cluster.enqueue(1, 2);
    await advance();
    cluster.beforeRequest = () => platformPorts.sleep(10_000);
    finish(1);
    await advance(5_500);
    expect(abortReasons).toEqual([]);
    await advance(1_000);
    expect(abortReasons).toEqual(['the worker cannot reach the cluster']);
    await advance(20_000);
    expect(cluster.outcomes()).toEqual({ 1: 'succeeded', 2: 'released' });
  });

  it('does not start a job whose response arrives after a freeze that outlasted the lease', async () => {
    const { cluster, started } = setUp();
    await advance();
    cluster.beforeResponse = (jobs) => jobs.length > 0 && vi.setSystemTime(Date.now() + 7_000);
    cluster.enqueue(1);
    await advance();
    expect([started, cluster.outcomes()]).toEqual([[], { 1: 'released' }]);
  });

  it('does not start prefetched jobs after a freeze', async () => {
    const { cluster, started, finish } = await setUpPrefetched();
    cluster.beforeRequest = never;
    vi.setSystemTime(Date.now() + 7_000);
    finish(2);
    await advance();
    expect(started).toEqual([1, 2]);
  });

  it('is replaced after it was lost, once the aborted handlers have finished without a report', async () => {
    const cluster = createWorkerCluster();
    const reasons: string[] = [];
    startWorker(cluster.api, async (_, { signal }) => {
      await untilAborted(signal).catch((reason: Error) => reasons.push(reason.message));
      await platformPorts.sleep(2_000);
      return 'late';
    });
    cluster.enqueue(1);
    await advance();
    cluster.beforeRequest = vi.fn().mockRejectedValueOnce(clusterError('WORKER_UNKNOWN'));
    await advance(3_000);
    expect(reasons).toEqual(['the worker no longer holds the lease for this job']);
    expect(cluster.count('register')).toBe(1);
    await advance(2_000);
    expect(cluster.syncs.at(-1)).toMatchObject({ id: 'worker-2', claim: { holding: [] } });
    expect(cluster.syncs.flatMap(({ reports }) => reports)).toEqual([]);
  });
});

describe('a handler that never returns', () => {
  const setUpHung = (overrides: { readonly timeoutMs?: number } = {}) => {
    const cluster = createWorkerCluster();
    const worker = startWorker(cluster.api, ({ n }) => (n === 1 ? never() : 'ok'), { graceMs: 1_000 });
    cluster.enqueue(1, 1, overrides);
    cluster.enqueue(2);
    return { cluster, worker };
  };
  const abandoned = { code: 'JOB_HANDLER_ABANDONED', data: { jobId: jobId(1) } };

  it('loses its slot after its timeout and the grace period', async () => {
    const { cluster, worker } = setUpHung({ timeoutMs: 1_000 });
    await advance(1_900);
    expect(cluster.outcomes()).toEqual({});
    await advance(1_000);
    expect(cluster.stored).toMatchObject([{ error: { code: 'TIMEOUT' }, isFinal: false }, { outcome: 'succeeded' }]);
    expect(worker.errors).toMatchObject([abandoned]);
  });

  it('loses its slot after a cancellation', async () => {
    const { cluster, worker } = setUpHung();
    await advance();
    cluster.cancelled = [jobId(1)];
    await advance(4_000);
    expect(cluster.stored).toMatchObject([{ error: { code: 'CANCELLED' } }, { outcome: 'succeeded' }]);
    expect(worker.errors).toMatchObject([abandoned]);
  });

  it('does not block the next registration after a lost lease, and leaves no timer', async () => {
    const { cluster, worker } = setUpHung({ timeoutMs: 3_600_000 });
    await advance();
    cluster.beforeRequest = vi.fn().mockRejectedValueOnce(clusterError('WORKER_UNKNOWN'));
    await advance(4_000);
    expect(cluster.outcomes()).toEqual({ 2: 'succeeded' });
    expect(worker.errors).toMatchObject([{ code: 'WORKER_UNKNOWN' }, abandoned]);
    worker.stop();
    await advance(21_000);
    expect([worker.state, vi.getTimerCount()]).toEqual(['stopped', 0]);
  });
});

describe('stopping', () => {
  it('releases its running and prefetched jobs, unregisters, and leaves no timer', async () => {
    const { cluster, worker, started, abortReasons } = await setUpPrefetched();
    worker.stop();
    await advance();
    expect([started, abortReasons]).toEqual([[1, 2], ['the worker is shutting down']]);
    expect(cluster.outcomes()).toEqual({ 1: 'succeeded', 2: 'released', 3: 'released', 4: 'released' });
    expect([worker.state, cluster.calls.at(-1), vi.getTimerCount()]).toEqual(['stopped', 'unregister', 0]);
  });

  it('resends an outcome whose request was interrupted', async () => {
    const { cluster, worker, finish } = setUp();
    cluster.enqueue(1);
    await advance();
    cluster.beforeRequest = vi.fn().mockImplementationOnce(never);
    finish(1);
    await advance();
    worker.stop();
    await advance();
    expect([worker.state, cluster.outcomes()]).toEqual(['stopped', { 1: 'succeeded' }]);
  });

  it('stops after the grace period when a handler ignores its signal', async () => {
    const cluster = createWorkerCluster();
    const worker = startWorker(cluster.api, never, { graceMs: 1_000 });
    cluster.enqueue(1);
    await advance();
    worker.stop();
    await advance(900);
    expect(worker.state).toBe('running');
    await advance(200);
    expect([worker.state, cluster.count('unregister')]).toEqual(['stopped', 1]);
  });

  it('stops when the cluster is silent', async () => {
    const { cluster, worker } = await setUpPrefetched();
    cluster.beforeRequest = never;
    worker.stop();
    await advance(10_100);
    expect(worker.state).toBe('stopped');
  });

  it('drains: releases prefetched jobs, and keeps its lease until the handlers have finished', async () => {
    const { cluster, worker, started, abortReasons, finish } = await setUpPrefetched();
    worker.drain();
    await advance();
    expect(cluster.outcomes()).toEqual({ 1: 'succeeded', 3: 'released', 4: 'released' });
    await advance(20_000);
    expect([worker.state, abortReasons]).toEqual(['running', []]);
    finish(2);
    await advance();
    expect([worker.state, cluster.outcomes()[2], started]).toEqual(['stopped', 'succeeded', [1, 2]]);
  });

  it('releases the jobs of the claim that a drain interrupts, and aborts the handlers on a later stop', async () => {
    const { cluster, worker, started } = setUp({ concurrency: 2 });
    cluster.enqueue(1);
    await advance();
    cluster.beforeResponse = vi.fn().mockImplementationOnce(never);
    cluster.enqueue(2);
    await advance();
    worker.drain();
    await advance();
    expect([started, cluster.outcomes()]).toEqual([[1], { 2: 'released' }]);
    worker.stop();
    await advance();
    expect([worker.state, cluster.outcomes()[1]]).toEqual(['stopped', 'released']);
  });
});

describe('request errors', () => {
  it('retries the registration when no replica responds, even if the error callback throws', async () => {
    const cluster = createWorkerCluster();
    cluster.beforeRequest = vi.fn().mockRejectedValueOnce(clusterError('DAEMON_UNREACHABLE'));
    const onError = vi.fn(() => JSON.parse('not JSON'));
    startWorker(cluster.api, () => 'ok', { onError });
    cluster.enqueue(1);
    await advance(1_100);
    expect([onError.mock.calls.length, cluster.outcomes()]).toEqual([1, { 1: 'succeeded' }]);
  });

  describe.each(['register', 'sync'] as const)('of %s', (procedure) => {
    const setUpFailing = (error: Error) => {
      const cluster = createWorkerCluster();
      cluster.beforeRequest = (called) => called === procedure && Promise.reject(error);
      return { cluster, worker: startWorker(cluster.api, never, { leaseSeconds: 30 }) };
    };

    it.each(['FORBIDDEN', 'UNAUTHENTICATED', 'INVALID_INPUT'] as const)('gives up after %s', async (code) => {
      const { worker } = setUpFailing(clusterError(code));
      await advance();
      expect([worker.state, worker.errors.length]).toEqual([code, 1]);
    });

    it('waits for as long as an overloaded cluster asks', async () => {
      const { cluster } = setUpFailing(clusterError('TOO_MANY_UPDATES', { retryAfterSeconds: 3 }));
      await advance(2_900);
      expect(cluster.count(procedure)).toBe(1);
      await advance(200);
      expect(cluster.count(procedure)).toBe(2);
    });
  });

  it('starts no prefetched job after a fatal error', async () => {
    const { cluster, worker, started, finish } = await setUpPrefetched();
    cluster.beforeRequest = (_, input) => input?.claim && Promise.reject(clusterError('FORBIDDEN'));
    finish(2);
    await advance();
    expect([worker.state, started]).toEqual(['FORBIDDEN', [1, 2, 3]]);
    expect(cluster.outcomes()).toEqual({ 1: 'succeeded', 2: 'succeeded', 3: 'released', 4: 'released' });
  });
});
