/** Bytes both ways within one exchange of a wire. A reader that is slow holds back its own writer and nobody else; what breaks off never looks like an end. */
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { FrameType } from './wire-frames';

/** So much may be on its way, or unread. */
const WINDOW_BYTES = 2 ** 20;
const PIECE_BYTES = 2 ** 16;

type Ends = {
  readonly send: (type: FrameType, body?: Buffer) => void;
  /** Once, when this end is over. */
  readonly onClosed: (error: Error | null) => void;
};

/** The stream, and `receive` for the frames of its exchange, which throws when the other end sends more than it may. */
export const createWireStream = ({ send, onClosed }: Ends) => {
  let credit = WINDOW_BYTES;
  let owed = 0;
  let hasEnded = false;
  let hasLeft = false;
  let writing: { rest: Buffer; readonly done: (error?: Error) => void } | null = null;

  const flush = (): void => {
    while (writing !== null && writing.rest.length > 0 && credit > 0 && !hasLeft) {
      const piece = writing.rest.subarray(0, Math.min(credit, PIECE_BYTES));
      writing.rest = writing.rest.subarray(piece.length);
      credit -= piece.length;
      send('data', piece);
    }
    if (writing === null || (writing.rest.length > 0 && !hasLeft)) return;
    const { rest, done } = writing;
    writing = null;
    done(rest.length > 0 ? left() : undefined);
  };
  const stream = new Duplex({
    write: (rest: Buffer, _encoding, done) => {
      writing = { rest, done };
      flush();
    },
    final: (done) => {
      send('end');
      done();
    },
    read: () => {
      if (owed < WINDOW_BYTES / 4) return;
      const granted = Buffer.from(String(owed));
      owed = 0;
      send('credit', granted);
    },
    destroy: (error, done) => {
      onClosed(error);
      done(error);
    },
  });
  // It may break before its owner listens; `errored` and every way of reading still tell.
  stream.on('error', () => undefined);

  const receive = (type: FrameType, body: Buffer): void => {
    if (type === 'data') {
      owed += body.length;
      if (owed > WINDOW_BYTES || hasEnded) throw new RangeError('the peer exceeded the flow control window');
      if (body.length > 0) stream.push(alone(body));
    } else if (type === 'credit') {
      credit = Math.min(WINDOW_BYTES, credit + (Number(body.toString()) || 0));
      flush();
    } else if (type === 'end') {
      hasEnded = true;
      stream.push(null);
    } else if (type === 'leave') {
      hasLeft = true;
      // What came before a proper end is still to be read.
      if (!hasEnded) stream.destroy(left());
      else if (stream.readableEnded) stream.destroy();
      else stream.once('end', () => stream.destroy());
      flush();
    }
  };
  return { stream, receive };
};

/** A few bytes must not keep all that they came with in memory. */
const alone = (body: Buffer): Buffer =>
  body.length * 4 < body.buffer.byteLength ? Buffer.from(Uint8Array.from(body).buffer) : body;

const left = (): AppError => new AppError('CANCELLED', { message: 'the peer closed the stream' });

/** Joins two streams both ways. When one is over the other follows: at once after a failure, else when it has written what it was given. */
export const joinStreams = (one: Duplex, other: Duplex): void => {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    const follow = (): void => {
      if (from.errored !== null || !from.readableEnded) to.destroy(from.errored ?? undefined);
      else if (to.writableFinished) to.destroy();
      else to.once('finish', () => to.destroy());
    };
    from.on('error', () => undefined);
    from.pipe(to);
    if (from.destroyed) process.nextTick(follow);
    else from.once('close', follow);
  }
};
