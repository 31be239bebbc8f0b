/** Tests the fencing tokens that an external worker receives when the data in a real etcd is replaced. */

import { setMaxListeners } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EnqueueJobSchema } from '@quorate/core/api/jobs';
import { ClaimJobsInputSchema } from '@quorate/core/api/workers';
import { HOUR_MS } from '@quorate/core/units';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createExternalWorkers } from '../external-workers/external-workers';
import { createJobsEngine } from '../queue/engine';
import { createJobsService } from '../queue/jobs-service';
import { startFencing } from './service';

let server: ServiceEtcd;
let root: string;
let stops: (() => Promise<void>)[] = [];

const replaceData = async (): Promise<void> => {
  await Promise.all(stops.map((stop) => stop()));
  stops = [];
  await server.clear();
};
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.193.1' });
  root = await mkdtemp(join(tmpdir(), 'quorate-fencing-'));
});
afterEach(replaceData);
afterAll(async () => {
  await server?.stop();
  await rm(root, { recursive: true, force: true });
});

type Options = {
  readonly dataDir?: string;
  readonly generation?: number;
  readonly skewMs?: number;
  readonly isStale?: boolean;
};

/** A replica's fencing module and job queue. With `isStale`, the queue keeps the first offset that it has read. */
const startReplica = async (
  replica: string,
  { generation = 1, skewMs = 0, isStale = false, ...options }: Options = {},
) => {
  const shutdown = new AbortController();
  const stopping = new AbortController();
  const { signal } = shutdown;
  setMaxListeners(0, signal);
  const dataDir = options.dataDir ?? (await mkdtemp(join(root, replica)));
  const clock = { now: () => Date.now() + skewMs, settled: async () => undefined };
  const etcd = server.client;
  const fencing = startFencing({
    etcd,
    generation,
    logger,
    signal,
    clock,
    paths: { dataDir },
    untilServing: async () => undefined,
  });
  await fencing.ready(signal);

  const firstOffset = fencing.current();
  const deps = { etcd, clock: systemClock, logger, random: Math.random, signal };
  const engine = createJobsEngine(
    { ...deps, fenceOffset: isStale ? () => firstOffset : fencing.current },
    { replica, concurrency: 1, ttlSeconds: 10, kinds: [] },
  );
  const working = engine.work(createTestPass(stopping.signal));
  stops.push(async () => {
    stopping.abort();
    await working;
    shutdown.abort();
  });
  const jobs = createJobsService({ ...deps, engine, replica });
  const workers = createExternalWorkers({ ...deps, engine, replica, canClaim: () => true });
  const claim = (id: string, wait = 20) =>
    workers.claim(ClaimJobsInputSchema.parse({ id, kinds: ['test.held'], wait, holding: [] }), {
      signal,
      closing: signal,
    });
  const enqueueForNewWorker = async (): Promise<string> => {
    await jobs.enqueue([EnqueueJobSchema.parse({ kind: 'test.held' })], {
      by: 'ada',
      identity: 'ada',
      idempotencyKey: null,
      signal,
    });
    return (await workers.register({ name: 'holder', lease: 60 }, signal)).id;
  };
  const nextFence = async (): Promise<bigint> => BigInt((await claim(await enqueueForNewWorker()))[0]?.fence ?? -1);
  return { dataDir, fencing, workers, signal, claim, enqueueForNewWorker, nextFence };
};

describe('fencing tokens', { timeout: 60_000 }, () => {
  it('increase when the data is replaced on a new host without a floor file', async () => {
    const before = await (await startReplica('n1', { generation: 2, skewMs: -HOUR_MS })).nextFence();
    await replaceData();
    expect(await (await startReplica('n2', { generation: 2 })).nextFence()).toBeGreaterThan(before + 1_000_000_000n);
  });

  it('increase when the data is replaced and the clock has gone back', async () => {
    const { dataDir, nextFence } = await startReplica('n1');
    const before = await nextFence();
    await replaceData();
    expect(await (await startReplica('n1', { dataDir, generation: 2, skewMs: -HOUR_MS })).nextFence()).toBeGreaterThan(
      before,
    );
  });

  it('exceed a token that a node holds, on every replica, unless that token is implausibly high', async () => {
    const n1 = await startReplica('n1');
    const n2 = await startReplica('n2');
    const held = BigInt(Date.now() + HOUR_MS) * 1_000n;
    await n1.fencing.raiseAbove(10n ** 19n);
    expect(await n2.nextFence()).toBeLessThan(held);
    await n1.fencing.raiseAbove(held);
    expect(await n2.nextFence()).toBeGreaterThan(held);
  });

  it('are not issued by a replica that has missed a change of the offset', async () => {
    const stale = await startReplica('n1', { isStale: true });
    const n2 = await startReplica('n2', { skewMs: HOUR_MS });
    const worker = await stale.enqueueForNewWorker();
    expect(await stale.claim(worker, 1)).toEqual([]);
    expect(await n2.claim(worker)).toHaveLength(1);
  });

  it('stay valid for an attempt that began before the offset changed, but are not handed out again', async () => {
    const n1 = await startReplica('n1');
    const finishing = await n1.enqueueForNewWorker();
    const forgetful = await n1.enqueueForNewWorker();
    const [completedJob] = await n1.claim(finishing);
    const [undeliveredJob] = await n1.claim(forgetful);
    const n2 = await startReplica('n2', { skewMs: HOUR_MS });

    await n2.workers.end(
      {
        id: finishing,
        jobId: completedJob?.job.id ?? '',
        fence: completedJob?.fence ?? '',
        end: { kind: 'succeeded', result: null },
      },
      n2.signal,
    );
    const [reclaimed] = await n2.claim(forgetful);
    expect([reclaimed?.job.id, reclaimed?.attempt]).toEqual([undeliveredJob?.job.id, 1]);
    expect(BigInt(reclaimed?.fence ?? 0)).toBeGreaterThan(n2.fencing.current()?.floor ?? 0n);
  });
});
