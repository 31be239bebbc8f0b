/** Frames on one connection: a type, the number of the exchange that they belong to, a length, and so many bytes. Notices when the other end is gone. */

import type { Duplex } from 'node:stream';
import { formatBytes } from '@quorate/core/text/format';

const TYPES = ['ping', 'open', 'progress', 'answer', 'fail', 'cancel', 'leave', 'data', 'end', 'credit'] as const;
export type FrameType = (typeof TYPES)[number];
export type Frame = { readonly type: FrameType; readonly id: number; readonly body: Buffer };

const HEAD_BYTES = 9;
/** Holds what a node knows of some thousand machines. */
export const FRAME_MAX_BYTES = 8 * 2 ** 20;
/** The other end asks and does not read. */
const UNSENT_MAX_BYTES = 64 * 2 ** 20;
const PING_MS = 2_000;
/** Counted, not timed: a process that was frozen reads what has come before it judges. */
const SILENT_PINGS = 3;
const EMPTY = Buffer.alloc(0);

export type SendFrame = (type: FrameType, id: number, body?: Buffer) => void;

/** Hands each frame that comes to `onFrame`. What that throws, a frame beyond the limit, and six seconds of silence destroy the connection. */
export const exchangeFrames = (socket: Duplex, onFrame: (frame: Frame) => void): SendFrame => {
  const send: SendFrame = (type, id, body = EMPTY) => {
    if (!socket.writable) return;
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUInt8(TYPES.indexOf(type));
    head.writeUInt32BE(id, 1);
    head.writeUInt32BE(body.length, 5);
    socket.write(Buffer.concat([head, body]));
    if (socket.writableLength > UNSENT_MAX_BYTES)
      socket.destroy(new Error('the peer is not reading from the connection'));
  };
  let silent = 0;
  const pings = setTimeout(() => {
    silent += 1;
    if (silent > SILENT_PINGS) return void socket.destroy(new Error('the peer stopped responding to pings'));
    send('ping', 0);
    pings.refresh();
  }, PING_MS).unref();
  const take = readFrames((frame) => socket.destroyed || onFrame(frame));
  socket.on('data', (chunk: Buffer) => {
    silent = 0;
    try {
      take(chunk);
    } catch (cause) {
      socket.destroy(new Error('the peer violated the protocol', { cause }));
    }
  });
  socket.once('end', () => socket.destroy());
  socket.once('close', () => clearTimeout(pings));
  socket.resume();
  return send;
};

const readFrames = (onFrame: (frame: Frame) => void): ((chunk: Buffer) => void) => {
  let chunks: Buffer[] = [];
  let size = 0;
  let needed = HEAD_BYTES;
  return (chunk) => {
    chunks.push(chunk);
    size += chunk.length;
    if (size < needed) return;
    let rest = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    for (;;) {
      needed = HEAD_BYTES + (rest.length < HEAD_BYTES ? 0 : rest.readUInt32BE(5));
      if (needed > HEAD_BYTES + FRAME_MAX_BYTES)
        throw new RangeError(`a frame of ${formatBytes(needed)} exceeds the size limit`);
      if (rest.length < needed) break;
      // One that is not known is of a newer version.
      const type = TYPES[rest.readUInt8(0)] ?? 'ping';
      if (type !== 'ping') onFrame({ type, id: rest.readUInt32BE(1), body: rest.subarray(HEAD_BYTES, needed) });
      rest = rest.subarray(needed);
    }
    chunks = rest.length === 0 ? [] : [rest];
    size = rest.length;
  };
};
