/**
 * Tests backpressure on an in-process replica. While its etcd is frozen, excess writes are rejected instead of waiting.
 */
// @module-tag extended
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { InitOutputSchema } from '@quorate/core/api/access';
import { WINDOW_START } from '@quorate/core/backpressure/adaptive-window';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { METRICS_PATH } from '../api/rest/metrics-exposition';
import { keepEtcdFrozen } from './testing/keep-frozen';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const URL = 'http://127.0.49.31:8080';
const CALLERS = WINDOW_START + 100;
let replica: LocalReplica;
let token: string;
let etcdPid = 0;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.49.31', 'n0');
  await replica.serve();
  const user = { userName: 'ada', displayName: 'Ada', password: 'quartz-lantern-forty-two' };
  const initResult = InitOutputSchema.parse(
    await replica.call('mutation', 'access.init', { ...user, apiToken: { name: 'ci', role: 'operator' } }),
  );
  token = initResult.apiToken?.plaintext ?? '';
  etcdPid = JSON.parse(await readFile(join(replica.dataDir, 'etcd.pid'), 'utf8')).pid;
}, 60_000);
afterAll(async () => {
  if (etcdPid > 0) thaw(etcdPid);
  await replica?.remove();
});

const post = async (path: string, body: unknown, method = 'POST') => {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const response = await fetch(URL + path, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  const code = response.ok ? null : ProblemSchema.parse(JSON.parse(text)).code;
  return { status: response.status, code, retryAfter: response.headers.get('retry-after') };
};
const enqueue = () => post('/v1/jobs', { kind: 'http.request', payload: { url: 'http://192.0.2.1/' }, delay: '1h' });
const readMetric = async (name: string): Promise<number> => {
  const text = await (await fetch(URL + METRICS_PATH, { headers: { authorization: `Bearer ${token}` } })).text();
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
};

it('rejects writes beyond the window with TOO_MANY_UPDATES, still admits administrative writes, and recovers', async () => {
  expect((await enqueue()).status).toBe(202);
  expect([await readMetric('quorate_write_window_size'), await readMetric('quorate_write_queue_size')]).toEqual([
    WINDOW_START,
    0,
  ]);

  keepEtcdFrozen();
  await freeze(etcdPid);
  const completedCodes: string[] = [];
  const pendingResponses = Array.from({ length: CALLERS }, async () => {
    const response = await enqueue();
    completedCodes.push(response.code ?? 'none');
    return response;
  });
  // Rejected requests do not wait for the admitted ones, whose writes take seconds to fail.
  await expect.poll(() => completedCodes, { timeout: 15_000 }).toContain('TOO_MANY_UPDATES');
  const adminResult = await replica
    .call('mutation', 'queues.change', { name: 'mail', cluster: 3 })
    .catch((error: unknown) => String(error));
  expect(adminResult).not.toContain('TOO_MANY_UPDATES');

  const responses = await Promise.all(pendingResponses);
  const rejected = responses.filter(({ code }) => code === 'TOO_MANY_UPDATES');
  expect(rejected.length).toBeGreaterThan(0);
  for (const { status, retryAfter } of rejected) expect([status, Number(retryAfter) > 0]).toEqual([429, true]);
  // Requests within the window fail with the actual cluster error.
  for (const { status, code } of responses) if (code !== 'TOO_MANY_UPDATES') expect([503, 504]).toContain(status);

  thaw(etcdPid);
  await expect.poll(async () => (await enqueue()).status, { timeout: 20_000, interval: 200 }).toBe(202);
  expect(await readMetric('quorate_write_refused_total')).toBeGreaterThanOrEqual(rejected.length);
  expect(await readMetric('quorate_write_window_size')).toBeLessThan(WINDOW_START);
  expect(await readMetric('quorate_write_queue_size')).toBe(0);
}, 60_000);

it('changes a queue over REST, and records the changes in the audit log', async () => {
  const queue = await post('/v1/queues/mail', { cluster: 5, replica: 2 }, 'PATCH');
  expect(queue.status).toBe(200);
  expect(await post('/v1/queues/mail/pause', {})).toMatchObject({ status: 200 });
  expect(await post('/v1/queues/mail/drain', { wait: '1s' })).toMatchObject({ status: 200 });
  expect(await post('/v1/queues/mail/resume', {})).toMatchObject({ status: 200 });
  expect(await post('/v1/queues/nowhere/pause', {})).toMatchObject({ status: 404, code: 'NOT_FOUND' });
  expect(await post('/v1/queues/mail', { cluster: 0 }, 'PATCH')).toMatchObject({ status: 400, code: 'INVALID_INPUT' });
  const audit = JSON.stringify(await replica.call('query', 'audit.list', {}));
  for (const action of ['queues.change', 'queues.pause', 'queues.drain', 'queues.resume'])
    expect(audit).toContain(action);
  expect(audit).toContain('\\"cluster\\":5');
});
