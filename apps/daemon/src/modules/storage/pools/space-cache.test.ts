import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { describe, expect, it, vi } from 'vitest';
import { createSpaceCache } from './space-cache';

const POOL = { name: 'nas', type: 'dir', path: '/srv/nas' } as const;

const setUp = () => {
  const time = { nowMs: 0 };
  const call = vi.fn(async () => ({ freeBytes: 2 ** 40, totalBytes: 2 ** 41, volumes: 3 }));
  const links = { call: call as NodeLinks['call'], statusTimeoutMs: () => 5_000 };
  return { time, call, cache: createSpaceCache({ clock: { monotonic: () => time.nowMs }, links }) };
};

describe('createSpaceCache', () => {
  it('calls a node once for concurrent and repeated lists, and again after 10 seconds', async () => {
    const { time, call, cache } = setUp();
    await Promise.all([cache.readRecent(POOL, 'n1'), cache.readRecent(POOL, 'n1')]);
    expect(await cache.readRecent(POOL, 'n1')).toMatchObject({ state: 'ready', volumes: 3 });
    expect(call).toHaveBeenCalledTimes(1);
    time.nowMs = 10_001;
    await cache.readRecent(POOL, 'n1');
    expect(call).toHaveBeenCalledTimes(2);
  });

  it('waits longer for Ceph than for a directory', async () => {
    const call = (_: unknown, __: unknown, { signal }: { signal: AbortSignal }) =>
      systemClock.sleep(50, signal).then(() => ({ freeBytes: 1, totalBytes: 2, volumes: 0 }));
    const links = { call: call as NodeLinks['call'], statusTimeoutMs: (_: string, aliveMs = 1) => aliveMs };
    const { readCurrent } = createSpaceCache({ clock: systemClock, links });
    expect(await readCurrent(POOL, 'n1')).toMatchObject({ state: 'unknown' });
    expect(await readCurrent({ name: 'ceph', type: 'rbd', path: 'vms' }, 'n1')).toMatchObject({ state: 'ready' });
  });

  it('reports a failure and the recovery from it without a delay', async () => {
    const { call, cache } = setUp();
    await cache.readRecent(POOL, 'n1');
    call.mockRejectedValueOnce(new AppError('POOL_UNUSABLE', { message: 'not mounted' }));
    expect(await cache.readCurrent(POOL, 'n1')).toMatchObject({ state: 'unusable', problem: 'not mounted' });
    expect(await cache.readRecent(POOL, 'n1')).toMatchObject({ state: 'ready' });
  });
});
