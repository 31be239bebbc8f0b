import type { Schedule } from '@quorate/core/api/schedules';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { Schedules } from './schedules';

const schedule = (part: Partial<Schedule> = {}): Schedule => ({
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
  ...part,
});

const asked: unknown[] = [];
const match = (ifMatch: string | undefined): void => {
  if (ifMatch !== undefined && ifMatch !== '7')
    throw new AppError('STALE_EDIT', { message: 'the schedule was changed meanwhile' });
};
const port: Schedules = {
  put: async (input) => {
    asked.push(input);
    match(input.ifMatch);
    return { before: null, after: schedule({ name: input.name, etag: '8' }) };
  },
  get: async (name) => schedule({ name }),
  list: async (input) => {
    asked.push(input);
    return { schedules: [schedule()], unreadable: ['broken'], nextCursor: null };
  },
  pause: async ({ ifMatch }) => {
    match(ifMatch);
    return { before: schedule(), after: schedule({ isPaused: true }) };
  },
  resume: async () => ({ before: schedule(), after: schedule() }),
  remove: async ({ ifMatch }) => {
    match(ifMatch);
    return null;
  },
  run: async () => {
    throw new AppError('NOT_FOUND', { message: 'there is no schedule' });
  },
};

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic({ fake: fakeServices({ schedules: port }) });
});
afterAll(() => served?.close());
beforeEach(() => {
  asked.length = 0;
});

const call = (method: string, path: string, body?: object, headers: Record<string, string> = {}) =>
  fetch(`${served.url}/v1/schedules${path}`, {
    method,
    headers: { ...asAdmin, ...(body === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
const wish = { timing: { cron: '0 3 * * *' }, job: { kind: 'http.request' } };

describe('schedules over REST', () => {
  it('are put by name, with defaults filled in, and answered with their ETag', async () => {
    const answer = await call('PUT', '/nightly', { ...wish, timing: { every: '90s' } });
    expect([answer.status, answer.headers.get('etag')]).toEqual([200, '"8"']);
    expect(asked).toMatchObject([
      {
        name: 'nightly',
        timing: { every: 90_000 },
        missed: 'once',
        overlap: 'allow',
        isPaused: false,
        job: { queue: 'default' },
      },
    ]);
    expect(await answer.json()).toMatchObject({ schedule: { name: 'nightly' } });
  });

  it('refuse a change of what somebody else changed meanwhile', async () => {
    for (const [method, path, body] of [
      ['PUT', '/nightly', wish],
      ['DELETE', '/nightly', undefined],
      ['POST', '/nightly/pause', undefined],
    ] as const) {
      expect([method, (await call(method, path, body, { 'if-match': '"6"' })).status]).toEqual([method, 412]);
      expect([method, (await call(method, path, body, { 'if-match': '"7"' })).status]).toEqual([method, 200]);
    }
  });

  it.each([
    ['both cron and every', { ...wish, timing: { cron: '* * * * *', every: '1h' } }],
    ['an interval below a second', { ...wish, timing: { every: '500ms' } }],
    ['a delay of their own', { ...wish, job: { kind: 'http.request', delay: '1s' } }],
    ['a policy nobody knows', { ...wish, missed: 'some' }],
  ])('with %s are refused', async (_, body) => {
    expect((await call('PUT', '/nightly', body)).status).toBe(400);
    expect(asked).toEqual([]);
  });

  it('are shown, listed with those that cannot be read, and deleted', async () => {
    expect((await call('GET', '/weekly')).headers.get('etag')).toBe('"7"');
    expect(await (await call('GET', '?limit=3&cursor=a')).json()).toMatchObject({
      schedules: [{ name: 'nightly' }],
      unreadable: ['broken'],
    });
    expect(asked).toEqual([{ limit: 3, cursor: 'a' }]);
    expect(await (await call('DELETE', '/nightly')).json()).toEqual({ name: 'nightly' });
    expect((await call('POST', '/nightly/run')).status).toBe(404);
    expect((await call('PUT', '/Not%20A%20Name', wish)).status).toBe(400);
  });
});
