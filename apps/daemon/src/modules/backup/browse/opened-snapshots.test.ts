import { AppError } from '@quorate/core/errors/app-error';
import type { OpenSnapshot } from '@quorate/etcd/snapshot-api';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { beforeEach, describe, expect, it } from 'vitest';
import { createOpenedSnapshots, type SnapshotFile } from './opened-snapshots';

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
const make = () => {
  const clock = createFakeClock();
  return {
    clock,
    opened: createOpenedSnapshots({ open, clock, logger: silentLogger }, { idleMs: 5 * MINUTE, max: 2 }),
  };
};
const of = (...names: string[]): SnapshotFile[] => names.map((name) => ({ name, file: name }));
const hold = (opened: ReturnType<typeof make>['opened'], ...names: string[]) => {
  let end: () => void = () => undefined;
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { end, done: opened.use(of(...names), () => ended, signal) };
};

describe('open snapshots', () => {
  it('are opened once, shared, and closed when nobody has asked for five minutes', async () => {
    const { clock, opened } = make();
    const seen = await Promise.all([1, 2].map(() => opened.use(of('a'), async ([one]) => one?.revision, signal)));
    expect(seen).toEqual([7n, 7n]);
    await clock.advance(4 * MINUTE);
    await opened.use(of('a'), async () => undefined, signal);
    await clock.advance(4 * MINUTE);
    expect(log).toEqual(['open a']);
    await clock.advance(MINUTE);
    expect(log).toEqual(['open a', 'close a']);
    expect(clock.sleepers()).toBe(0);
  });

  it('make room by the one that was used longest ago, which is closed before the next is opened', async () => {
    const { opened } = make();
    for (const name of ['a', 'b', 'a', 'c']) await opened.use(of(name), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open b', 'close b', 'open c']);
  });

  it('are never taken away from a reader: who comes next waits', async () => {
    const { clock, opened } = make();
    const one = hold(opened, 'a');
    const other = hold(opened, 'b');
    const third = hold(opened, 'c');
    await clock.advance(10 * MINUTE);
    expect(log).toEqual(['open a', 'open b']);
    one.end();
    await clock.settle();
    expect(log).toEqual(['open a', 'open b', 'close a', 'open c']);
    other.end();
    third.end();
    await Promise.all([one.done, other.done, third.done]);
  });

  it('never wait for each other: two that are compared get their places together', async () => {
    const { clock, opened } = make();
    const first = hold(opened, 'a', 'b');
    const second = hold(opened, 'b', 'c');
    const same = hold(opened, 'a', 'a');
    await clock.settle();
    expect(log).toEqual(['open a', 'open b']);
    first.end();
    same.end();
    await clock.settle();
    expect(log).toEqual(['open a', 'open b', 'close a', 'open c']);
    second.end();
    await Promise.all([first.done, second.done, same.done]);
  });

  it('that cannot be opened are tried again by the next caller', async () => {
    const { opened } = make();
    failWith = new AppError('SNAPSHOT_CORRUPT', { message: 'no' });
    await expect(opened.use(of('a'), async () => undefined, signal)).rejects.toMatchObject({
      code: 'SNAPSHOT_CORRUPT',
    });
    failWith = null;
    await opened.use(of('a'), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open a']);
  });

  it('let go of a caller that goes away, and go on opening for the others', async () => {
    const { clock, opened } = make();
    const gone = new AbortController();
    const held = hold(opened, 'a', 'b');
    const waiting = opened.use(of('c'), async () => undefined, gone.signal);
    await clock.settle();
    gone.abort(new Error('gone'));
    await expect(waiting).rejects.toThrow('gone');
    held.end();
    await held.done;
    await opened.use(of('a'), async () => undefined, signal);
    expect(log).toEqual(['open a', 'open b']);
  });

  it('that are being opened are given up at the end', async () => {
    const clock = createFakeClock();
    const slow: OpenSnapshot = (_file, at) =>
      new Promise((_, reject) => at.addEventListener('abort', () => reject(at.reason)));
    const opened = createOpenedSnapshots({ open: slow, clock, logger: silentLogger }, { idleMs: MINUTE, max: 2 });
    const waiting = opened.use(of('a'), async () => undefined, signal).catch((error: unknown) => error);
    await clock.settle();
    await opened.close();
    expect(await waiting).toMatchObject({ code: 'CANCELLED' });
  });

  it('all close at the end, and none is opened any more', async () => {
    const { clock, opened } = make();
    await opened.use(of('a', 'b'), async () => undefined, signal);
    await opened.close();
    expect(log.toSorted()).toEqual(['close a', 'close b', 'open a', 'open b']);
    await expect(opened.use(of('a'), async () => undefined, signal)).rejects.toMatchObject({ code: 'CANCELLED' });
    expect(clock.sleepers()).toBe(0);
  });
});
