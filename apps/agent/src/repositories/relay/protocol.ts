/**
 * The protocol inside the stream `repository.relay`, between an untrusted node and the trusted host that opens the
 * repository for it. No message names a repository, a blob or a snapshot to read. See DESIGN.md.
 */
import { setMaxListeners } from 'node:events';
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { type NodeCall, type NodeStream, nodeCall, nodeStream } from '@quorate/core/nodes/link';
import { ResticIdSchema } from '@quorate/core/vm-backups/repository-calls';
import { systemClock as clock } from '@quorate/kit/clock';
import { silentLogger as logger } from '@quorate/kit/logger';
import { openWire, parseMessage } from '@quorate/kit/wire';
import * as z from 'zod';
import { createDispatcher } from '../../dispatcher';

export type RelayPeer = ReturnType<typeof openRelayPeer>;

export const MAX_READ_BYTES = 4 * 2 ** 20;

const EmptySchema = z.object({});
const ByteCountSchema = z.number().int().nonnegative();
const FileSchema = z.object({ name: z.string().regex(/^[a-z0-9]{1,16}\.[a-z]{1,8}$/), sizeBytes: ByteCountSchema });
const RangeSchema = z.object({ offset: ByteCountSchema, length: ByteCountSchema.max(MAX_READ_BYTES) });

/** The requests of the node. They mirror `SnapshotReader` and `SnapshotWriter`. */
export const toTrustedHost = {
  openReader: nodeCall('openReader', EmptySchema, EmptySchema),
  /** Streams the file's extents as JSON, which can be larger than a response. */
  openDisk: nodeStream('openDisk', FileSchema),
  read: nodeStream('read', RangeSchema.extend({ name: FileSchema.shape.name })),
  readBack: nodeCall('readBack', EmptySchema, z.object({ readBytes: ByteCountSchema })),
  openWriter: nodeCall('openWriter', EmptySchema, EmptySchema),
  addDisk: nodeCall(
    'addDisk',
    FileSchema.extend({ isSparse: z.boolean(), parentId: z.string().max(64).optional() }),
    z.object({ readBytes: ByteCountSchema, isIncremental: z.boolean() }),
  ),
  commit: nodeCall(
    'commit',
    EmptySchema,
    z.object({ snapshotId: ResticIdSchema, treeId: ResticIdSchema, addedBytes: ByteCountSchema }),
  ),
};

/** The requests of the trusted host. `marks` and `read` refer to the disk that is being added. */
export const toNode = {
  /** Streams one byte for each chunk of the disk, which is 1 if the chunk is allocated or changed. */
  marks: nodeStream('marks', z.object({ kind: z.enum(['allocated', 'changed']) })),
  read: nodeStream('read', RangeSchema),
  progress: nodeCall('progress', z.object({ readBytes: z.number(), totalBytes: z.number() }), EmptySchema),
  /** `message` is null when the outage of the destination has ended. */
  outage: nodeCall('outage', z.object({ message: z.string().nullable() }), EmptySchema),
};

/** Starts one end of the protocol. `signal` of the result aborts when the connection has closed. */
export const openRelayPeer = (socket: Duplex, side: 'node' | 'trusted-host', ownerSignal: AbortSignal) => {
  const closed = new AbortController();
  const signal = AbortSignal.any([ownerSignal, closed.signal]);
  const { handle, serve, dispatch } = createDispatcher({ clock, logger, signal });
  const message = 'the connection between the host of the VM and the host of the backup repository was closed';
  const wire = openWire(socket, {
    isInitiator: side === 'node',
    // A named operation would outlast the connection.
    serve: ({ name, input }, caller) => dispatch({ name, input }, caller),
    toConnectionError: (cause) => new AppError('NODE_UNREACHABLE', { message, cause }),
  });
  void wire.closed.then((error) => closed.abort(error));
  if (signal.aborted) wire.close();
  signal.addEventListener('abort', wire.close, { once: true });
  // Every pending request listens to the signal.
  setMaxListeners(0, signal);
  return {
    signal,
    handle,
    serve,
    close: wire.close,
    call: async <I extends z.ZodType, O extends z.ZodType>({ name, output }: NodeCall<I, O>, input: z.input<I>) =>
      parseMessage(output, await wire.request({ name, input }, { signal }), `the response to ${name}`),
    open: async <I extends z.ZodType>({ name }: NodeStream<I>, input: z.input<I>): Promise<AsyncIterable<Buffer>> => {
      const stream = await wire.request({ name, input }, { signal });
      if (stream instanceof Duplex) return stream;
      throw invalidDataError();
    },
  };
};

export const invalidDataError = (): AppError =>
  new AppError('INVALID_INPUT', { message: 'a host sent invalid data for a VM backup', data: { isFinal: true } });

/** Returns a stream that sends `content`, and discards what it receives. */
export const toStream = (content: Uint8Array): Duplex => {
  const stream = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  if (content.length > 0) stream.push(content);
  stream.push(null);
  return stream;
};

/** Reads a range of a disk, and returns the stream for `receiveRange`. A range of zeros is sent as no bytes. */
export const sendRange = async (length: number, read: (target: Buffer) => Promise<void>): Promise<Duplex> => {
  const content = Buffer.alloc(length);
  await read(content);
  const isZero = content[0] === 0 && content.subarray(1).equals(content.subarray(0, -1));
  return toStream(isZero ? Buffer.alloc(0) : content);
};

/** Fills `target` from the stream of `sendRange`. Throws `INVALID_INPUT` if the stream has another length. */
export const receiveRange = async (stream: AsyncIterable<Buffer>, target: Buffer): Promise<void> => {
  let length = 0;
  for await (const part of stream) {
    if (length + part.length > target.length) throw invalidDataError();
    length += part.copy(target, length);
  }
  if (length === 0) target.fill(0);
  else if (length < target.length) throw invalidDataError();
};
