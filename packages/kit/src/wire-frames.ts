/**
 * The framing layer of the protocol between replicas and nodes (`wire.ts`). A frame has a 9-byte header (type: 1 byte,
 * exchange ID: 4 bytes, body length: 4 bytes) and a body. Both sides send pings to detect a dead peer.
 */

import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { formatBytes } from '@quorate/core/text/format';
import { freeBuffer } from './blocks';

/**
 * The frame types. A type is encoded as its index, so the order must not change.
 *
 * `open` starts a request, `progress` reports on it, and `response` or `fail` completes it. `cancel` asks the peer to
 * stop the work, while `leave` only says that the sender is no longer listening. `data`, `end` and `credit` carry a
 * stream and its flow control.
 */
const FRAME_TYPES = [
  'ping',
  'open',
  'progress',
  'response',
  'fail',
  'cancel',
  'leave',
  'data',
  'end',
  'credit',
] as const;
export type FrameType = (typeof FRAME_TYPES)[number];
/** `body` shares its memory with no other buffer. */
export type Frame = { readonly type: FrameType; readonly id: number; readonly body: Buffer };

const HEADER_BYTES = 9;
/** The maximum size of a frame body. It is large enough for a node's report on several thousand VMs. */
export const FRAME_MAX_BYTES = 8 * 2 ** 20;
/** If this much data is waiting to be sent, the peer is sending requests without reading the responses. */
const UNSENT_MAX_BYTES = 64 * 2 ** 20;
export const PING_INTERVAL_MS = 2_000;
/**
 * The number of pings without incoming data after which the peer is considered dead. Pings are counted instead of
 * measuring time, so that a process that was frozen first reads the data that arrived in the meantime.
 */
export const MAX_MISSED_PINGS = 3;
const EMPTY = Buffer.alloc(0);

/** Copies `body`, so the caller can reuse it. */
export type SendFrame = (type: FrameType, id: number, body?: Buffer) => void;

/**
 * Starts exchanging frames on a socket, and calls `onFrame` for each incoming frame except pings. The socket is
 * destroyed if `onFrame` throws, a frame is too large, or `isDead` returns true.
 *
 * @param isDead - Called before each ping, with the number of pings since the last incoming data, including that ping.
 * @returns A function that sends a frame.
 */
export const exchangeFrames = (
  socket: Duplex,
  onFrame: (frame: Frame) => void,
  isDead = (missedPings: number) => missedPings > MAX_MISSED_PINGS,
): SendFrame => {
  // A connection in memory passes the sender's buffer to the receiver, so neither side can free it.
  const free = socket instanceof Socket ? freeBuffer : () => undefined;
  const send: SendFrame = (type, id, body = EMPTY) => {
    if (!socket.writable) return;
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt8(FRAME_TYPES.indexOf(type));
    header.writeUInt32BE(id, 1);
    header.writeUInt32BE(body.length, 5);
    const frame = Buffer.concat([header, body]);
    socket.write(frame, (error) => error || free(frame));
    if (socket.writableLength > UNSENT_MAX_BYTES)
      socket.destroy(new Error('the peer is not reading from the connection'));
  };
  let missedPings = 0;
  const pingTimer = setTimeout(() => {
    missedPings += 1;
    if (isDead(missedPings)) return void socket.destroy(new Error('the peer stopped responding to pings'));
    send('ping', 0);
    pingTimer.refresh();
  }, PING_INTERVAL_MS).unref();
  const parseChunk = createFrameParser((frame) => socket.destroyed || onFrame(frame));
  socket.on('data', (chunk: Buffer) => {
    missedPings = 0;
    try {
      parseChunk(chunk);
      free(chunk);
    } catch (cause) {
      socket.destroy(new Error('the peer violated the protocol', { cause }));
    }
  });
  socket.once('end', () => socket.destroy());
  socket.once('close', () => clearTimeout(pingTimer));
  socket.resume();
  return send;
};

/** Returns a function that copies the incoming chunks into frames. It keeps no reference to a chunk. */
const createFrameParser = (onFrame: (frame: Frame) => void): ((chunk: Buffer) => void) => {
  const header = Buffer.alloc(HEADER_BYTES);
  let target = header;
  let filledBytes = 0;
  return (chunk) => {
    for (let position = 0; ;) {
      const copiedBytes = chunk.copy(target, filledBytes, position);
      position += copiedBytes;
      filledBytes += copiedBytes;
      if (filledBytes < target.length) return;
      filledBytes = 0;
      if (target === header) {
        target = allocateBody(header.readUInt32BE(5));
        continue;
      }
      const body = target;
      target = header;
      // An unknown type comes from a newer version and is ignored, like a ping.
      const type = FRAME_TYPES[header.readUInt8(0)] ?? 'ping';
      if (type !== 'ping') onFrame({ type, id: header.readUInt32BE(1), body });
    }
  };
};

const allocateBody = (bytes: number): Buffer<ArrayBuffer> => {
  if (bytes > FRAME_MAX_BYTES) throw new RangeError(`a frame of ${formatBytes(bytes)} exceeds the size limit`);
  return Buffer.allocUnsafeSlow(bytes);
};
