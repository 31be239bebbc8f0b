// Tests the health endpoints of an in-process replica while signals pause or kill its etcd process.

import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keepEtcdFrozen } from './testing/keep-frozen';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.24.174', 'n0');
  await replica.serve();
});
afterAll(() => replica?.remove());

const get = async (path: string) => {
  const { status, json } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080${path}` });
  return { status, json };
};
const signalEtcd = async (signal: NodeJS.Signals) => {
  process.kill(JSON.parse(await readFile(`${replica.dataDir}/etcd.pid`, 'utf8')).pid, signal);
};

describe('health endpoints', () => {
  it('report a healthy replica as live, ready, leader and having quorum', async () => {
    expect((await get('/healthz')).status).toBe(200);
    expect((await get('/readyz')).status).toBe(200);
    expect((await get('/v1/health/leader')).status).toBe(200);
    expect((await get('/v1/health/quorum')).status).toBe(200);
  });

  it('promptly report the replica as live but not ready while etcd hangs', { tags: ['extended'] }, async () => {
    keepEtcdFrozen();
    await signalEtcd('SIGSTOP');
    try {
      const ready = await get('/readyz');
      expect(ready).toMatchObject({
        status: 503,
        json: { reason: expect.stringContaining('etcd on this host is too slow') },
      });
      expect((await get('/healthz')).status).toBe(200);
      expect((await get('/v1/health/leader')).status).not.toBe(200);
    } finally {
      await signalEtcd('SIGCONT');
    }
    await expect.poll(async () => (await get('/readyz')).status, { timeout: 10_000 }).toBe(200);
  });

  it('report the replica as ready but slow when etcd responds late', { tags: ['extended'] }, async () => {
    await signalEtcd('SIGSTOP');
    const responses = Promise.all([get('/readyz'), get('/v1/health/quorum')]);
    // This pause is the injected fault.
    await sleep(2_500);
    await signalEtcd('SIGCONT');
    const slow = { status: 200, json: { status: 'ok', reason: expect.stringMatching(/^slow: /) } };
    expect(await responses).toEqual([slow, slow]);
  });

  it('report the replica as ready again after a killed etcd has been restarted', { tags: ['extended'] }, async () => {
    await signalEtcd('SIGKILL');
    await expect.poll(async () => (await get('/readyz')).status, { interval: 10 }).toBe(503);
    await expect.poll(async () => (await get('/readyz')).status, { timeout: 20_000 }).toBe(200);
  });
});
