import { type Duplex, duplexPair, PassThrough, Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createLatch } from './abort';
import { markDisposable } from './blocks';
import { toDuplex } from './duplex';
import { openWire } from './wire';

const { signal } = new AbortController();
const toConnectionError = () => new AppError('NODE_UNREACHABLE', { message: 'the connection was closed' });

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout'] }));
afterEach(() => void vi.useRealTimers());

/** Connects a node to a replica that has sent it a request, and whose data is then held back. */
const silenceReplica = async () => {
  const [nodeSocket, replicaSocket] = duplexPair();
  const started = createLatch<true>();
  const result = createLatch<string>();
  const onRetired = vi.fn();
  const serve = () => {
    started.resolve(true);
    return result.wait(signal);
  };
  openWire(nodeSocket, { isInitiator: true, serve, toConnectionError, onRetired });
  const replica = openWire(replicaSocket, { isInitiator: false, serve, toConnectionError });
  const response = replica.request({ name: 'backup', input: {} }, { signal }).catch(() => 'lost');
  await started.wait(signal);
  replicaSocket.cork();
  return { nodeSocket, onRetired, response, finish: () => result.resolve('done') };
};

it("finishes a silent peer's request, and then closes", async () => {
  const { nodeSocket, onRetired, response, finish } = await silenceReplica();
  await vi.advanceTimersByTimeAsync(20_000);
  expect([onRetired.mock.calls.length > 0, nodeSocket.destroyed]).toEqual([true, false]);
  finish();
  expect(await response).toBe('done');
  await vi.advanceTimersByTimeAsync(2_000);
  expect(nodeSocket.destroyed).toBe(true);
});

it('gives up on a peer that stays silent', async () => {
  const { nodeSocket } = await silenceReplica();
  await vi.advanceTimersByTimeAsync(34_000);
  expect(nodeSocket.destroyed).toBe(true);
});

it('frees only the disposable buffers of a stream, and only after it has sent them', async () => {
  const [nodeSocket, replicaSocket] = duplexPair();
  // Each buffer is larger than the flow control window.
  const chunks = [markDisposable(Buffer.alloc(2 ** 21, 1)), Buffer.alloc(2 ** 21, 2)];
  const expected = Buffer.concat(chunks);
  const serve = async () => toDuplex({ readable: Readable.from(chunks), writable: new PassThrough() });
  openWire(nodeSocket, { isInitiator: true, serve, toConnectionError });
  const replica = openWire(replicaSocket, { isInitiator: false, serve, toConnectionError });
  const received = await buffer((await replica.request({ name: 'read', input: {} }, { signal })) as Duplex);
  expect(received.equals(expected)).toBe(true);
  expect(chunks.map(({ length }) => length)).toEqual([0, 2 ** 21]);
});
