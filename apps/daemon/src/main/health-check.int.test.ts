import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { requestJson } from '@quorate/kit/http-json';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let replica: LocalReplica;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.24.174', 'n0');
  await replica.serve();
});
afterAll(() => replica?.remove());

const ask = async (path: string) => {
  const { status, json } = await requestJson({ method: 'GET', url: `http://${replica.address}:8080${path}` });
  return { status, json };
};
const etcd = async (signal: NodeJS.Signals) => {
  process.kill(JSON.parse(await readFile(`${replica.dataDir}/etcd.pid`, 'utf8')).pid, signal);
};

describe('the health of a replica', () => {
  it('is asked of etcd each time: it serves, leads and has quorum', async () => {
    expect((await ask('/healthz')).status).toBe(200);
    expect((await ask('/readyz')).status).toBe(200);
    expect((await ask('/v1/health/leader')).status).toBe(200);
    expect((await ask('/v1/health/quorum')).status).toBe(200);
  });

  it('is live and not ready while its etcd hangs, and says so in bounded time', { tags: ['extended'] }, async () => {
    await etcd('SIGSTOP');
    try {
      const ready = await ask('/readyz');
      expect(ready).toMatchObject({
        status: 503,
        json: { reason: expect.stringContaining('etcd on this replica is too slow') },
      });
      expect((await ask('/healthz')).status).toBe(200);
      expect((await ask('/v1/health/leader')).status).not.toBe(200);
    } finally {
      await etcd('SIGCONT');
    }
    await expect.poll(async () => (await ask('/readyz')).status, { timeout: 10_000 }).toBe(200);
  });

  it('is ready, and says that it is slow, when its etcd answers late', { tags: ['extended'] }, async () => {
    await etcd('SIGSTOP');
    const answers = Promise.all([ask('/readyz'), ask('/v1/health/quorum')]);
    // This pause is the injected fault.
    await sleep(2_500);
    await etcd('SIGCONT');
    const slow = { status: 200, json: { status: 'ok', reason: expect.stringMatching(/^slow: /) } };
    expect(await answers).toEqual([slow, slow]);
  });

  it('comes back by itself when etcd was killed', { tags: ['extended'] }, async () => {
    await etcd('SIGKILL');
    await expect.poll(async () => (await ask('/readyz')).status, { interval: 10 }).toBe(503);
    await expect.poll(async () => (await ask('/readyz')).status, { timeout: 20_000 }).toBe(200);
  });
});
