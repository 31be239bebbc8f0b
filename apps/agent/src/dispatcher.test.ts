// Tests calls, requests and streams between an agent and a replica, over an in-memory link that uses the real wire
// protocol.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { agentRequest, nodeCall, nodeStream } from '@quorate/core/nodes/link';
import { createLatch } from '@quorate/kit/abort';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { openWire } from '@quorate/kit/wire';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import type { CallContext } from './context';
import { linkInMemory, socketPair } from './testing/link-in-memory';

const call = nodeCall('test.work', z.object({ n: z.number() }), z.object({ n: z.number() }));
const stream = nodeStream('test.bytes', z.object({}));
const { signal } = new AbortController();

/** Links an agent to a replica, and registers a call whose handler returns when `finish` is resolved. */
const setUp = () => {
  const clock = createFakeClock();
  const link = linkInMemory({ clock });
  onTestFinished(link.close);
  const runs: CallContext[] = [];
  const finish = createLatch<number>();
  link.context.handle(call, async (_input, run) => {
    runs.push(run);
    run.progress({ percent: 50, message: 'half' });
    return { n: await finish.wait(run.signal) };
  });
  const sendCall = (options: Partial<Parameters<typeof link.links.call>[2]> = {}) =>
    link.links.call({ node: link.node, call }, { n: 1 }, { signal, ...options });
  const waitForRuns = (count = 1) => vi.waitFor(() => expect(runs).toHaveLength(count));
  const openStream = async (remote: PassThrough) => {
    link.context.serve(stream, async () => remote);
    return link.links.open({ node: link.node, stream }, {}, signal);
  };
  return { ...link, clock, runs, finish, sendCall, waitForRuns, openStream };
};

describe('call from a replica', () => {
  it("fails with the agent's error code, for invalid input, and for an unknown call name", async () => {
    const { context, links, node } = setUp();
    context.handle(call, () => Promise.reject(new AppError('POOL_FULL', { message: 'full', data: { isFinal: true } })));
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

  it('is aborted on the node when the link breaks', async () => {
    const { sendCall, waitForRuns, disconnect, runs } = setUp();
    const failed = expect(sendCall()).rejects.toMatchObject({ code: 'NODE_UNREACHABLE' });
    await waitForRuns();
    await Promise.all([disconnect(), failed]);
    expect(runs[0]?.signal.aborted).toBe(true);
  });
});

describe('request from an agent', () => {
  const request = agentRequest('test.ask', z.object({ text: z.string() }), z.object({}));

  it('is limited in size and rate, even if the agent cancels requests and reconnects', async () => {
    const { context, links, disconnect, reconnect } = setUp();
    const handler = vi.fn(async () => ({}));
    links.handle(request, handler);
    await expect(context.callReplica(request, { text: 'a'.repeat(20_000) }, signal)).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
    const flood = async () => {
      for (let count = 0; count < 500; count += 1) {
        const cancel = new AbortController();
        context.callReplica(request, { text: '' }, cancel.signal).catch(() => undefined);
        cancel.abort();
      }
      await context.callReplica(request, { text: '' }, signal).catch(() => undefined);
    };
    await flood();
    await disconnect();
    reconnect();
    await flood();
    expect(handler.mock.calls.length).toBeGreaterThanOrEqual(200);
    expect(handler.mock.calls.length).toBeLessThan(390);
  });
});

describe('named operation', () => {
  it('continues without its caller, and gives its progress and result to the next caller', async () => {
    const { sendCall, waitForRuns, disconnect, reconnect, runs, finish } = setUp();
    const first = sendCall({ operation: 'job/copy' }).catch(() => null);
    await waitForRuns();
    await Promise.all([disconnect(), first]);
    reconnect();
    expect(
      await sendCall({ operation: 'job/copy', onProgress: ({ percent }) => finish.resolve(percent ?? 0) }),
    ).toEqual({
      n: 50,
    });
    expect(runs).toHaveLength(1);
  });

  it('is aborted a minute after its last caller disconnected', async () => {
    const { sendCall, waitForRuns, disconnect, runs, clock } = setUp();
    const first = sendCall({ operation: 'job/copy' }).catch(() => null);
    await waitForRuns();
    await Promise.all([disconnect(), first]);
    await clock.advance(59_000);
    expect(runs[0]?.signal.aborted).toBe(false);
    await clock.advance(1_000);
    await vi.waitFor(() => expect(runs[0]?.signal.aborted).toBe(true));
  });

  it.each([
    ['CANCELLED', 2],
    ['STOPPING', 1],
  ] as const)('after its caller aborts with %s, has run %i times when the next call returns', async (code, times) => {
    const { sendCall, waitForRuns, runs, finish } = setUp();
    const caller = new AbortController();
    const first = sendCall({ operation: 'job/copy', signal: caller.signal }).catch(() => null);
    await waitForRuns();
    caller.abort(new AppError(code, { message: 'over' }));
    await first;
    await sendCall({ operation: 'job/copy', onProgress: () => finish.resolve(1) });
    expect(runs).toHaveLength(times);
  });
});

describe('stream', () => {
  it('applies backpressure to the writer without blocking calls or losing data', async () => {
    const { openStream, sendCall, finish } = setUp();
    const local = await openStream(new PassThrough());
    const sent = randomBytes(6 * 2 ** 20);
    local.end(sent);
    finish.resolve(7);
    await vi.waitFor(() => expect(local.readableLength).toBe(2 ** 20));
    expect([await sendCall(), local.writableFinished, local.readableLength]).toEqual([{ n: 7 }, false, 2 ** 20]);
    expect((await buffer(local)).equals(sent)).toBe(true);
  });

  it('fails instead of completing normally when it is interrupted', async () => {
    const { openStream, disconnect } = setUp();
    const failing = new PassThrough();
    const closed = new PassThrough();
    const read = [
      buffer(await openStream(failing)),
      buffer(await openStream(closed)),
      buffer(await openStream(new PassThrough())),
    ].map((result) => result.catch(({ code }) => code));
    failing.destroy(new AppError('POOL_FULL', { message: 'full' }));
    closed.destroy();
    expect(await Promise.all(read.slice(0, 2))).toEqual(['POOL_FULL', 'CANCELLED']);
    await disconnect();
    expect(await read[2]).toBe('NODE_UNREACHABLE');
  });

  it('is closed on the node when the reader closes it', async () => {
    const remote = new PassThrough();
    const closed = new Promise((resolve) => remote.once('close', resolve));
    (await setUp().openStream(remote)).destroy();
    await closed;
  });
});

describe('wire connection', () => {
  const openRawWire = () => {
    const [local, remote] = socketPair();
    const wire = openWire(local, {
      isInitiator: false,
      serve: async () => null,
      toConnectionError: (cause) => new AppError('NODE_UNREACHABLE', { message: 'broken', cause }),
    });
    return { wire, remote };
  };

  it.each([
    ['announces a 1 GiB message', [1, 0, 0, 0, 1, 64, 0, 0, 0]],
    ['sends a malformed request', [1, 0, 0, 0, 1, 0, 0, 0, 1, 123]],
  ])('closes when the peer %s', async (_, data) => {
    const { wire, remote } = openRawWire();
    remote.write(Buffer.from(data));
    expect((await wire.closed).cause).toMatchObject({ message: expect.stringContaining('protocol') });
  });

  it('closes when the peer stops responding', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const { wire, remote } = openRawWire();
    vi.advanceTimersByTime(6_000);
    await once(remote, 'data');
    vi.advanceTimersByTime(2_000);
    expect((await wire.closed).cause).toMatchObject({ message: expect.stringContaining('stopped responding') });
  });
});
