import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { untilAborted } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { type Backend, listIds } from './backend';
import { computeId } from './crypto';
import { acquireLock, withLock } from './lock';
import { encodeJson, loadJson, type Repository } from './repository';
import { backUp, createTestRepository } from './testing/test-repository';

const locked = { code: 'REPOSITORY_LOCKED' };
const listLocks = ({ backend, signal }: Repository) => listIds(backend, 'locks', signal);

/** Returns a clock on which the waits between attempts take no real time, and on which a lock is never refreshed. */
const createSkippingClock = (onSleep?: () => Promise<void>): Clock => {
  let skippedMs = 0;
  return {
    now: () => Date.now() + skippedMs,
    monotonic: () => skippedMs,
    sleep: async (ms, signal) => {
      if (ms > 10_000) return untilAborted(signal);
      skippedMs += ms;
      await onSleep?.();
    },
  };
};

const addLock = async ({ backend, key, signal }: Repository, fields: object): Promise<void> => {
  const lock = { time: new Date().toISOString(), exclusive: false, hostname: 'other', pid: 1, ...fields };
  const content = await encodeJson(key, lock);
  await backend.save({ type: 'locks', name: computeId(content) }, content, signal);
};

describe('repository locks', () => {
  it('lets only one of several contenders hold the exclusive lock', async () => {
    const repository = await createTestRepository();
    const contend = () =>
      withLock(repository, 'exclusive', async (lock) => {
        steps.push('start');
        for (let count = 0; count < 20; count += 1) await lock.verify();
        steps.push('end');
      });
    const steps: string[] = [];
    await Promise.all([contend(), contend()]);
    expect(steps).toEqual(['start', 'end', 'start', 'end']);
    expect(await listLocks(repository)).toEqual([]);
  });

  it('keeps a lock that is refreshed', async () => {
    const repository = await createTestRepository();
    const lock = await acquireLock({ ...repository, clock: createAcceleratedClock(3_000) }, 'shared');
    const clock = createSkippingClock(async () => {
      const [name] = await listLocks(repository);
      await expect.poll(() => listLocks(repository), { interval: 5, timeout: 5_000 }).not.toContain(name);
    });
    await expect(acquireLock({ ...repository, clock }, 'exclusive')).rejects.toMatchObject(locked);
    await lock.verify();
    await lock.release();
    expect(await listLocks(repository)).toEqual([]);
  });

  it('removes a lock that is not refreshed for a minute, and its holder notices the loss', async () => {
    const repository = await createTestRepository();
    const frozen = await acquireLock({ ...repository, clock: createSkippingClock() }, 'shared');
    const clock = createSkippingClock();
    await withLock({ ...repository, clock }, 'exclusive', async () => undefined);
    expect(clock.monotonic()).toBeGreaterThan(60_000);
    await expect(frozen.verify()).rejects.toMatchObject(locked);
    expect(frozen.signal.aborted).toBe(true);
  });

  it('removes the lock of a dead process on this host immediately', async () => {
    const repository = { ...(await createTestRepository()), clock: createSkippingClock() };
    const own = await withLock(repository, 'exclusive', async () => {
      const [name = ''] = await listLocks(repository);
      return loadJson(repository, { type: 'locks', name }, z.looseObject({}));
    });
    await addLock(repository, { ...own, pid: 2 ** 23 });
    await acquireLock(repository, 'shared');
    expect(repository.clock.monotonic()).toBeLessThan(1_000);
  });

  it('respects a lock of stock restic for 30 minutes', async () => {
    const repository = { ...(await createTestRepository()), clock: createSkippingClock() };
    await addLock(repository, { time: new Date(Date.now() - 28 * 60_000).toISOString() });
    await expect(acquireLock(repository, 'exclusive')).rejects.toThrow('is locked by process 1 on other');
    await acquireLock(repository, 'exclusive');
  });

  it.each([
    { removed: 'locks', during: 'data' },
    { removed: 'locks', during: 'snapshots' },
    { removed: 'index', during: 'data' },
  ])('leaves no snapshot if $removed is emptied during a write to $during', async ({ removed, during }) => {
    const repository = await createTestRepository();
    const { snapshotId } = await backUp(repository, randomBytes(100));
    const save: Backend['save'] = (file, content, signal) => {
      if (file.type === during) rmSync(join(repository.path, removed), { recursive: true, force: true });
      return repository.backend.save(file, content, signal);
    };
    const backend = { ...repository.backend, save };
    await expect(backUp({ ...repository, backend }, randomBytes(100))).rejects.toMatchObject(locked);
    expect(await listIds(backend, 'snapshots', repository.signal)).toEqual([snapshotId]);
  });
});
