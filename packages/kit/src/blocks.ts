/**
 * Reads bulk data from sockets and pipes, and frees its memory as soon as it has been used.
 *
 * Node.js allocates a buffer for every chunk that it receives. If those buffers are left to the garbage collector, it
 * traces the whole heap for every few dozen MiB, which costs a daemon more CPU time than the transfer itself.
 */
import type { OnReadOpts } from 'node:net';
import { finished, type Readable, type Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';

/** A source is paused while this much of its data waits for the consumer. */
const BLOCK_BYTES = 2 ** 19;
const RECEIVE_BUFFER_BYTES = 2 ** 16;
const DISPOSABLE = Symbol('disposable');

/**
 * Frees a buffer that nothing else uses, after which the buffer and all its views are empty. A buffer that is only a
 * part of its memory, such as a slice or a small buffer from the pool of Node.js, is left to the garbage collector.
 */
export const freeBuffer = ({ buffer, length }: Uint8Array): void => {
  if (length > 0 && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0);
};

/** Marks a buffer that its creator no longer uses, so that a stream of `wire.ts` frees it after sending it. */
export const markDisposable = (buffer: Buffer): Buffer => Object.assign(buffer, { [DISPOSABLE]: true });
export const isDisposable = (buffer: Buffer): boolean => DISPOSABLE in buffer;

/** Returns a copy that `freeBuffer` can free. */
export const copyBuffer = (data: Uint8Array): Buffer => {
  const copy = Buffer.allocUnsafeSlow(data.length);
  copy.set(data);
  return copy;
};

/**
 * Returns the `onread` option for an outgoing connection whose chunks `freeBuffer` must be able to free. By default, the
 * chunks of all TLS sockets are slices of shared memory.
 *
 * @param push - Calls `push` on the socket.
 */
export const receiveCopies = (push: (chunk: Buffer) => boolean): OnReadOpts => ({
  buffer: Buffer.allocUnsafeSlow(RECEIVE_BUFFER_BYTES),
  callback: (bytes, buffer) => push(copyBuffer(buffer.subarray(0, bytes))),
});

/**
 * Yields the data of a stream in blocks. A block has everything that has arrived, so a fast source results in few large
 * blocks, and a slow source is not delayed. The source is never destroyed.
 *
 * **A block is valid only until the next one is requested.** The source must create its chunks for this reader alone,
 * as a socket, an HTTP message and a stream of `wire.ts` do.
 *
 * @param signal - Detaches the reader from the source, even while the consumer is busy.
 * @throws The error of the source, also if it closes before its end, or an AbortError.
 */
export async function* readBlocks(source: Readable, signal?: AbortSignal): AsyncGenerator<Buffer> {
  const chunks: Buffer[] = [];
  let waitingBytes = 0;
  let outcome = null as { readonly error: unknown } | null;
  let wake = (): void => undefined;
  const onData = (chunk: Buffer): void => {
    chunks.push(chunk);
    waitingBytes += chunk.length;
    if (waitingBytes >= BLOCK_BYTES) source.pause();
    wake();
  };
  const stopWatching = finished(source, { writable: false, signal }, (error) => {
    source.off('data', onData);
    outcome = { error };
    wake();
  });
  source.on('data', onData).resume();
  try {
    for (;;) {
      if (chunks.length === 0 && outcome === null)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      // One read from a TLS socket results in many chunks.
      await setImmediate();
      if (outcome?.error) throw outcome.error;
      if (chunks.length === 0) return;
      const block = joinChunks(chunks.splice(0));
      waitingBytes = 0;
      source.resume();
      yield block;
      freeBuffer(block);
    }
  } finally {
    stopWatching();
    if (outcome === null) source.off('data', onData).pause();
  }
}

/**
 * Writes a block, and resolves when the stream has consumed it or has closed. The caller can then reuse or free the
 * block. This holds for sockets, HTTP messages, zlib and the streams of `wire.ts`, but not for a `PassThrough`, which
 * passes the same memory on. It never rejects, so the caller must watch the stream for errors.
 */
export const writeBlock = (target: Writable, block: Uint8Array): Promise<void> =>
  new Promise((resolve) => {
    const done = (): void => {
      target.off('close', done);
      resolve();
    };
    target.once('close', done).write(block, done);
  });

const joinChunks = (chunks: readonly Buffer[]): Buffer => {
  if (chunks.length === 1 && chunks[0] !== undefined) return chunks[0];
  const block = Buffer.concat(chunks);
  for (const chunk of chunks) freeBuffer(chunk);
  return block;
};
