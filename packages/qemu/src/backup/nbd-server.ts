/**
 * A read-only server for the Network Block Device (NBD) protocol, through which QEMU reads the disks of a backup. The
 * client may be a QEMU that a guest has compromised, so every length, the connections and the memory are limited.
 */
import type { Socket } from 'node:net';
import { freeBuffer } from '@quorate/kit/blocks';
import { createMutex } from '@quorate/kit/mutex';
import { listenSocket } from '../sockets';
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
  uint32,
  withLength,
} from './nbd-protocol';

export type NbdExport = {
  readonly sizeBytes: number;
  /** The byte ranges that may contain data, sorted and without overlaps. */
  readonly extents: readonly { readonly offset: number; readonly length: number }[];
  /**
   * Fills `target`, which contains zeros and is freed after the reply. A rejection becomes `EIO`. `signal` aborts when the
   * client is gone.
   */
  readonly read: (target: Buffer, offset: number, signal: AbortSignal) => Promise<void>;
};
type Exports = ReadonlyMap<string, NbdExport>;
/** What a client has negotiated. */
type Session = { readonly disk: NbdExport; readonly isStructured: boolean; readonly hasAllocation: boolean };
/** `take` reads an exact number of bytes, and `signal` aborts when the socket closes. */
type Connection = {
  readonly socket: Socket;
  readonly take: (bytes: number) => Promise<Buffer>;
  readonly signal: AbortSignal;
};
type Reply = { readonly header: Buffer; readonly payload?: Buffer };
type ReplyToOption = (type: number, payload?: Buffer) => Promise<void>;
type Request = ReturnType<typeof decodeRequest>;
type Reserve = ReturnType<typeof createBudget>;

/** The protocol's default for the longest read. */
const MAX_READ_BYTES = 32 * 2 ** 20;
/** The memory for the requests of all connections, from their arrival until the client has accepted the reply. */
const BUDGET_BYTES = 2 * MAX_READ_BYTES;
/** Every request counts as at least this size, which limits the requests in progress to 128. */
const MIN_REQUEST_BYTES = BUDGET_BYTES / 128;
const CONNECTIONS_PER_EXPORT = 8;
const MAX_OPTIONS = 32;
const MAX_OPTION_BYTES = 8_192;
const MAX_STATUS_EXTENTS = 1_024;
const OPTION_ERROR = { unsupported: 1, invalid: 3, unknownExport: 6 };
const EXPORT_FLAG = { hasFlags: 1, readOnly: 2, canSendUnfragmented: 128, canShare: 256 };
const FLAG_ONE_EXTENT = 8;
const STATE_HOLE = 1;
const CONTEXT_ID = 1;
const ERROR_NUMBER = { io: 5, invalid: 22 };

/**
 * Serves disks by name on a Unix socket that every user can connect to, so its directory must restrict the access.
 *
 * @returns A function that closes the socket and all connections, and resolves when no read is in progress.
 */
export const startNbdServer = async (socketPath: string, exports: Exports): Promise<() => Promise<void>> => {
  const reserve = createBudget();
  const connections = new Map<Socket, Promise<unknown>>();
  const serve = async (socket: Socket): Promise<void> => {
    const connection = openConnection(socket);
    const session = await negotiate(connection, exports);
    if (session !== null) await transmit(connection, session, reserve);
  };
  const stopListening = await listenSocket(socketPath, (socket) => {
    if (connections.size >= CONNECTIONS_PER_EXPORT * exports.size) return void socket.destroy();
    // A connection fails only if its client has disconnected or violated the protocol.
    const served = serve(socket)
      .catch(() => undefined)
      .finally(() => {
        socket.destroy();
        connections.delete(socket);
      });
    connections.set(socket, served);
  });
  return async () => {
    stopListening();
    for (const socket of connections.keys()) socket.destroy();
    await Promise.all(connections.values());
  };
};

/** Returns a function that waits for its turn and for free bytes, and then returns the function that frees them. */
const createBudget = () => {
  const inTurn = createMutex();
  let freeBytes = BUDGET_BYTES;
  let wake = (): void => undefined;
  return (bytes: number, signal: AbortSignal): Promise<() => void> =>
    inTurn(async () => {
      while (freeBytes < bytes)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      freeBytes -= bytes;
      return () => {
        freeBytes += bytes;
        wake();
      };
    }, signal);
};

/** The socket stays paused, so a client cannot send more than the socket's buffer holds. */
const openConnection = (socket: Socket): Connection => {
  const closed = new AbortController();
  let wake = (): void => undefined;
  socket.on('readable', () => wake());
  socket.once('close', () => {
    closed.abort();
    wake();
  });
  const take = async (bytes: number): Promise<Buffer> => {
    while (!socket.destroyed) {
      const data: Buffer | null = bytes === 0 ? Buffer.alloc(0) : socket.read(bytes);
      if (data?.length === bytes) return data;
      if (data !== null) break;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    throw new Error('the NBD connection was closed');
  };
  return { socket, take, signal: closed.signal };
};

/** Writes one message, and resolves when the kernel has accepted it or the connection is closed. */
const send = (socket: Socket, header: Buffer, payload: Buffer = Buffer.alloc(0)): Promise<void> =>
  new Promise((resolve) => {
    socket.cork();
    socket.write(header);
    socket.write(payload, () => resolve());
    socket.uncork();
  });

/** Splits a string with a 32-bit length from the start of `data`. Throws if `data` is too short. */
const splitString = (data: Buffer): { readonly text: string; readonly rest: Buffer } => {
  const end = 4 + data.readUInt32BE(0);
  if (end > data.length) throw new Error('an NBD option is incomplete');
  return { text: data.toString('utf8', 4, end), rest: data.subarray(end) };
};

const listQueries = (data: Buffer): string[] => {
  const queries: string[] = [];
  for (let rest = data.subarray(4); rest.length > 0;) {
    const query = splitString(rest);
    queries.push(query.text);
    rest = query.rest;
  }
  return queries;
};

const encodeExportInfo = ({ sizeBytes }: NbdExport, isStructured: boolean): Buffer => {
  const { hasFlags, readOnly, canShare, canSendUnfragmented } = EXPORT_FLAG;
  const info = Buffer.alloc(12);
  info.writeUInt16BE(INFO_EXPORT, 0);
  info.writeBigUInt64BE(BigInt(sizeBytes), 2);
  info.writeUInt16BE(hasFlags | readOnly | canShare | (isStructured ? canSendUnfragmented : 0), 10);
  return info;
};

/** Answers a request for metadata contexts. Returns the disk if the client has selected its allocation, or null. */
const selectAllocation = async (
  reply: ReplyToOption,
  { disk, isStructured }: Omit<Session, 'hasAllocation'>,
  queries: Buffer,
): Promise<NbdExport | null> => {
  const isSelected = isStructured && listQueries(queries).includes(ALLOCATION_CONTEXT);
  const context = Buffer.concat([uint32(CONTEXT_ID), Buffer.from(ALLOCATION_CONTEXT)]);
  if (isSelected) await reply(OPTION_REPLY.metaContext, context);
  await reply(isStructured ? OPTION_REPLY.ack : OPTION_REPLY.firstError + OPTION_ERROR.invalid);
  return isSelected ? disk : null;
};

/** Reads an option. Returns null if the connection must be closed. */
const takeOption = async (take: Connection['take']) => {
  const header = await take(16);
  const option = header.readUInt32BE(8);
  const length = header.readUInt32BE(12);
  if (header.toString('latin1', 0, 8) !== MAGIC.option || length > MAX_OPTION_BYTES) return null;
  // The obsolete way to select an export has no reply for an error.
  if (option === OPTION.abort || option === OPTION.exportName) return null;
  return { option, data: await take(length) };
};

/** Performs the fixed newstyle handshake. Returns null if the connection must be closed. */
const negotiate = async ({ socket, take }: Connection, exports: Exports): Promise<Session | null> => {
  await send(socket, Buffer.from(MAGIC.greeting + MAGIC.option), Buffer.of(0, FIXED_NEWSTYLE));
  if ((await take(4)).readUInt32BE(0) !== FIXED_NEWSTYLE) return null;
  let isStructured = false;
  let allocationOf: NbdExport | null = null;
  for (let count = 0; count < MAX_OPTIONS; count += 1) {
    const received = await takeOption(take);
    if (received === null) return null;
    const { option, data } = received;
    const reply: ReplyToOption = (type, payload = Buffer.alloc(0)) =>
      send(socket, Buffer.concat([MAGIC.optionReply, uint32(option), uint32(type), withLength(payload)]));
    if (option === OPTION.structuredReply) {
      isStructured = true;
      await reply(OPTION_REPLY.ack);
      continue;
    }
    if (![OPTION.setMetaContext, OPTION.info, OPTION.go].includes(option)) {
      await reply(OPTION_REPLY.firstError + OPTION_ERROR.unsupported);
      continue;
    }
    const { text: name, rest } = splitString(data);
    const disk = exports.get(name);
    if (disk === undefined) {
      await reply(OPTION_REPLY.firstError + OPTION_ERROR.unknownExport);
      continue;
    }
    if (option === OPTION.setMetaContext) {
      allocationOf = await selectAllocation(reply, { disk, isStructured }, rest);
      continue;
    }
    await reply(OPTION_REPLY.info, encodeExportInfo(disk, isStructured));
    await reply(OPTION_REPLY.ack);
    if (option === OPTION.go) return { disk, isStructured, hasAllocation: allocationOf === disk };
  }
  return null;
};

const decodeRequest = (header: Buffer) => ({
  magic: header.readUInt32BE(0),
  flags: header.readUInt16BE(4),
  command: header.readUInt16BE(6),
  cookie: header.subarray(8, 16),
  encodedOffset: header.subarray(16, 24),
  offset: Number(header.readBigUInt64BE(16)),
  length: header.readUInt32BE(24),
});

/** Handles requests concurrently. Returns when the connection is closed and none of its requests is in progress. */
const transmit = async ({ socket, take, signal }: Connection, session: Session, reserve: Reserve): Promise<void> => {
  const pending = new Set<Promise<void>>();
  try {
    for (;;) {
      const request = decodeRequest(await take(28));
      const { magic, command, length } = request;
      // A write is followed by data, and no correct client writes to a read-only export.
      if (magic !== MAGIC.request || command === COMMAND.write) return;
      if (command === COMMAND.disconnect) return void (await Promise.all(pending));
      const dataBytes = command === COMMAND.read ? Math.min(length, MAX_READ_BYTES) : 0;
      const release = await reserve(Math.max(MIN_REQUEST_BYTES, dataBytes), signal);
      const handled: Promise<void> = buildReply(session, request, signal)
        .catch(() => encodeError(session, request, ERROR_NUMBER.io))
        .then(async ({ header, payload }) => {
          await send(socket, header, payload);
          if (payload !== undefined && !socket.destroyed) freeBuffer(payload);
        })
        .finally(() => {
          release();
          pending.delete(handled);
        });
      pending.add(handled);
    }
  } finally {
    socket.destroy();
    await Promise.all(pending);
  }
};

const buildReply = async (session: Session, request: Request, signal: AbortSignal): Promise<Reply> => {
  const { disk, isStructured, hasAllocation } = session;
  const { command, offset, length } = request;
  const isInDisk = length > 0 && offset + length <= disk.sizeBytes;
  if (isInDisk && command === COMMAND.blockStatus && hasAllocation) {
    const payload = encodeAllocation(disk, request);
    return { header: encodeChunkHeader(request, CHUNK.blockStatus, payload.length), payload };
  }
  if (!isInDisk || command !== COMMAND.read || length > MAX_READ_BYTES)
    return encodeError(session, request, ERROR_NUMBER.invalid);
  signal.throwIfAborted();
  const payload = Buffer.alloc(length);
  await disk.read(payload, offset, signal);
  const header = isStructured
    ? Buffer.concat([encodeChunkHeader(request, CHUNK.data, 8 + length), request.encodedOffset])
    : encodeSimpleHeader(request, 0);
  return { header, payload };
};

const encodeSimpleHeader = ({ cookie }: Request, errorNumber: number): Buffer =>
  Buffer.concat([uint32(MAGIC.simpleReply), uint32(errorNumber), cookie]);

/** Every structured reply of this server is one chunk. */
const encodeChunkHeader = ({ cookie }: Request, type: number, payloadBytes: number): Buffer => {
  const flagsAndType = uint32(CHUNK_FLAG_DONE * 2 ** 16 + type);
  return Buffer.concat([uint32(MAGIC.structuredReply), flagsAndType, cookie, uint32(payloadBytes)]);
};

/** The error has no message, because the reason can name the repository's location. */
const encodeError = ({ isStructured }: Session, request: Request, errorNumber: number): Reply => {
  if (!isStructured) return { header: encodeSimpleHeader(request, errorNumber) };
  const payload = Buffer.concat([uint32(errorNumber), Buffer.alloc(2)]);
  return { header: encodeChunkHeader(request, CHUNK.firstError + 1, payload.length), payload };
};

/**
 * Describes the start of the requested range as alternating data and holes. A hole is not marked as zero, because QEMU
 * counts zeros as allocated, and `block-stream` would read them.
 */
const encodeAllocation = ({ extents }: NbdExport, { flags, offset, length }: Request): Buffer => {
  const maxCount = (flags & FLAG_ONE_EXTENT) === 0 ? MAX_STATUS_EXTENTS : 1;
  const parts = [uint32(CONTEXT_ID)];
  const end = offset + length;
  let index = findFirstExtent(extents, offset);
  for (let position = offset, count = 0; position < end && count < maxCount; count += 1) {
    const extent = extents[index] ?? { offset: end, length: 0 };
    const isData = extent.offset <= position;
    const next = Math.min(end, isData ? extent.offset + extent.length : extent.offset);
    parts.push(uint32(next - position), uint32(isData ? 0 : STATE_HOLE));
    position = next;
    if (isData) index += 1;
  }
  return Buffer.concat(parts);
};

/** Returns the index of the first extent that ends after `offset`, or the number of extents. */
const findFirstExtent = (extents: NbdExport['extents'], offset: number): number => {
  let low = 0;
  let high = extents.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const extent = extents[middle];
    if (extent !== undefined && extent.offset + extent.length <= offset) low = middle + 1;
    else high = middle;
  }
  return low;
};
