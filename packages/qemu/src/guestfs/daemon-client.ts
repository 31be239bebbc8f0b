/**
 * A client for guestfsd, the daemon in the libguestfs appliance. The appliance has parsed a guest's file systems, so
 * every response is untrusted and bounded. Strings are byte strings: each character is one byte, as in Latin-1.
 *
 * Source: guestfs-internals(1), "Communication protocol", and RFC 4506 for XDR.
 */
import type { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';

/** libguestfs never renumbers a procedure, and never changes its required arguments. */
const PROCEDURES = {
  list_devices: 7,
  list_partitions: 8,
  lvs: 11,
  umount_all: 47,
  blockdev_getsize64: 63,
  mount_vfs: 75,
  debug: 76,
  realpath: 163,
  readlink: 168,
  vfs_type: 198,
  pread: 207,
  vfs_label: 253,
  vfs_uuid: 254,
  list_md_devices: 300,
  ls0: 347,
  statns: 421,
  internal_lstatnslist: 423,
} as const;
const PROGRAM = 0x2000_f5f5;
const VERSION = 4;
/** These values take the place of a message's length. */
const FLAGS = { launch: 0xf5f5_5ff5, progress: 0xffff_5555 };
const PROGRESS_BYTES = 24;
const MAX_MESSAGE_BYTES = 4 * 2 ** 20;
/** A mount can replay a large journal from a slow repository. */
const CALL_TIMEOUT_MS = 900_000;

/** A number is sent as a 32-bit integer, and a bigint as a 64-bit integer. */
type Argument = string | number | bigint | readonly string[];

/** An error that guestfsd has reported. The connection remains usable. `message` is a byte string. */
export class GuestfsError extends Error {
  /** The name of the system error, such as `ENOENT`, or an empty string. */
  readonly errno: string;

  constructor(errno: string, message: string) {
    super(message);
    this.errno = errno;
  }
}

const protocolError = (problem: string): AppError =>
  new AppError('QEMU_FAILED', {
    message: `the VM that reads the backup's files ${problem}`,
    hint: 'Retry. If the error persists, a file system may be corrupt. Restore the backup as a new VM to repair it.',
  });

/** Returns functions that read consecutive XDR values. They throw `QEMU_FAILED` at the end of the message. */
const createDecoder = (message: Buffer) => {
  let offset = 0;
  const take = (length: number): Buffer => {
    if (offset + length > message.length) throw protocolError('sent an incomplete response');
    const bytes = message.subarray(offset, offset + length);
    offset += Math.ceil(length / 4) * 4;
    return bytes;
  };
  const uint32 = (): number => take(4).readUInt32BE();
  const bytes = (): Buffer => take(uint32());
  return {
    uint32,
    bytes,
    /** Values above 2^53 are rounded. */
    int64: (): number => Number(take(8).readBigInt64BE()),
    string: (): string => bytes().toString('latin1'),
    list: <T>(maxLength: number, readItem: () => T): T[] => {
      const length = uint32();
      if (length > maxLength) throw protocolError(`listed more than ${maxLength} items`);
      return Array.from({ length }, readItem);
    },
  };
};
export type Decoder = ReturnType<typeof createDecoder>;

const encode = (value: Argument): Buffer => {
  if (typeof value === 'object') return Buffer.concat([encode(value.length), ...value.map(encode)]);
  if (typeof value === 'string')
    return Buffer.concat([encode(value.length), Buffer.from(value, 'latin1')], 4 + Math.ceil(value.length / 4) * 4);
  const bytes = Buffer.alloc(typeof value === 'bigint' ? 8 : 4);
  if (typeof value === 'bigint') bytes.writeBigInt64BE(value);
  else bytes.writeUInt32BE(value);
  return bytes;
};

const createSocketReader = (socket: Duplex) => {
  const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]();
  let rest: Buffer = Buffer.alloc(0);
  return async (length: number): Promise<Buffer> => {
    const target = Buffer.allocUnsafe(length);
    for (let filled = 0; filled < length;) {
      if (rest.length === 0) {
        const next = await chunks.next().catch((error: unknown) => {
          if (error instanceof AppError) throw error;
          return null;
        });
        if (next === null || next.done) throw protocolError('has stopped');
        rest = next.value;
      }
      const copied = rest.copy(target, filled);
      rest = rest.subarray(copied);
      filled += copied;
    }
    return target;
  };
};

/**
 * Waits until guestfsd has started, and returns its client. The caller must make one call at a time. Calls throw
 * `GuestfsError`, or AppError `QEMU_FAILED` after which the socket is closed.
 */
export const connectGuestfsd = async (socket: Duplex) => {
  const read = createSocketReader(socket);
  const readUint32 = async (): Promise<number> => (await read(4)).readUInt32BE();
  const readMessage = async (): Promise<Decoder> => {
    let length = await readUint32();
    for (; length === FLAGS.progress; length = await readUint32()) await read(PROGRESS_BYTES);
    if (length > MAX_MESSAGE_BYTES) throw protocolError('sent an oversized response');
    return createDecoder(await read(length));
  };
  const withDeadline = async <T>(exchange: () => Promise<T>): Promise<T> => {
    const timer = setTimeout(() => socket.destroy(protocolError('did not respond in time')), CALL_TIMEOUT_MS);
    try {
      return await exchange();
    } catch (error) {
      if (!(error instanceof GuestfsError)) socket.destroy();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };
  let serial = 0;
  const request = async (procedure: keyof typeof PROCEDURES, args: readonly Argument[]): Promise<Decoder> => {
    serial += 1;
    // The fields after the procedure are the direction, the serial, a progress hint, optional arguments and a status.
    const header = [PROGRAM, VERSION, PROCEDURES[procedure], 0, serial, 0n, 0n, 0];
    const message = Buffer.concat([...header, ...args].map(encode));
    socket.write(Buffer.concat([encode(message.length), message]));
    const reply = await readMessage();
    const fields = Array.from({ length: 10 }, reply.uint32);
    if (fields[0] !== PROGRAM || fields[1] !== VERSION || fields[4] !== serial)
      throw protocolError('sent an unexpected response');
    if (fields[9] !== 0) throw new GuestfsError(reply.string(), reply.string());
    return reply;
  };
  if ((await withDeadline(readUint32)) !== FLAGS.launch) throw protocolError('sent an unexpected greeting');
  return {
    call: (procedure: keyof typeof PROCEDURES, ...args: readonly Argument[]): Promise<Decoder> =>
      withDeadline(() => request(procedure, args)),
    /** Returns the names in a directory, each followed by a NUL character, or null if they exceed `maxBytes`. */
    listNames: (directory: string, maxBytes: number): Promise<string | null> =>
      withDeadline(async () => {
        await request('ls0', [directory]);
        let names = Buffer.alloc(Math.min(maxBytes, 4_096));
        for (let length = 0; ;) {
          const chunk = await readMessage();
          if (chunk.uint32() !== 0) throw new GuestfsError('EIO', 'the directory is corrupt');
          const bytes = chunk.bytes();
          if (bytes.length === 0) return length > maxBytes ? null : names.toString('latin1', 0, length);
          const end = length + bytes.length;
          if (end <= maxBytes && end > names.length) names = Buffer.concat([names], Math.min(maxBytes, 2 * end));
          if (end <= maxBytes) bytes.copy(names, length);
          length = end;
        }
      }),
  };
};
export type Guestfsd = Awaited<ReturnType<typeof connectGuestfsd>>;
