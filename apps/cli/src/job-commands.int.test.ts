/**
 * Tests the job, queue and schedule commands and the /v1/tasks routes against a real replica. The jobs send HTTP
 * requests to a local server that the tests control.
 */
// @module-tag extended
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Job } from '@quorate/core/api/jobs';
import {
  createHost,
  createQuoratedHarness,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const ADDRESS = '127.0.51.10';

let quorated: QuoratedHarness;
let host: Host;
let httpServer: Server;
let url = '';
/** The status that the HTTP server returns, which decides whether a job succeeds. */
let responseStatus = 200;
/** Callbacks that complete the responses that were held back while `holdResponses` was true. */
const pendingResponses: (() => void)[] = [];
let holdResponses = false;

beforeAll(async () => {
  httpServer = createServer((_request, response) => {
    const respond = () => response.writeHead(responseStatus).end('{"heard":true}');
    if (holdResponses) pendingResponses.push(respond);
    else respond();
  });
  await new Promise<void>((resolve) => httpServer.listen(0, '127.0.51.20', resolve));
  url = `http://127.0.51.20:${(httpServer.address() as AddressInfo).port}/`;
  quorated = await createQuoratedHarness();
  host = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
  await appendFile(host.configFile, 'workers: { http_allow_local: true }\n');
  await quorated.serve(host.configFile).ready();
});
afterAll(async () => {
  for (const respond of pendingResponses) respond();
  httpServer?.close();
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
  it('enqueues a job, waits for it to finish, and shows its result', async () => {
    responseStatus = 200;
    const id = await enqueue('--queue', 'hooks');
    const waited = await quorate('job', 'wait', id, '--timeout', '20s');
    expect([waited.status, waited.out]).toEqual([0, expect.stringMatching(new RegExp(`^${id}  succeeded`))]);
    const shown = await quorate('job', 'show', id);
    expect(shown.out).toMatch(
      /kind +http\.request\nqueue +hooks, priority 5\nphase +succeeded\nattempts +1 of [\s\S]*ATTEMPT +WORKER[\s\S]*1 +n1 .*succeeded/,
    );
    expect((await quorate('job', 'logs', id, '--follow')).status).toBe(0);
    expect(
      (await json<{ jobs: Job[] }>('job', 'list', '--phase', 'succeeded', '--queue', 'hooks')).jobs.map(
        (job) => job.id,
      ),
    ).toEqual([id]);
    expect((await quorate('job', 'queue', 'list')).out).toMatch(/hooks +active/);
  });

  it('exits with 10 for a failed job, retries the job successfully, and deletes it', async () => {
    responseStatus = 500;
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
    responseStatus = 200;
    expect((await quorate('job', 'retry', id)).status).toBe(0);
    expect((await quorate('job', 'wait', id, '--timeout', '20s')).status).toBe(0);
    expect((await quorate('job', 'delete', id)).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('job', 'delete', id, '--yes')).out).toContain(`deleted ${id}`);
    expect((await quorate('job', 'show', id)).status).toBe(65);
  });

  it('cancels waiting and running jobs, but not a finished job', async () => {
    const later = await enqueue('--delay', '1h');
    expect((await quorate('job', 'list', '--phase', 'scheduled')).out).toMatch(
      new RegExp(`${later} .* in (1 h|59 min)`),
    );
    holdResponses = true;
    const running = await enqueue();
    await expect.poll(() => pendingResponses.length, { timeout: 20_000 }).toBe(1);
    holdResponses = false;
    expect(await quorate('job', 'cancel', later, running)).toMatchObject({
      status: 0,
      out: expect.stringContaining(`${later} is cancelled`),
    });
    expect((await quorate('job', 'wait', running, later)).status).toBe(11);
    expect((await quorate('job', 'cancel', later)).err).toContain('JOB_NOT_ALLOWED');
  });

  it('enqueues a file only once for the same idempotency key', async () => {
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
    expect(new Set(all.jobs.map((job) => job.id)).size).toBe(1_500);
  });
});

describe('quorate job queue and schedule', () => {
  it('a paused queue starts no jobs until it is resumed', async () => {
    expect((await quorate('job', 'queue', 'set', 'slow', '--cluster-limit', '1')).out).toMatch(
      /cluster concurrency +1\n/,
    );
    expect((await quorate('job', 'queue', 'set', '--pause', 'slow')).status).toBe(0);
    const id = await enqueue('--queue', 'slow');
    expect((await quorate('job', 'queue', 'set', '--drain', 'slow')).out).toBe(
      'queue slow is paused and has no running jobs\n',
    );
    expect((await quorate('job', 'wait', id, '--timeout', '500ms')).status).toBe(75);
    expect((await quorate('job', 'queue', 'set', '--resume', 'slow')).status).toBe(0);
    expect((await quorate('job', 'wait', id, '--timeout', '20s')).status).toBe(0);
  });

  it('a schedule creates jobs automatically and on request, and can be paused and deleted', async () => {
    const result = await quorate(
      'job',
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
    expect([result.status, result.err]).toEqual([0, '']);
    const countScheduledJobs = async () => (await json<{ jobs: Job[] }>('job', 'list', '--queue', 'ticks')).jobs.length;
    await expect.poll(countScheduledJobs, { timeout: 30_000 }).toBeGreaterThan(0);
    expect((await quorate('job', 'schedule', 'set', '--pause', 'often')).out).toMatch(/^often {2}every 1s {2}paused/);
    expect((await quorate('job', 'schedule', 'run', 'often', '--wait')).status).toBe(0);
    expect((await quorate('job', 'schedule', 'list')).out).toMatch(/often +every 1s +http\.request +paused/);
    expect((await quorate('job', 'schedule', 'delete', 'often', '--yes')).out).toBe('deleted schedule often\n');
    expect((await quorate('job', 'schedule', 'show', 'often')).status).toBe(65);
  });
});

describe('/v1/tasks', () => {
  it('is an alias of /v1/jobs for enqueuing, listing, showing, logs and canceling', async () => {
    const result = await quorated.run(
      'init',
      '--user',
      'ada',
      '--api-token',
      join(quorated.directory, 'token'),
      '--config',
      host.configFile,
    );
    expect(result.code).toBe(0);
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
