/** Back-pressure of a real replica: its etcd stands still, and callers are told instead of kept waiting. */
// @module-tag extended
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { InitOutputSchema } from '@quorate/core/api/access';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { WINDOW_START } from '@quorate/core/pressure/adaptive-window';
import { freeze, thaw } from '@quorate/etcd/testing/freeze';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { METRICS_PATH } from '../api/rest/metrics-exposition';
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
  const made = InitOutputSchema.parse(
    await replica.call('mutation', 'access.init', { ...user, apiToken: { name: 'ci', role: 'operator' } }),
  );
  token = made.apiToken?.plaintext ?? '';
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
const metric = async (name: string): Promise<number> => {
  const text = await (await fetch(URL + METRICS_PATH, { headers: { authorization: `Bearer ${token}` } })).text();
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
};

it('over the window answers at once with TOO_MANY_UPDATES, keeps the lane of administrators open, and recovers', async () => {
  expect((await enqueue()).status).toBe(202);
  expect([await metric('quorate_write_window_size'), await metric('quorate_write_queue_size')]).toEqual([
    WINDOW_START,
    0,
  ]);

  await freeze(etcdPid);
  const order: string[] = [];
  const answers = Array.from({ length: CALLERS }, async () => {
    const answer = await enqueue();
    order.push(answer.code ?? 'none');
    return answer;
  });
  // Those who are refused do not wait for those who were let in, whose writes take seconds to fail.
  await expect.poll(() => order, { timeout: 15_000 }).toContain('TOO_MANY_UPDATES');
  const byAdministrator = await replica
    .call('mutation', 'queues.change', { name: 'mail', cluster: 3 })
    .catch((error: unknown) => String(error));
  expect(byAdministrator).not.toContain('TOO_MANY_UPDATES');

  const all = await Promise.all(answers);
  const refused = all.filter(({ code }) => code === 'TOO_MANY_UPDATES');
  expect(refused.length).toBeGreaterThan(0);
  for (const { status, retryAfter } of refused) expect([status, Number(retryAfter) > 0]).toEqual([429, true]);
  // Those within the window are told what is wrong with the cluster.
  for (const { status, code } of all) if (code !== 'TOO_MANY_UPDATES') expect([503, 504]).toContain(status);

  thaw(etcdPid);
  await expect.poll(async () => (await enqueue()).status, { timeout: 20_000, interval: 200 }).toBe(202);
  expect(await metric('quorate_write_refused_total')).toBeGreaterThanOrEqual(refused.length);
  expect(await metric('quorate_write_window_size')).toBeLessThan(WINDOW_START);
  expect(await metric('quorate_write_queue_size')).toBe(0);
}, 60_000);

it('changes a queue over REST, and writes down who did', async () => {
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
