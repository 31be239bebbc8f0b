// Tests `quorate schedule` against the daemon's admin socket with a fake schedule service.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { Schedule } from '@quorate/core/api/schedules';
import { AppError } from '@quorate/core/errors/app-error';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeJobs, job } from '@quorate/daemon/api/testing/fake-jobs';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

let directory: string;
let fake: FakeServices;
let socket: AdminSocket;
let puts: unknown[];
let requests: [string, unknown][];
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  useSchedules([schedule()]);
  const local = { restart: () => undefined, state: () => ({}) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  runCommand(['--socket', path.join(directory, 's'), ...args], options);

const schedule = (overrides: Partial<Schedule> = {}): Schedule => ({
  name: 'nightly',
  timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
  job: {
    kind: 'a.b',
    queue: 'mail',
    priority: 2,
    replica: 'n1',
    payload: { n: 1 },
    timeoutMs: 60_000,
    retry: { attempts: 3, first: 1_000, factor: 2, cap: 300_000 },
  },
  missed: 'all',
  overlap: 'skip',
  isPaused: false,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  next: ['2026-01-02T03:05:15.000Z', '2026-01-03T03:05:15.000Z'],
  last: { at: '2026-01-02T03:04:05.000Z', jobId: 'jobone01' },
  missedTicks: 2,
  problem: null,
  etag: '7',
  ...overrides,
});

/** Replaces the fake services with ones that contain these schedules, and clears the recorded requests. */
const useSchedules = (schedules: readonly Schedule[], unreadable: readonly string[] = []) => {
  puts = [];
  requests = [];
  const find = (name: string): Schedule => {
    const found = schedules.find((candidate) => candidate.name === name);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `there is no schedule ${name}` });
    return found;
  };
  const recordRequest = <T>(verb: string, input: unknown, response: T): T => {
    requests.push([verb, input]);
    return response;
  };
  const services = fakeServices();
  fake = {
    ...services,
    jobs: { ...services.jobs, ...fakeJobs({ jobs: [job({ phase: 'failed', error: { code: 'E', message: 'no' } })] }) },
    schedules: {
      check: async () => ({ isSamePayload: false }),
      listRecords: async () => [],
      put: async (input) => {
        puts.push(input);
        return { before: null, after: schedule({ name: input.name }) };
      },
      get: async (name) => find(name),
      list: async (input) =>
        recordRequest('list', input, {
          schedules: [...schedules],
          unreadable: [...unreadable],
          nextCursor: null,
          total: schedules.length,
        }),
      pause: async (input) =>
        recordRequest('pause', input, { before: find(input.name), after: schedule({ isPaused: true }) }),
      resume: async (input) => recordRequest('resume', input, { before: find(input.name), after: schedule() }),
      remove: async (input) => recordRequest('remove', input, find(input.name)),
      run: async (name) => recordRequest('run', find(name).name, { job: job(), isNew: true }),
    },
  };
};

describe('quorate schedule list and show', () => {
  it('list the next run, last run and problem of each schedule', async () => {
    const problem = { code: 'INVALID_INPUT', message: 'no such kind', at: '2026-01-02T03:04:10.000Z' };
    useSchedules(
      [
        schedule(),
        schedule({ name: 'often', timing: { everyMs: 90_000 }, isPaused: true, next: [], last: null, problem }),
      ],
      ['broken'],
    );
    expect(
      (await quorate(['schedule', 'list'])).out,
    ).toBe(`NAME     SCHEDULE                   KIND  NEXT RUN  LAST RUN            PROBLEM
nightly  0 3 * * * (Europe/Berlin)  a.b   in 1 min  10 s ago: jobone01
often    every 90s                  a.b   paused    never               INVALID_INPUT

These schedules cannot be read and are not running: broken. Recreate or delete them.
`);
    useSchedules([]);
    expect((await quorate(['schedule', 'list'])).out).toMatch(
      /^No schedules found\. Create one with "quorate schedule set/,
    );
  });

  it('show the details and upcoming runs of one schedule', async () => {
    const { out } = await quorate(['schedule', 'show', 'nightly']);
    expect(out).toMatch(
      /schedule +0 3 \* \* \* \(Europe\/Berlin\)\nstate +active[\s\S]*attempts +3\ntimeout +1m\nmissed runs +run all \(2 skipped so far\)\noverlap +skip a run while/,
    );
    expect(out).toMatch(
      /next runs\n {2}2026-01-0\d \d\d:\d\d:15 \S+ \(in 1 min\)\n {2}2026-01-0\d \d\d:\d\d:15 \S+ \(in 1 d\)\n$/,
    );
    expect(JSON.parse((await quorate(['schedule', 'show', 'nightly', '--json'])).out)).toEqual({
      schedule: schedule(),
    });
    expect((await quorate(['schedule', 'show', 'none'])).status).toBe(65);
  });
});

describe('quorate schedule set', () => {
  it('creates a schedule from the options', async () => {
    useSchedules([]);
    await quorate([
      'schedule',
      'set',
      'ping',
      '--every',
      '5m',
      '--kind',
      'http.request',
      '--payload',
      '{"url": "u"}',
      '--missed',
      'skip',
      '--overlap',
      'skip',
    ]);
    await quorate([
      'schedule',
      'set',
      'night',
      '--cron',
      '0 3 * * *',
      '--zone',
      'Europe/Berlin',
      '--kind',
      'a.b',
      '--queue',
      'mail',
      '--attempts',
      '2',
      '--paused',
    ]);
    expect(puts).toMatchObject([
      {
        name: 'ping',
        timing: { every: 300_000 },
        job: { kind: 'http.request', payload: { url: 'u' }, queue: 'default' },
        missed: 'skip',
        overlap: 'skip',
        isPaused: false,
      },
      {
        name: 'night',
        timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
        job: { kind: 'a.b', queue: 'mail', retry: { attempts: 2 } },
        missed: 'once',
        isPaused: true,
      },
    ]);
    expect(puts[0]).not.toHaveProperty('ifMatch');
  });

  it('keeps the unspecified fields of an existing schedule and sends its etag, unless --replace is passed', async () => {
    await quorate(['schedule', 'set', 'nightly', '--cron', '30 4 * * *']);
    await quorate(['schedule', 'set', 'nightly', '--zone', 'UTC', '--timeout', '5m']);
    const existingJob = { ...schedule().job, timeout: 60_000 };
    const { timeoutMs: _, ...expectedJob } = existingJob;
    const unchanged = { name: 'nightly', missed: 'all', overlap: 'skip', isPaused: false, ifMatch: '7' };
    expect(puts).toEqual([
      { ...unchanged, timing: { cron: '30 4 * * *', zone: 'Europe/Berlin' }, job: expectedJob },
      { ...unchanged, timing: { cron: '0 3 * * *', zone: 'UTC' }, job: { ...expectedJob, timeout: 300_000 } },
    ]);
    await quorate(['schedule', 'set', 'nightly', '--replace', '--every', '1h', '--kind', 'c.d']);
    expect(puts[2]).toEqual({
      name: 'nightly',
      timing: { every: 3_600_000 },
      job: { kind: 'c.d', payload: {}, queue: 'default', priority: 5 },
      missed: 'once',
      overlap: 'allow',
      isPaused: false,
    });
  });

  it('keeps an existing interval', async () => {
    useSchedules([schedule({ name: 'often', timing: { everyMs: 90_000 } })]);
    await quorate(['schedule', 'set', 'often', '--kind', 'c.d']);
    expect(puts).toMatchObject([{ timing: { every: 90_000 }, job: { kind: 'c.d', queue: 'mail' } }]);
    expect((await quorate(['schedule', 'set', 'often', '--zone', 'UTC'])).err).toContain('uses a fixed interval');
  });

  it('rejects missing, invalid and conflicting options', async () => {
    useSchedules([]);
    expect((await quorate(['schedule', 'set', 'new', '--kind', 'a.b'])).err).toContain(
      'it requires --kind and either --cron or --every',
    );
    expect((await quorate(['schedule', 'set', 'new', '--every', '1m'])).err).toContain('it requires --kind');
    expect(
      (await quorate(['schedule', 'set', 'new', '--every', '1m', '--cron', '* * * * *', '--kind', 'a.b'])).status,
    ).toBe(64);
    expect((await quorate(['schedule', 'set', 'New!', '--every', '1m', '--kind', 'a.b'])).err).toContain(
      'must be 1 to 80 letters',
    );
    expect((await quorate(['schedule', 'set', 'new', '--every', 'often', '--kind', 'a.b'])).status).toBe(64);
    expect(puts).toEqual([]);
  });
});

describe('quorate schedule pause, resume, run and delete', () => {
  it('pause, resume and run a schedule, and print its new state', async () => {
    expect((await quorate(['schedule', 'pause', 'nightly'])).out).toBe('nightly  0 3 * * * (Europe/Berlin)  paused\n');
    expect((await quorate(['schedule', 'resume', 'nightly'])).out).toBe(
      'nightly  0 3 * * * (Europe/Berlin)  in 1 min\n',
    );
    expect((await quorate(['schedule', 'run', 'nightly'])).out).toBe('jobone01  queued\n');
    expect(await quorate(['schedule', 'run', 'nightly', '--wait'])).toMatchObject({
      status: 10,
      out: 'jobone01  failed  E: no\n',
    });
    expect((await quorate(['schedule', 'run', 'none'])).status).toBe(65);
    expect(requests).toEqual([
      ['pause', { name: 'nightly' }],
      ['resume', { name: 'nightly' }],
      ['run', 'nightly'],
      ['run', 'nightly'],
    ]);
  });

  it('require confirmation to delete a schedule, and send the etag that was shown', async () => {
    expect((await quorate(['schedule', 'delete', 'nightly'])).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(['schedule', 'delete', 'nightly'], { answer: 'daily' })).status).toBe(64);
    expect((await quorate(['schedule', 'delete', 'nightly'], { answer: 'nightly' })).out).toBe(
      'deleted schedule nightly\n',
    );
    expect((await quorate(['schedule', 'delete', 'nightly', '--yes', '--json'])).out).toBe('{"name":"nightly"}\n');
    expect(requests).toEqual([
      ['remove', { name: 'nightly', ifMatch: '7' }],
      ['remove', { name: 'nightly' }],
    ]);
  });
});
