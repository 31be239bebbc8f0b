import type { ManifestRound } from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { applyInRounds } from './apply-manifest';

const toRound = (state: ManifestRound['state']): ManifestRound => ({
  state,
  resources: [],
  problems: [],
  submitted: [{ resource: 'VM web', steps: ['vms.create'], jobId: null }],
});

/** Applies with one result per request. Returns the final state or the error code, and the number of requests. */
const run = async (results: readonly (ManifestRound | AppError)[], shouldContinue = () => true) => {
  const requestRound = vi.fn(async (_submitted: ManifestRound['submitted']): Promise<ManifestRound> => {
    const result = results[Math.min(requestRound.mock.calls.length, results.length) - 1] as ManifestRound | AppError;
    if (result instanceof AppError) throw result;
    return result;
  });
  const outcome = applyInRounds({ planned: [], requestRound, onProgress: () => undefined, shouldContinue }).then(
    ({ state }) => state,
    (error: AppError) => error.code,
  );
  await vi.runAllTimersAsync();
  return { outcome: await outcome, requests: requestRound.mock.calls.map(([submitted]) => submitted.length) };
};

describe('applyInRounds', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());
  const noQuorum = new AppError('NO_QUORUM', { message: 'no quorum' });

  it('retries a round during an outage, with the requests that were already submitted', async () => {
    expect(await run([toRound('waiting'), noQuorum, toRound('done')])).toEqual({
      outcome: 'done',
      requests: [0, 1, 1],
    });
  });

  it('gives up after a long outage, and immediately if the request is denied', async () => {
    expect((await run([noQuorum])).outcome).toBe('NO_QUORUM');
    expect(await run([new AppError('FORBIDDEN', { message: 'no' })])).toEqual({ outcome: 'FORBIDDEN', requests: [0] });
  });

  it('requests no further round once it is stopped', async () => {
    expect(await run([toRound('waiting')], () => false)).toEqual({ outcome: 'waiting', requests: [0] });
  });
});
