import type { RestoreProgress } from '@quorate/core/cluster-restore/restore/wire';
import { expect, it } from 'vitest';
import { RESTORE_ID, restoreOperation } from './testing/records';
import { waitForVoterReviews } from './wait-for-reviews';

/** Returns the simulated time for which n0 waits. `respond` returns the progress of n2, or null if n2 is down. */
const measureWait = async (respond: (nowMs: number) => Partial<RestoreProgress> | null): Promise<number> => {
  let nowMs = 0;
  const sleep = async (ms: number) => {
    nowMs += ms;
  };
  const fetchProgress = async (url: string): Promise<RestoreProgress> => {
    const progress = url.includes('n2') ? respond(nowMs) : { isReviewed: true };
    if (progress === null) throw new Error('down');
    return { name: 'n', id: RESTORE_ID, phase: 'switched', reason: null, ...progress };
  };
  const deps = { selfName: 'n0', fetchProgress, clock: { monotonic: () => nowMs, sleep } };
  await waitForVoterReviews(deps, restoreOperation(), new AbortController().signal);
  return nowMs;
};

it('waits for a voter that restarts and then reviews its data', async () => {
  expect(await measureWait((nowMs) => (nowMs < 1_000 ? null : { isReviewed: nowMs >= 8_000 }))).toBe(8_000);
});

it('keeps waiting for a busy voter that misses a response', async () => {
  expect(await measureWait((nowMs) => (nowMs === 5_000 ? null : { isReviewed: nowMs >= 8_000 }))).toBe(8_000);
});

it('does not wait for a voter that has failed, and only briefly for one that is down', async () => {
  expect([await measureWait(() => ({ phase: 'failed' })), await measureWait(() => null)]).toEqual([0, 3_050]);
});
