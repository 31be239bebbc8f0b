// Tests the pool of open backups with a fake clock, and a fake opener that logs every open and close.

import { AppError } from '@quorate/core/errors/app-error';
import type { OpenSnapshot } from '@quorate/etcd/snapshot-api';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { beforeEach, describe, expect, it } from 'vitest';
import { createSnapshotPool, type SnapshotFile } from './snapshot-pool';

const { signal } = new AbortController();
const MINUTE = 60_000;
let log: string[];
let failWith: AppError | null;
beforeEach(() => {
  log = [];
  failWith = null;
});

const open: OpenSnapshot = async (file) => {
  log.push(`open ${file}`);
  if (failWith !== null) throw failWith;
  const client = { status: async () => ({ revision: 7n }) } as Awaited<ReturnType<OpenSnapshot>>['client'];
  return { client, restoreMs: 1, close: async () => void log.push(`close ${file}`) };
};
const createPool = () => {
  const clock = createFakeClock();
  return {
    clock,
    pool: createSnapshotPool({ open, clock, logger: silentLogger }, { idleMs: 5 * MINUTE, max: 2 }),
  };
};
const files = (...names: string[]): SnapshotFile[] => names.map((name) => ({ name, file: name }));
const hold = (pool: ReturnType<typeof createPool>['pool'], ...names: string[]) => {
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  return { release, done: pool.use(files(...names), () => released, signal) };
};

describe('the snapshot pool', () => {
  it('opens a snapshot once, shares it, and closes it after five idle minutes', async () => {
    const { clock, pool } = createPool();
    const seen = await Promise.all([1, 2].map(() => pool.use(files('a'), async ([first]) => first?.revision, signal)));
    expect(seen).toEqual([7n, 7n]);
    await clock.advance(4 * MINUTE);
    await pool.use(files('a'), async () => undefined, signal);
    await clock.advance(4 * MINUTE);
    expect(log).toEqual(['open a']);
    await clock.advance(MINUTE);
    expect(log).toEqual(['open a', 'close a']);
    expect(clock.sleepers()).toBe(0);
  });

  it('closes the least recently used snapshot before it opens another', async () => {
    const { pool } = createPool();
    for (const name of ['a', 'b', 'a', 'c']) await pool.use(files(name), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open b', 'close b', 'open c']);
  });

  it('makes a caller wait instead of closing a snapshot that is in use', async () => {
    const { clock, pool } = createPool();
    const first = hold(pool, 'a');
    const second = hold(pool, 'b');
    const third = hold(pool, 'c');
    await clock.advance(10 * MINUTE);
    expect(log).toEqual(['open a', 'open b']);
    first.release();
    await clock.settle();
    expect(log).toEqual(['open a', 'open b', 'close a', 'open c']);
    second.release();
    third.release();
    await Promise.all([first.done, second.done, third.done]);
  });

  it('acquires both snapshots of a comparison at once, so that callers cannot deadlock', async () => {
    const { clock, pool } = createPool();
    const first = hold(pool, 'a', 'b');
    const second = hold(pool, 'b', 'c');
    const same = hold(pool, 'a', 'a');
    await clock.settle();
    expect(log).toEqual(['open a', 'open b']);
    first.release();
    same.release();
    await clock.settle();
    expect(log).toEqual(['open a', 'open b', 'close a', 'open c']);
    second.release();
    await Promise.all([first.done, second.done, same.done]);
  });

  it('tries again for the next caller if opening fails', async () => {
    const { pool } = createPool();
    failWith = new AppError('SNAPSHOT_CORRUPT', { message: 'no' });
    await expect(pool.use(files('a'), async () => undefined, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    failWith = null;
    await pool.use(files('a'), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open a']);
  });

  it('rejects a waiting caller that aborts, without affecting other callers', async () => {
    const { clock, pool } = createPool();
    const cancel = new AbortController();
    const held = hold(pool, 'a', 'b');
    const waiting = pool.use(files('c'), async () => undefined, cancel.signal);
    await clock.settle();
    cancel.abort(new Error('gone'));
    await expect(waiting).rejects.toThrow('gone');
    held.release();
    await held.done;
    await pool.use(files('a'), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open b']);
  });

  it('cancels pending opens when it is closed', async () => {
    const clock = createFakeClock();
    const slow: OpenSnapshot = (_file, openSignal) =>
      new Promise((_, reject) => openSignal.addEventListener('abort', () => reject(openSignal.reason)));
    const pool = createSnapshotPool({ open: slow, clock, logger: silentLogger }, { idleMs: MINUTE, max: 2 });
    const waiting = pool.use(files('a'), async () => undefined, signal).catch((error: unknown) => error);
    await clock.settle();
    await pool.close();
    expect(await waiting).toMatchObject({ code: 'CANCELLED' });
  });

  it('closes all snapshots and rejects new requests when it is closed', async () => {
    const { clock, pool } = createPool();
    await pool.use(files('a', 'b'), async () => undefined, signal);
    await pool.close();
    expect(log.toSorted()).toEqual(['close a', 'close b', 'open a', 'open b']);
    await expect(pool.use(files('a'), async () => undefined, signal)).rejects.toMatchObject({ code: 'CANCELLED' });
    expect(clock.sleepers()).toBe(0);
  });
});
