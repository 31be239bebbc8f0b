import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { nodeAsk, nodeCall, nodeStream } from '@quorate/core/compute/link';
import { AppError } from '@quorate/core/errors/app-error';
import { createLatch } from '@quorate/kit/abort';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { openWire } from '@quorate/kit/wire';
import { createWireStream } from '@quorate/kit/wire-stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import type { Run } from './here';
import { linkInMemory, socketPair } from './testing/link-in-memory';

const call = nodeCall('test.work', z.object({ n: z.number() }), z.object({ n: z.number() }));
const stream = nodeStream('test.bytes', z.object({}));
const { signal } = new AbortController();

/** Its work ends when `finish` is resolved. */
const open = () => {
  const clock = createFakeClock();
  const link = linkInMemory({ clock });
  onTestFinished(link.close);
  const runs: Run[] = [];
  const finish = createLatch<number>();
  link.here.handle(call, async (_input, run) => {
    runs.push(run);
    run.progress({ percent: 50, words: 'half' });
    return { n: await finish.wait(run.signal) };
  });
  const work = (how: Partial<Parameters<typeof link.links.call>[2]> = {}) =>
    link.links.call({ node: link.node, call }, { n: 1 }, { signal, ...how });
  const begun = (count = 1) => vi.waitFor(() => expect(runs).toHaveLength(count));
  const bytes = async (far: PassThrough) => {
    link.here.serve(stream, async () => far);
    return link.links.open({ node: link.node, stream }, {}, signal);
  };
  return { ...link, clock, runs, finish, work, begun, bytes };
};

describe('a call', () => {
  it('is refused with the code of the agent, for an input of another form, and by an agent that does not know it', async () => {
    const { here, links, node } = open();
    here.handle(call, () => Promise.reject(new AppError('POOL_FULL', { message: 'full', data: { isFinal: true } })));
    await expect(links.call({ node, call }, { n: 1 }, { signal })).rejects.toMatchObject({
      code: 'POOL_FULL',
      message: 'full',
      data: { isFinal: true },
    });
    await expect(links.call({ node, call }, { n: Number.NaN }, { signal })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    await expect(links.call({ node, call: { ...call, name: 'newer' } }, { n: 1 }, { signal })).rejects.toMatchObject({
      code: 'NODE_UNSCHEDULABLE',
    });
  });

  it('ends on the node when its link breaks', async () => {
    const { work, begun, cut, runs } = open();
    const failed = expect(work()).rejects.toMatchObject({ code: 'NODE_UNREACHABLE' });
    await begun();
    await Promise.all([cut(), failed]);
    expect(runs[0]?.signal.aborted).toBe(true);
  });
});

describe('what a node asks', () => {
  const ask = nodeAsk('test.ask', z.object({ text: z.string() }), z.object({}));

  it('is short, and comes no faster than a pace, also when it is cancelled and dialled anew', async () => {
    const { here, links, cut, mend } = open();
    const answer = vi.fn(async () => ({}));
    links.answer(ask, answer);
    await expect(here.ask(ask, { text: 'a'.repeat(20_000) }, signal)).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    const flood = async () => {
      for (let count = 0; count < 500; count += 1) {
        const leaving = new AbortController();
        here.ask(ask, { text: '' }, leaving.signal).catch(() => undefined);
        leaving.abort();
      }
      await here.ask(ask, { text: '' }, signal).catch(() => undefined);
    };
    await flood();
    await cut();
    mend();
    await flood();
    expect(answer.mock.calls.length).toBeGreaterThanOrEqual(200);
    expect(answer.mock.calls.length).toBeLessThan(390);
  });
});

describe('named work', () => {
  it('goes on without its caller, and the next one hears how far it is and gets its answer', async () => {
    const { work, begun, cut, mend, runs, finish } = open();
    const first = work({ operation: 'job/copy' }).catch(() => null);
    await begun();
    await Promise.all([cut(), first]);
    mend();
    expect(await work({ operation: 'job/copy', onProgress: ({ percent }) => finish.resolve(percent ?? 0) })).toEqual({
      n: 50,
    });
    expect(runs).toHaveLength(1);
  });

  it('ends a minute after its last caller has gone', async () => {
    const { work, begun, cut, runs, clock } = open();
    const first = work({ operation: 'job/copy' }).catch(() => null);
    await begun();
    await Promise.all([cut(), first]);
    await clock.advance(59_000);
    expect(runs[0]?.signal.aborted).toBe(false);
    await clock.advance(1_000);
    await vi.waitFor(() => expect(runs[0]?.signal.aborted).toBe(true));
  });

  it.each([
    ['CANCELLED', 2],
    ['STOPPING', 1],
  ] as const)('whose caller ends with %s has run %i times when the next one is answered', async (code, times) => {
    const { work, begun, runs, finish } = open();
    const ending = new AbortController();
    const first = work({ operation: 'job/copy', signal: ending.signal }).catch(() => null);
    await begun();
    ending.abort(new AppError(code, { message: 'over' }));
    await first;
    await work({ operation: 'job/copy', onProgress: () => finish.resolve(1) });
    expect(runs).toHaveLength(times);
  });
});

describe('a stream', () => {
  it('holds back a writer whom nobody reads, but no call, and loses nothing', async () => {
    const { bytes, work, finish } = open();
    const near = await bytes(new PassThrough());
    const sent = randomBytes(6 * 2 ** 20);
    near.end(sent);
    finish.resolve(7);
    await vi.waitFor(() => expect(near.readableLength).toBe(2 ** 20));
    expect([await work(), near.writableFinished, near.readableLength]).toEqual([{ n: 7 }, false, 2 ** 20]);
    expect((await buffer(near)).equals(sent)).toBe(true);
  });

  it('never looks as if it had ended when it breaks off', async () => {
    const { bytes, cut } = open();
    const failing = new PassThrough();
    const closed = new PassThrough();
    const read = [
      buffer(await bytes(failing)),
      buffer(await bytes(closed)),
      buffer(await bytes(new PassThrough())),
    ].map((one) => one.catch(({ code }) => code));
    failing.destroy(new AppError('POOL_FULL', { message: 'full' }));
    closed.destroy();
    expect(await Promise.all(read.slice(0, 2))).toEqual(['POOL_FULL', 'CANCELLED']);
    await cut();
    expect(await read[2]).toBe('NODE_UNREACHABLE');
  });

  it('keeps no more in memory than the bytes that are its own', () => {
    const { stream: near, receive } = createWireStream({ send: () => undefined, onClosed: () => undefined });
    receive('data', Buffer.alloc(2 ** 20).subarray(0, 1));
    expect(near.read().buffer.byteLength).toBe(1);
  });

  it('is closed on the node with its reader', async () => {
    const far = new PassThrough();
    const closed = new Promise((resolve) => far.once('close', resolve));
    (await open().bytes(far)).destroy();
    await closed;
  });
});

describe('a wire', () => {
  const alone = () => {
    const [near, far] = socketPair();
    const wire = openWire(near, {
      hasDialled: false,
      serve: async () => null,
      broken: (cause) => new AppError('NODE_UNREACHABLE', { message: 'broken', cause }),
    });
    return { wire, far };
  };

  it.each([
    ['announces a gigabyte', [1, 0, 0, 0, 1, 64, 0, 0, 0]],
    ['sends a request that is none', [1, 0, 0, 0, 1, 0, 0, 0, 1, 123]],
  ])('ends when the other end %s', async (_, bytes) => {
    const { wire, far } = alone();
    far.write(Buffer.from(bytes));
    expect((await wire.closed).cause).toMatchObject({ message: expect.stringContaining('protocol') });
  });

  it('ends when the other end falls silent', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const { wire, far } = alone();
    vi.advanceTimersByTime(6_000);
    await once(far, 'data');
    vi.advanceTimersByTime(2_000);
    expect((await wire.closed).cause).toMatchObject({ message: expect.stringContaining('stopped responding') });
  });
});
