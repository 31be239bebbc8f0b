import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, describe, expect, it } from 'vitest';
import type { JobsService } from '../modules/jobs/queue/jobs-service';
import { job } from './testing/fake-jobs';
import { fakeServices } from './testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from './testing/serve-public';

const open: ServedPublic[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((one) => one.close()));
});

/** A queue whose log has these lines, and whose job changes once. */
const serve = async (asked: unknown[]) => {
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
    watchLog: async function* (wish) {
      asked.push(wish);
      if (wish.id === 'nosuchjob') throw new AppError('NOT_FOUND', { message: 'there is no job nosuchjob' });
      yield { seq: 7, message: { lines: [line(6), line(7)], dropped: 2, isOver: false } };
      yield { seq: 7, message: { lines: [], dropped: 2, isOver: true } };
    },
    watch: async function* (id) {
      yield job({ id, phase: 'queued' });
      yield job({ id, phase: 'succeeded' });
    },
    log: async (wish) => {
      asked.push(wish);
      return { lines: [line(6)], dropped: 0, nextAfter: 6, isOver: false };
    },
  };
  const served = await servePublic({ fake: { ...base, jobs } });
  open.push(served);
  return served.url;
};
const read = async (url: string, headers: Record<string, string> = {}) =>
  (await fetch(url, { headers: { ...asAdmin, ...headers } })).text();

describe('streams of one job over REST', () => {
  it('take the job from the path and go on behind the last line that was seen', async () => {
    const asked: unknown[] = [];
    const url = await serve(asked);
    const text = await read(`${url}/v1/jobs/jobone01/log/watch`, { 'last-event-id': '5' });
    expect(text).toContain('id: 7');
    expect(text).toContain('"isOver":true');
    await read(`${url}/v1/jobs/jobone01/log/watch?lastEventId=3`);
    await read(`${url}/v1/jobs/jobone01/log/watch`);
    expect(asked).toEqual([5, 3, 0].map((after) => ({ id: 'jobone01', after })));
  });

  it('tell a job as it changes', async () => {
    const text = await read(`${await serve([])}/v1/jobs/jobone01/watch`);
    expect(text).toMatch(/"phase":"queued"[\s\S]*"phase":"succeeded"/);
  });

  it('refuse what is no id of a job, and say so when there is no such job', async () => {
    const url = await serve([]);
    expect(await read(`${url}/v1/jobs/NO/log/watch`)).toContain('INVALID_INPUT');
    expect(await read(`${url}/v1/jobs/nosuchjob/log/watch`)).toContain('NOT_FOUND');
  });
});

describe('the log over REST', () => {
  it('is a page behind a line, with whole numbers from the query', async () => {
    const asked: unknown[] = [];
    const url = await serve(asked);
    expect(JSON.parse(await read(`${url}/v1/jobs/jobone01/log?after=5&limit=1`))).toMatchObject({
      lines: [{ seq: 6 }],
      nextAfter: 6,
    });
    expect(asked).toEqual([{ id: 'jobone01', after: 5, limit: 1 }]);
  });
});
