/**
 * A bidirectional byte stream inside one exchange of a multiplexed connection (`wire.ts`). Credit-based flow control
 * ensures that a slow reader blocks only its own writer. An interrupted stream fails with an error, so it cannot be
 * mistaken for a complete stream.
 */
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { freeBuffer, isDisposable } from './blocks';
import type { FrameType } from './wire-frames';

/** The flow control window: the maximum number of bytes that can be in transit or unread. */
const WINDOW_BYTES = 2 ** 20;
const MAX_CHUNK_BYTES = 2 ** 18;

type WireStreamOptions = {
  /** Must copy `body`. */
  readonly send: (type: FrameType, body?: Buffer) => void;
  /** Called once, when the local side of the stream is destroyed. */
  readonly onClosed: (error: Error | null) => void;
};

/**
 * Creates a stream, and the `receive` function to which the caller passes the incoming frames of the exchange.
 * `receive` throws a RangeError if the peer exceeds the window or sends data after the end.
 */
export const createWireStream = ({ send, onClosed }: WireStreamOptions) => {
  let sendCredit = WINDOW_BYTES;
  let unacknowledgedBytes = 0;
  let hasPeerEnded = false;
  let hasPeerLeft = false;
  let pendingWrite: { rest: Buffer; readonly done: (error?: Error) => void } | null = null;

  const flush = (): void => {
    while (pendingWrite !== null && pendingWrite.rest.length > 0 && sendCredit > 0 && !hasPeerLeft) {
      const chunk = pendingWrite.rest.subarray(0, Math.min(sendCredit, MAX_CHUNK_BYTES));
      pendingWrite.rest = pendingWrite.rest.subarray(chunk.length);
      sendCredit -= chunk.length;
      send('data', chunk);
    }
    if (pendingWrite === null || (pendingWrite.rest.length > 0 && !hasPeerLeft)) return;
    const { rest, done } = pendingWrite;
    pendingWrite = null;
    done(rest.length > 0 ? peerClosedError() : undefined);
  };
  const stream = new Duplex({
    write: (chunk: Buffer, _encoding, onWritten) => {
      const done = (error?: Error): void => {
        if (isDisposable(chunk)) freeBuffer(chunk);
        onWritten(error);
      };
      pendingWrite = { rest: chunk, done };
      flush();
    },
    final: (done) => {
      send('end');
      done();
    },
    read: () => {
      if (unacknowledgedBytes < WINDOW_BYTES / 4) return;
      const granted = Buffer.from(String(unacknowledgedBytes));
      unacknowledgedBytes = 0;
      send('credit', granted);
    },
    destroy: (error, done) => {
      onClosed(error);
      done(error);
    },
  });
  // The stream can fail before its owner adds a listener. The error is still visible through `errored` and to readers.
  stream.on('error', () => undefined);

  const receive = (type: FrameType, body: Buffer): void => {
    if (type === 'data') {
      unacknowledgedBytes += body.length;
      if (unacknowledgedBytes > WINDOW_BYTES || hasPeerEnded)
        throw new RangeError('the peer exceeded the flow control window');
      if (body.length > 0) stream.push(body);
    } else if (type === 'credit') {
      sendCredit = Math.min(WINDOW_BYTES, sendCredit + (Number(body.toString()) || 0));
      flush();
    } else if (type === 'end') {
      hasPeerEnded = true;
      stream.push(null);
    } else if (type === 'leave') {
      hasPeerLeft = true;
      // If the peer ended the stream normally, the buffered data must be read before the stream is destroyed.
      if (!hasPeerEnded) stream.destroy(peerClosedError());
      else if (stream.readableEnded) stream.destroy();
      else stream.once('end', () => stream.destroy());
      flush();
    }
  };
  return { stream, receive };
};

const peerClosedError = (): AppError => new AppError('CANCELLED', { message: 'the peer closed the stream' });

/**
 * Pipes two streams into each other. When one closes, the other is destroyed: immediately after a failure, and
 * otherwise when it has flushed its pending writes.
 */
export const joinStreams = (first: Duplex, second: Duplex): void => {
  for (const [from, to] of [
    [first, second],
    [second, first],
  ] as const) {
    const propagateClose = (): void => {
      if (from.errored !== null || !from.readableEnded) to.destroy(from.errored ?? undefined);
      else if (to.writableFinished) to.destroy();
      else to.once('finish', () => to.destroy());
    };
    from.on('error', () => undefined);
    from.pipe(to);
    if (from.destroyed) process.nextTick(propagateClose);
    else from.once('close', propagateClose);
  }
};
