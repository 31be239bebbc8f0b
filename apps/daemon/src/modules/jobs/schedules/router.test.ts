// Tests the REST routes for schedules, using a real HTTP server with a fake schedules service.

import type { Schedule } from '@quorate/core/api/schedules';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { Schedules } from './schedules';

const schedule = (overrides: Partial<Schedule> = {}): Schedule => ({
  name: 'nightly',
  timing: { cron: '0 3 * * *', zone: 'UTC' },
  job: {
    kind: 'http.request',
    queue: 'default',
    priority: 5,
    replica: null,
    payload: {},
    timeoutMs: null,
    retry: null,
  },
  missed: 'once',
  overlap: 'allow',
  isPaused: false,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  next: [],
  last: null,
  missedTicks: 0,
  problem: null,
  etag: '7',
  ...overrides,
});

const receivedInputs: unknown[] = [];
const checkEtag = (ifMatch: string | undefined): void => {
  if (ifMatch !== undefined && ifMatch !== '7')
    throw new AppError('STALE_EDIT', { message: 'the schedule was changed meanwhile' });
};
const fakeSchedules: Schedules = {
  check: async () => ({ isSamePayload: false }),
  listRecords: async () => [],
  put: async (input) => {
    receivedInputs.push(input);
    checkEtag(input.ifMatch);
    return { before: null, after: schedule({ name: input.name, etag: '8' }) };
  },
  get: async (name) => schedule({ name }),
  list: async (input) => {
    receivedInputs.push(input);
    return { schedules: [schedule()], unreadable: ['broken'], nextCursor: null, total: 1 };
  },
  pause: async ({ ifMatch }) => {
    checkEtag(ifMatch);
    return { before: schedule(), after: schedule({ isPaused: true }) };
  },
  resume: async () => ({ before: schedule(), after: schedule() }),
  remove: async ({ ifMatch }) => {
    checkEtag(ifMatch);
    return null;
  },
  run: async () => {
    throw new AppError('NOT_FOUND', { message: 'there is no schedule' });
  },
};

let server: ServedPublic;
beforeAll(async () => {
  server = await servePublic({ fake: fakeServices({ schedules: fakeSchedules }) });
});
afterAll(() => server?.close());
beforeEach(() => {
  receivedInputs.length = 0;
});

const call = (method: string, path: string, body?: object, headers: Record<string, string> = {}) =>
  fetch(`${server.url}/v1/schedules${path}`, {
    method,
    headers: { ...asAdmin, ...(body === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
const request = { timing: { cron: '0 3 * * *' }, job: { kind: 'http.request' } };

describe('the schedules REST API', () => {
  it('creates a schedule by name with defaults and returns its ETag', async () => {
    const response = await call('PUT', '/nightly', { ...request, timing: { every: '90s' } });
    expect([response.status, response.headers.get('etag')]).toEqual([200, '"8"']);
    expect(receivedInputs).toMatchObject([
      {
        name: 'nightly',
        timing: { every: 90_000 },
        missed: 'once',
        overlap: 'allow',
        isPaused: false,
        job: { queue: 'default' },
      },
    ]);
    expect(await response.json()).toMatchObject({ schedule: { name: 'nightly' } });
  });

  it('rejects a change with an outdated ETag', async () => {
    for (const [method, path, body] of [
      ['PUT', '/nightly', request],
      ['DELETE', '/nightly', undefined],
      ['POST', '/nightly/pause', undefined],
    ] as const) {
      expect([method, (await call(method, path, body, { 'if-match': '"6"' })).status]).toEqual([method, 412]);
      expect([method, (await call(method, path, body, { 'if-match': '"7"' })).status]).toEqual([method, 200]);
    }
  });

  it.each([
    ['both cron and every', { ...request, timing: { cron: '* * * * *', every: '1h' } }],
    ['an interval below a second', { ...request, timing: { every: '500ms' } }],
    ['a job delay', { ...request, job: { kind: 'http.request', delay: '1s' } }],
    ['an unknown policy for missed ticks', { ...request, missed: 'some' }],
  ])('rejects a schedule with %s', async (_, body) => {
    expect((await call('PUT', '/nightly', body)).status).toBe(400);
    expect(receivedInputs).toEqual([]);
  });

  it('gets, lists and deletes schedules, and lists unreadable ones separately', async () => {
    expect((await call('GET', '/weekly')).headers.get('etag')).toBe('"7"');
    expect(await (await call('GET', '?limit=3&cursor=a')).json()).toMatchObject({
      schedules: [{ name: 'nightly' }],
      unreadable: ['broken'],
    });
    expect(receivedInputs).toEqual([{ limit: 3, cursor: 'a' }]);
    expect(await (await call('DELETE', '/nightly')).json()).toEqual({ name: 'nightly' });
    expect((await call('POST', '/nightly/run')).status).toBe(404);
    expect((await call('PUT', '/Not%20A%20Name', request)).status).toBe(400);
  });
});
