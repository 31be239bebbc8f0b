import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createHangDetector, freeBytes, isSameFileSystem, measureFsync, nearestDirectory } from './disk';
import { percentile } from './percentile';

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-disk-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

describe('measureFsync', () => {
  it('measures fsync latency and removes its temporary file', async () => {
    const latency = await measureFsync(dir, { samples: 5 });
    expect(latency.samples).toBe(5);
    expect(latency.p50Ms).toBeGreaterThan(0);
    expect(latency.p99Ms).toBeGreaterThanOrEqual(latency.p50Ms);
    expect(await readdir(dir)).toEqual([]);
  });

  it('stops when canceled and removes its temporary file', async () => {
    await expect(measureFsync(dir, { signal: AbortSignal.abort(new Error('stopping')) })).rejects.toThrow('stopping');
    expect(await readdir(dir)).toEqual([]);
  });

  it('names the directory that is not writable', async () => {
    await expect(measureFsync(join(dir, 'missing'))).rejects.toMatchObject({
      code: 'DATA_DIR_CORRUPT',
      data: { dir: join(dir, 'missing') },
    });
  });
});

describe('freeBytes', () => {
  it('returns the free space of the file system', async () => {
    expect(await freeBytes(dir)).toBeGreaterThan(1024 * 1024);
  });
});

describe('nearestDirectory', () => {
  it('returns the directory itself or its nearest existing ancestor', async () => {
    expect(await nearestDirectory(dir)).toBe(dir);
    expect(await nearestDirectory(join(dir, 'not', 'yet'))).toBe(dir);
    expect(await readdir(dir)).toEqual([]);
  });
});

describe('isSameFileSystem', () => {
  it('distinguishes different file systems', async () => {
    expect(await isSameFileSystem(dir, dir)).toBe(true);
    expect(await isSameFileSystem(dir, '/proc')).toBe(false);
  });
});

describe('percentile', () => {
  it('uses the nearest-rank method and does not modify its input', () => {
    const values = [5, 1, 4, 2, 3];
    expect([0, 0.2, 0.5, 0.99, 1].map((share) => percentile(values, share))).toEqual([1, 1, 3, 5, 5]);
    expect(percentile([], 0.5)).toBe(0);
    expect(values).toEqual([5, 1, 4, 2, 3]);
  });
});

describe('createHangDetector', () => {
  /** Probes at the given times without yielding, so the first write stays pending. */
  const isHungAfter = (timesMs: readonly number[], isWaitingForDisk: boolean): boolean => {
    let nowMs = 0;
    const detector = createHangDetector(dir, { monotonic: () => nowMs, now: Date.now }, () => isWaitingForDisk);
    for (nowMs of timesMs) detector.probe();
    return detector.isHung();
  };

  it('reports a write that waits for the disk for ten seconds', () => {
    expect([isHungAfter([0, 5_000], true), isHungAfter([0, 5_000, 10_000], true)]).toEqual([false, true]);
  });

  it('does not report a write that waits for the CPU or the thread pool', () => {
    expect(isHungAfter([0, 5_000, 10_000, 15_000], false)).toBe(false);
  });

  it('does not count the time in which the process did not run', () => {
    expect(isHungAfter([0, 60_000], true)).toBe(false);
  });
});
