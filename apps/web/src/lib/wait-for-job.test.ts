import { AppError } from '@quorate/core/errors/app-error';
import { expect, it, onTestFinished, vi } from 'vitest';
import { toApiFailure } from './api-failure';
import { waitForJob } from './wait-for-job';

type Poll = AppError | 'running' | 'succeeded' | 'failed';

const NO_QUORUM = new AppError('NO_QUORUM', { message: 'the cluster has no quorum' });

/** Returns the failure that the dashboard shows, or null. The last poll is repeated. */
const follow = async (polls: readonly Poll[]) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  let count = 0;
  const outcome = waitForJob('job1', async () => {
    const poll = polls[Math.min(count++, polls.length - 1)] ?? 'running';
    if (typeof poll !== 'string') throw poll;
    return { phase: poll, error: poll === 'failed' ? { message: 'the pool is full' } : null };
  }).then(() => null, toApiFailure);
  await vi.runAllTimersAsync();
  return outcome;
};

it('keeps following a job through several outages', async () => {
  const outage = Array.from({ length: 40 }, () => NO_QUORUM);
  expect(await follow([...outage, 'running', ...outage, 'succeeded'])).toBeNull();
});

it('reports the error of the job, and not that of an earlier poll', async () => {
  const failure = await follow([NO_QUORUM, 'failed']);
  expect(failure).toMatchObject({ code: 'JOB_FAILED', message: 'The pool is full.' });
  expect(failure?.outcome).toBeUndefined();
});

it('reports an unknown result if the job stays unreadable', async () => {
  expect(await follow(['running', NO_QUORUM])).toMatchObject({
    outcome: 'unknown',
    message: expect.stringContaining('job1 may still be running'),
  });
});

it('stops polling with an unknown result when the session has expired', async () => {
  const expired = new AppError('SESSION_EXPIRED', { message: 'the session has expired' });
  expect(await follow([expired, 'succeeded'])).toMatchObject({ outcome: 'unknown' });
});
