import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, describe, expect, it } from 'vitest';
import type { JobsService } from '../modules/jobs/queue/jobs-service';
import { job } from './testing/fake-jobs';
import { fakeServices } from './testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from './testing/serve-public';

const openServers: ServedPublic[] = [];
afterEach(async () => {
  await Promise.all(openServers.splice(0).map((server) => server.close()));
});

/**
 * Starts a public listener with a fake job service and returns its URL. The job has a short log and changes its phase
 * once. The input of each log request is appended to `requests`.
 */
const serve = async (requests: unknown[]) => {
  const base = fakeServices();
  const line = (seq: number) => ({
    seq,
    at: '2026-01-02T03:04:05.000Z',
    attempt: 1,
    stream: 'out' as const,
    text: `line ${seq}`,
  });
  const jobs: JobsService = {
    ...base.jobs,
    watchLog: async function* (request) {
      requests.push(request);
      if (request.id === 'nosuchjob') throw new AppError('NOT_FOUND', { message: 'there is no job nosuchjob' });
      yield { seq: 7, message: { lines: [line(6), line(7)], dropped: 2, isFinished: false } };
      yield { seq: 7, message: { lines: [], dropped: 2, isFinished: true } };
    },
    watch: async function* (id) {
      yield job({ id, phase: 'queued' });
      yield job({ id, phase: 'succeeded' });
    },
    log: async (request) => {
      requests.push(request);
      return { lines: [line(6)], dropped: 0, nextAfter: 6, isFinished: false };
    },
  };
  const served = await servePublic({ fake: { ...base, jobs } });
  openServers.push(served);
  return served.url;
};
const read = async (url: string, headers: Record<string, string> = {}) =>
  (await fetch(url, { headers: { ...asAdmin, ...headers } })).text();

describe('job streams over REST', () => {
  it('take the job ID from the path and resume after the last received line', async () => {
    const requests: unknown[] = [];
    const url = await serve(requests);
    const text = await read(`${url}/v1/jobs/jobone01/log/watch`, { 'last-event-id': '5' });
    expect(text).toContain('id: 7');
    expect(text).toContain('"isFinished":true');
    await read(`${url}/v1/jobs/jobone01/log/watch?lastEventId=3`);
    await read(`${url}/v1/jobs/jobone01/log/watch`);
    expect(requests).toEqual([5, 3, 0].map((after) => ({ id: 'jobone01', after })));
  });

  it('send the job each time it changes', async () => {
    const text = await read(`${await serve([])}/v1/jobs/jobone01/watch`);
    expect(text).toMatch(/"phase":"queued"[\s\S]*"phase":"succeeded"/);
  });

  it('reject a malformed job ID and report an unknown job', async () => {
    const url = await serve([]);
    expect(await read(`${url}/v1/jobs/NO/log/watch`)).toContain('INVALID_INPUT');
    expect(await read(`${url}/v1/jobs/nosuchjob/log/watch`)).toContain('NOT_FOUND');
  });
});

describe('job log over REST', () => {
  it('parses the pagination parameters in the query as integers', async () => {
    const requests: unknown[] = [];
    const url = await serve(requests);
    expect(JSON.parse(await read(`${url}/v1/jobs/jobone01/log?after=5&limit=1`))).toMatchObject({
      lines: [{ seq: 6 }],
      nextAfter: 6,
    });
    expect(requests).toEqual([{ id: 'jobone01', after: 5, limit: 1 }]);
  });
});
