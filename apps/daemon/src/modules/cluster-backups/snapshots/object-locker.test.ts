import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ObjectRetention } from '@quorate/core/cluster-backups/snapshots/object-lock';
import { AppError } from '@quorate/core/errors/app-error';
import { DAY_MS } from '@quorate/core/units';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createObjectLocker } from './object-locker';

const lock = { mode: 'compliance', periodMs: 30 * DAY_MS } as const;

const setUp = async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-locker-'));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const state = { nowMs: Date.UTC(2026, 10, 21), deniedKey: '' };
  const modifiedAtMs = new Map(['c/a', 'c/b', 'c/owner.json'].map((key) => [key, 1]));
  /** Runs one pass as a new process would, and returns the keys for which it sent requests. */
  const runPass = async (): Promise<string[]> => {
    const requested: string[] = [];
    const objects = {
      list: async () => [...modifiedAtMs].map(([key, timeMs]) => ({ key, sizeBytes: 1, modifiedAtMs: timeMs })),
      extendLock: async (key: string, { untilMs }: ObjectRetention) => {
        if (key === state.deniedKey) throw new AppError('OBJECT_STORE_DENIED', { message: 'denied' });
        requested.push(key);
        return untilMs;
      },
    };
    const locker = createObjectLocker({ dataDir, clock: { now: () => state.nowMs, monotonic: () => 0 } });
    await locker({ objects, place: 's3:b', folders: ['c/'], lock }, createTestPass(new AbortController().signal));
    return requested;
  };
  return { state, modifiedAtMs, runPass };
};

describe('the object locker', () => {
  it('sends requests only for new objects, and for locks that are near their end', async () => {
    const { state, modifiedAtMs, runPass } = await setUp();
    expect(await runPass()).toEqual(['c/a', 'c/b']);
    expect(await runPass()).toEqual([]);
    modifiedAtMs.set('c/b', 2);
    expect(await runPass()).toEqual(['c/b']);
    state.nowMs += 14 * DAY_MS;
    expect(await runPass()).toEqual(['c/a', 'c/b']);
  });

  it('locks the other objects if one is rejected, and continues with that one', async () => {
    const { state, runPass } = await setUp();
    state.deniedKey = 'c/a';
    await expect(runPass()).rejects.toThrow('cannot extend the Object Lock of c/a');
    state.deniedKey = '';
    expect(await runPass()).toEqual(['c/a']);
  });
});
