// @module-tag extended
import { setMaxListeners } from 'node:events';
import { JobRecordSchema } from '@quorate/core/jobs/job-record';
import { RETRY_DEFAULTS } from '@quorate/core/jobs/retry';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { createExternalRegistry } from '../external-workers/external-registry';
import { anyKind } from '../job-kind';
import { findJob } from '../store/read-store';
import { createJobsEngine } from './engine';

const NEVER = new AbortController().signal;
const QUOTA_BYTES = 4 * 1024 * 1024;
const poll = { timeout: 20_000, interval: 20 };
const { attempts, firstMs: first, factor, capMs: cap } = RETRY_DEFAULTS;

let ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.reverse()) await end();
  ends = [];
});

/** A worker whose jobs end when they are told to, and what it logs. */
const open = async (address: string) => {
  const server = await startTestEtcd({ address, flags: { quotaBackendBytes: QUOTA_BYTES } });
  const client = server.connect();
  const over = new AbortController();
  const stop = new AbortController();
  setMaxListeners(0, over.signal);
  const runs: string[] = [];
  const finish = new Map<string, (result: string) => void>();
  const said: string[] = [];
  const note = (first: unknown, message?: string) => void said.push(message ?? String(first));
  const kind = anyKind({
    kind: 'test.run',
    schema: z.object({ name: z.string() }),
    run: ({ name }, { signal }) => {
      runs.push(name);
      return new Promise<string>((resolve, reject) => {
        finish.set(name, resolve);
        signal.addEventListener('abort', () => reject(signal.reason));
      });
    },
  });
  const deps = {
    etcd: client,
    clock: systemClock,
    logger: { ...silentLogger, warn: note, info: note },
    random: Math.random,
    signal: over.signal,
  };
  const engine = createJobsEngine(deps, { replica: 'n1', concurrency: 5, ttlSeconds: 2, kinds: [kind] });
  const working = engine.work(openPass(stop.signal));
  ends.push(
    () => server.stop(),
    () => client.close(),
    async () => {
      stop.abort();
      await working;
      over.abort();
    },
  );
  const enqueue = async (name: string): Promise<string> => {
    const shared = { v: 1, kind: 'test.run', queue: 'default', createdAtMs: Date.now(), createdBy: 'ada', attempts: 0 };
    const record = JobRecordSchema.parse({ ...shared, payload: { name }, retry: { attempts, first, factor, cap } });
    const ids = await engine.enqueuer.enqueue([{ queueId: await engine.queueId('default'), priority: 5, record }]);
    await expect.poll(() => finish.has(name), poll).toBe(true);
    return ids?.[0] ?? '';
  };
  return { server, runs, said, enqueue, finish: (name: string) => finish.get(name)?.(`${name} is done`) };
};

describe('a worker from outside', () => {
  it('keeps its registration when the cluster was away, until it finds somebody who answers', async () => {
    const { server, said, enqueue } = await open('127.0.42.23');
    await enqueue('one');
    const registry = createExternalRegistry({ etcd: server.client, clock: systemClock });
    const { registration } = await registry.register({ name: 'outside', lease: 2 }, NEVER);
    server.kill();
    await expect.poll(() => said.some((line) => line.includes('cannot reach the cluster')), poll).toBe(true);
    await server.restart();
    await expect.poll(() => said.some((line) => line.includes('reconnected to the cluster')), poll).toBe(true);
    const until = Date.now() + 4_000;
    await expect.poll(() => Date.now() > until, poll).toBe(true);
    expect(await registry.find(registration.id, NEVER)).toMatchObject({ name: 'outside' });
  });
});

const jobOf = (server: TestEtcd, id: string) => findJob(server.client, id, NEVER);

describe('what a worker has finished', () => {
  it('is kept while the database is full, and written when there is room', async () => {
    const { server, runs, enqueue, finish } = await open('127.0.42.21');
    const { client } = server;
    const id = await enqueue('one');
    const put = (at: number) =>
      client.txn({ compares: [], then: [{ kind: 'put', key: `fill/${at % 4}`, value: Buffer.alloc(500_000, at) }] });
    const fill = async (): Promise<unknown> => {
      for (let at = 0; ; at += 1) {
        const refusal = await put(at).then(
          () => null,
          (error: unknown) => error,
        );
        if (refusal !== null) return refusal;
      }
    };
    expect(await fill()).toMatchObject({ code: 'NO_SPACE' });
    finish('one');
    // Longer than its lease, which others would take for its end.
    const until = Date.now() + 3_000;
    await expect.poll(() => Date.now() > until, poll).toBe(true);
    expect(await jobOf(server, id)).toMatchObject({ phase: 'running' });
    const { memberId, revision } = await client.status();
    await client.compact(revision);
    await client.defragment({ timeoutMs: 60_000 });
    await client.disarm({ memberId, kind: 'NOSPACE' });
    await expect.poll(async () => (await jobOf(server, id))?.phase, poll).toBe('succeeded');
    expect((await jobOf(server, id))?.over).toMatchObject({
      attempts: 1,
      result: 'one is done',
      history: [{ outcome: 'succeeded' }],
    });
    expect(runs).toEqual(['one']);
  });

  it('is kept while the cluster is away for longer than the lease; what ran then is handed back, and not counted', async () => {
    const { server, runs, said, enqueue, finish } = await open('127.0.42.22');
    const one = await enqueue('one');
    const two = await enqueue('two');
    server.kill();
    finish('one');
    await expect.poll(() => said.some((line) => line.includes('cannot reach the cluster')), poll).toBe(true);
    await server.restart();
    await expect.poll(async () => (await jobOf(server, one))?.phase, poll).toBe('succeeded');
    await expect.poll(() => runs, poll).toEqual(['one', 'two', 'two']);
    finish('two');
    await expect.poll(async () => (await jobOf(server, two))?.phase, poll).toBe('succeeded');
    expect((await jobOf(server, one))?.over).toMatchObject({ attempts: 1, result: 'one is done' });
    expect((await jobOf(server, two))?.over?.history?.map(({ outcome }) => outcome)).toEqual([
      'handed-back',
      'succeeded',
    ]);
  });
});
