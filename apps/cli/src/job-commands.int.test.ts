/** The commands about work against a real replica: jobs that run, fail, wait and come again, and the same over /v1/tasks. */
// @module-tag extended
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Job } from '@quorate/core/api/jobs';
import { createHost, type Host, openQuorated, type Quorated } from '@quorate/daemon/cli/testing/quorated';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const ADDRESS = '127.0.51.10';

let quorated: Quorated;
let host: Host;
let hook: Server;
let url = '';
/** What the hook answers with: a job is as good as this. */
let answer = 200;
/** Requests that wait until the test lets them go. */
const held: (() => void)[] = [];
let holds = false;

beforeAll(async () => {
  hook = createServer((_request, response) => {
    const end = () => response.writeHead(answer).end('{"heard":true}');
    if (holds) held.push(end);
    else end();
  });
  await new Promise<void>((resolve) => hook.listen(0, '127.0.51.20', resolve));
  url = `http://127.0.51.20:${(hook.address() as AddressInfo).port}/`;
  quorated = await openQuorated();
  host = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
  await appendFile(host.configFile, 'workers: { http_allow_local: true }\n');
  await quorated.serve(host.configFile).ready();
});
afterAll(async () => {
  for (const end of held) end();
  hook?.close();
  await quorated?.remove();
});

const quorate = (...args: readonly string[]) =>
  runCommand(['--socket', join(host.dataDir, 's'), ...args], { now: Date.now });
const json = async <T>(...args: readonly string[]): Promise<T> => {
  const { status, out, err } = await quorate(...args, '--json');
  if (status !== 0) throw new Error(`quorate ${args.join(' ')} ended with ${status}: ${err}`);
  return JSON.parse(out) as T;
};
const enqueue = async (...options: readonly string[]): Promise<string> =>
  (await json<{ job: Job }>('job', 'enqueue', 'http.request', '--payload', JSON.stringify({ url }), ...options)).job.id;

describe('quorate job', () => {
  it('takes a job in, waits for its end, and shows what became of it', async () => {
    answer = 200;
    const id = await enqueue('--queue', 'hooks');
    const waited = await quorate('job', 'wait', id, '--timeout', '20s');
    expect([waited.status, waited.out]).toEqual([0, expect.stringMatching(new RegExp(`^${id}  succeeded`))]);
    const shown = await quorate('job', 'show', id);
    expect(shown.out).toMatch(
      /kind +http\.request\nqueue +hooks, priority 5\nphase +succeeded\nattempts +1 of [\s\S]*ATTEMPT +REPLICA[\s\S]*1 +n1 .*succeeded/,
    );
    expect((await quorate('job', 'logs', id, '--follow')).status).toBe(0);
    expect(
      (await json<{ jobs: Job[] }>('job', 'list', '--phase', 'succeeded', '--queue', 'hooks')).jobs.map(
        (one) => one.id,
      ),
    ).toEqual([id]);
    expect((await quorate('queue', 'list')).out).toMatch(/hooks +active/);
  });

  it('ends with 10 for a job that failed, which a retry lets succeed, and deletes its record', async () => {
    answer = 500;
    const failed = await quorate(
      'job',
      'enqueue',
      'http.request',
      '--payload',
      JSON.stringify({ url }),
      '--attempts',
      '1',
      '--wait',
    );
    expect([failed.status, failed.err]).toEqual([10, expect.stringContaining('error JOB_FAILED')]);
    const id = failed.out.split(' ')[0] ?? '';
    answer = 200;
    expect((await quorate('job', 'retry', id)).status).toBe(0);
    expect((await quorate('job', 'wait', id, '--timeout', '20s')).status).toBe(0);
    expect((await quorate('job', 'delete', id)).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('job', 'delete', id, '--yes')).out).toContain(`deleted ${id}`);
    expect((await quorate('job', 'show', id)).status).toBe(65);
  });

  it('cancels what waits and what runs, and refuses what is over', async () => {
    const later = await enqueue('--delay', '1h');
    expect((await quorate('job', 'list', '--phase', 'scheduled')).out).toMatch(
      new RegExp(`${later} .* in (1 h|59 min)`),
    );
    holds = true;
    const running = await enqueue();
    await expect.poll(() => held.length, { timeout: 20_000 }).toBe(1);
    holds = false;
    expect(await quorate('job', 'cancel', later, running)).toMatchObject({
      status: 0,
      out: expect.stringContaining(`${later} is cancelled`),
    });
    expect((await quorate('job', 'wait', running, later)).status).toBe(11);
    expect((await quorate('job', 'cancel', later)).err).toContain('JOB_NOT_ALLOWED');
  });

  it('enqueues a file once, however often it is told to with the same key', async () => {
    const file = join(quorated.directory, 'jobs.jsonl');
    const lines = Array.from({ length: 1_500 }, (_, n) =>
      JSON.stringify({ kind: 'http.request', queue: 'bulk', delay: '1h', payload: { url: `${url}${n}` } }),
    );
    await writeFile(file, lines.join('\n'));
    expect((await quorate('job', 'enqueue', '--file', file, '--idempotency-key', 'import')).out).toBe(
      'enqueued 1500 jobs\n',
    );
    expect((await quorate('job', 'enqueue', '--file', file, '--idempotency-key', 'import')).out).toBe(
      'enqueued 0 jobs; skipped 1500 duplicates\n',
    );
    const all = await json<{ jobs: Job[] }>('job', 'list', '--queue', 'bulk', '--all');
    expect(new Set(all.jobs.map((one) => one.id)).size).toBe(1_500);
  });
});

describe('quorate queue and schedule', () => {
  it('a paused queue begins nothing until it goes on', async () => {
    expect((await quorate('queue', 'set', 'slow', '--cluster-limit', '1')).out).toMatch(/cluster concurrency +1\n/);
    expect((await quorate('queue', 'pause', 'slow')).status).toBe(0);
    const id = await enqueue('--queue', 'slow');
    expect((await quorate('queue', 'drain', 'slow')).out).toBe('queue slow is paused and has no running jobs\n');
    expect((await quorate('job', 'wait', id, '--timeout', '500ms')).status).toBe(75);
    expect((await quorate('queue', 'resume', 'slow')).status).toBe(0);
    expect((await quorate('job', 'wait', id, '--timeout', '20s')).status).toBe(0);
  });

  it('a schedule makes jobs by itself and when it is told to, until it is paused and removed', async () => {
    const made = await quorate(
      'schedule',
      'set',
      'often',
      '--every',
      '1s',
      '--kind',
      'http.request',
      '--payload',
      JSON.stringify({ url }),
      '--queue',
      'ticks',
    );
    expect([made.status, made.err]).toEqual([0, '']);
    const ticked = async () => (await json<{ jobs: Job[] }>('job', 'list', '--queue', 'ticks')).jobs.length;
    await expect.poll(ticked, { timeout: 30_000 }).toBeGreaterThan(0);
    expect((await quorate('schedule', 'pause', 'often')).out).toMatch(/^often {2}every 1s {2}paused/);
    expect((await quorate('schedule', 'run', 'often', '--wait')).status).toBe(0);
    expect((await quorate('schedule', 'list')).out).toMatch(/often +every 1s +http\.request +paused/);
    expect((await quorate('schedule', 'delete', 'often', '--yes')).out).toBe('deleted schedule often\n');
    expect((await quorate('schedule', 'show', 'often')).status).toBe(65);
  });
});

describe('/v1/tasks', () => {
  it('is /v1/jobs under another name: enqueue, list, show, log, cancel', async () => {
    const made = await quorated.run(
      'init',
      '--user',
      'ada',
      '--api-token',
      join(quorated.directory, 'token'),
      '--config',
      host.configFile,
    );
    expect(made.code).toBe(0);
    const authorization = `Bearer ${(await readFile(join(quorated.directory, 'token'), 'utf8')).trim()}`;
    const call = (method: string, path: string, body?: object) =>
      fetch(`http://${ADDRESS}:8080${path}`, {
        method,
        headers: { authorization, 'content-type': 'application/json' },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      });
    const response = await call('POST', '/v1/tasks', {
      kind: 'http.request',
      queue: 'tasks',
      delay: '1h',
      payload: { url },
    });
    const { job, links } = (await response.json()) as { job: Job; links: { self: string } };
    expect([response.status, response.headers.get('location'), links.self]).toEqual([
      202,
      `/v1/jobs/${job.id}`,
      `/v1/jobs/${job.id}`,
    ]);
    expect(await (await call('GET', `/v1/tasks/${job.id}`)).json()).toEqual(
      await (await call('GET', links.self)).json(),
    );
    const listed = (await (await call('GET', '/v1/tasks?phase=scheduled&limit=1')).json()) as { jobs: Job[] };
    expect(listed.jobs).toHaveLength(1);
    expect(listed).toEqual(await (await call('GET', '/v1/jobs?phase=scheduled&limit=1')).json());
    expect(await (await call('GET', `/v1/tasks/${job.id}/log`)).json()).toMatchObject({ lines: [] });
    const cancelled = await call('POST', `/v1/tasks/${job.id}/cancel`);
    expect([cancelled.status, await cancelled.json()]).toMatchObject([202, { phase: 'cancelled' }]);
  });
});
