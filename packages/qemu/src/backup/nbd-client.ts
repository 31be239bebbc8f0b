/**
 * A client for the part of the Network Block Device (NBD) protocol that backups need: reads, writes and block status.
 * The protocol is specified in `doc/proto.md` of the NBD project. The server may be a compromised QEMU, so every length
 * in a reply is checked.
 */
import { Socket, type SocketConstructorOpts } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { createMutex } from '@quorate/kit/mutex';
import { connectSocket } from '../sockets';
import {
  ALLOCATION_CONTEXT,
  CHUNK,
  CHUNK_FLAG_DONE,
  COMMAND,
  FIXED_NEWSTYLE,
  INFO_EXPORT,
  MAGIC,
  OPTION,
  OPTION_REPLY,
  STATE_ZERO,
  uint32,
  withLength,
} from './nbd-protocol';

/** A connection to one export. Its methods throw `POOL_FULL`, `QEMU_FAILED` or the reason of the signal. */
export type NbdClient = {
  readonly sizeBytes: number;
  /** Fills `target`, of at most 32 MiB, with the content at `offset`. */
  readonly read: (target: Buffer, offset: number) => Promise<void>;
  readonly write: (data: Buffer, offset: number) => Promise<void>;
  readonly flush: () => Promise<void>;
  /** Lists the byte ranges that the client's bitmap marks. Without a bitmap, lists the ranges that may contain data. */
  readonly listExtents: () => AsyncIterable<{ readonly offset: number; readonly length: number }>;
  readonly close: () => void;
};

/** Makes the server answer a read with a single chunk. */
const FLAG_DO_NOT_FRAGMENT = 4;
const STATE_DIRTY = 1;
const NBD_EIO = 5;
const NBD_ENOSPC = 28;
const MAX_STATUS_SPAN_BYTES = 2 ** 30;
const RECEIVE_BUFFER_BYTES = 2 ** 19;
const MAX_METADATA_BYTES = 16 * 2 ** 20;

export type NbdConnection = Awaited<ReturnType<typeof connectNbd>>;
type Reader = NbdConnection['reader'];
type Request = { readonly command: number; readonly offset: number; readonly length: number; readonly data?: Buffer };

const nbdError = (reason: string, data = {}): AppError =>
  new AppError('QEMU_FAILED', { message: `failed to access a disk through QEMU: ${reason}`, data });

/**
 * Opens an export on a connection, which the client then owns. The client sends one request at a time.
 */
export const openNbdClient = async (
  { socket, reader }: NbdConnection,
  { name, bitmap }: { readonly name: string; readonly bitmap?: string | undefined },
  signal: AbortSignal,
): Promise<NbdClient> => {
  const destroy = (): void => void socket.destroy();
  const destroyAndThrow = (error: unknown): never => {
    destroy();
    throw signal.aborted ? signal.reason : error;
  };
  signal.addEventListener('abort', destroy);
  socket.once('close', () => signal.removeEventListener('abort', destroy));
  if (signal.aborted) destroy();
  const context = bitmap === undefined ? ALLOCATION_CONTEXT : `qemu:dirty-bitmap:${bitmap}`;
  const isListed = (flags: number) => (bitmap === undefined ? (flags & STATE_ZERO) === 0 : (flags & STATE_DIRTY) !== 0);
  const sizeBytes = await negotiate(socket, reader, { name, context }).catch(destroyAndThrow);
  const withLock = createMutex();
  const send = (request: Request): Promise<Buffer> =>
    withLock(() => {
      socket.write(encodeRequest(request));
      if (request.command === COMMAND.write && request.data) socket.write(request.data);
      return readReply(reader, request).catch(destroyAndThrow);
    }, signal);
  return {
    sizeBytes,
    read: async (data, offset) => void (await send({ command: COMMAND.read, offset, length: data.length, data })),
    write: async (data, offset) => void (await send({ command: COMMAND.write, offset, length: data.length, data })),
    flush: async () => void (await send({ command: COMMAND.flush, offset: 0, length: 0 })),
    async *listExtents() {
      for (let offset = 0; offset < sizeBytes;) {
        const span = Math.min(MAX_STATUS_SPAN_BYTES, sizeBytes - offset);
        // The payload is the ID of the context, followed by a length and flags for each extent.
        const payload = await send({ command: COMMAND.blockStatus, offset, length: span });
        if (payload.length < 12 || payload.readUInt32BE(4) === 0) throw nbdError('the block status is empty');
        for (let at = 4; at + 8 <= payload.length && offset < sizeBytes; at += 8) {
          const length = Math.min(payload.readUInt32BE(at), sizeBytes - offset);
          if (isListed(payload.readUInt32BE(at + 4))) yield { offset, length };
          offset += length;
        }
      }
    },
    close: () => void socket.end(encodeRequest({ command: COMMAND.disconnect, offset: 0, length: 0 }), destroy),
  };
};

/** Connects to an NBD server's Unix socket. `reader` reads exact numbers of bytes. System errors are passed through. */
export const connectNbd = async (path: string) => {
  // A stream would allocate new memory for all data. Instead, the socket pauses until this buffer has been consumed.
  const buffer = Buffer.alloc(RECEIVE_BUFFER_BYTES);
  let pending = buffer.subarray(0, 0);
  let wake = (): void => undefined;
  const callback = (bytes: number): boolean => {
    pending = buffer.subarray(0, bytes);
    wake();
    return false;
  };
  const options: SocketConstructorOpts = { onread: { buffer, callback } };
  const socket = new Socket(options).once('close', () => wake());
  const fill = async (target: Buffer): Promise<Buffer> => {
    for (let filled = 0; filled < target.length;) {
      if (pending.length === 0) {
        if (socket.destroyed) throw nbdError('the NBD connection was closed');
        await new Promise<void>((resolve) => {
          wake = resolve;
          socket.resume();
        });
      }
      const copied = pending.copy(target, filled);
      pending = pending.subarray(copied);
      filled += copied;
    }
    return target;
  };
  const take = (bytes: number): Promise<Buffer> =>
    bytes > MAX_METADATA_BYTES ? Promise.reject(nbdError('an NBD reply is too large')) : fill(Buffer.alloc(bytes));
  return { socket: await connectSocket(path, socket), reader: { fill, take } };
};

/** Performs the handshake, and returns the size of the export in bytes. */
const negotiate = async (
  socket: Socket,
  { take }: Reader,
  { name, context }: { readonly name: string; readonly context: string },
): Promise<number> => {
  const sendOption = async (option: number, parts: readonly Buffer[], onReply?: (payload: Buffer) => void) => {
    socket.write(Buffer.concat([Buffer.from(MAGIC.option), uint32(option), withLength(Buffer.concat(parts))]));
    for (;;) {
      const header = await take(20);
      const type = header.readUInt32BE(12);
      const payload = await take(header.readUInt32BE(16));
      if (type === OPTION_REPLY.ack) return;
      if (type >= OPTION_REPLY.firstError) throw nbdError(payload.toString('utf8', 0, 200));
      onReply?.(payload);
    }
  };
  if ((await take(18)).toString('latin1', 8, 16) !== MAGIC.option) throw nbdError('the NBD greeting is invalid');
  socket.write(uint32(FIXED_NEWSTYLE));
  const exportName = withLength(Buffer.from(name));
  await sendOption(OPTION.structuredReply, []);
  // If the server does not know the context, it later rejects every request for the block status.
  await sendOption(OPTION.setMetaContext, [exportName, uint32(1), withLength(Buffer.from(context))]);
  let sizeBytes = 0;
  await sendOption(OPTION.go, [exportName, Buffer.alloc(2)], (info) => {
    if (info.length >= 10 && info.readUInt16BE(0) === INFO_EXPORT) sizeBytes = Number(info.readBigUInt64BE(2));
  });
  if (sizeBytes === 0 || !Number.isSafeInteger(sizeBytes)) throw nbdError('the NBD export has no valid size');
  return sizeBytes;
};

const encodeRequest = ({ command, offset, length }: Request): Buffer => {
  const header = Buffer.alloc(28);
  header.writeUInt32BE(MAGIC.request, 0);
  header.writeUInt16BE(command === COMMAND.read ? FLAG_DO_NOT_FRAGMENT : 0, 4);
  header.writeUInt16BE(command, 6);
  header.writeBigUInt64BE(BigInt(offset), 16);
  header.writeUInt32BE(length, 24);
  return header;
};

const toRequestError = (errorNumber: number): AppError =>
  errorNumber === NBD_ENOSPC
    ? new AppError('POOL_FULL', { message: 'failed to write a disk because the storage pool is full' })
    : nbdError(`the request failed with error number ${errorNumber}`, { isIoError: errorNumber === NBD_EIO });

/** Reads the reply to a request. Fills `data` for a read, and returns the payload of a block status. */
const readReply = async ({ fill, take }: Reader, { command, offset, data }: Request): Promise<Buffer> => {
  let unfilled = command === COMMAND.read ? data : undefined;
  let status: Buffer = Buffer.alloc(0);
  for (let isDone = false; !isDone;) {
    const header = await take(16);
    if (header.readUInt32BE(0) === MAGIC.simpleReply) {
      if (header.readUInt32BE(4) !== 0) throw toRequestError(header.readUInt32BE(4));
      break;
    }
    if (header.readUInt32BE(0) !== MAGIC.structuredReply) throw nbdError('an NBD reply is invalid');
    isDone = (header.readUInt16BE(4) & CHUNK_FLAG_DONE) !== 0;
    const type = header.readUInt16BE(6);
    const length = (await take(4)).readUInt32BE(0);
    if (type >= CHUNK.firstError) throw toRequestError((await take(4)).readUInt32BE(0));
    if (type === CHUNK.data && unfilled?.length === length - 8) {
      if ((await take(8)).readBigUInt64BE(0) !== BigInt(offset)) throw nbdError('an NBD reply has the wrong offset');
      await fill(unfilled);
      unfilled = undefined;
    } else if (type === CHUNK.blockStatus) status = await take(length);
    else if (type !== CHUNK.none || length > 0) throw nbdError('an NBD reply is invalid');
  }
  if (unfilled !== undefined) throw nbdError('an NBD reply contains no data');
  return status;
};
