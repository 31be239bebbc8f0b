/**
 * Streams a consistent snapshot of one member's database.
 *
 * From the third page on, etcd's snapshot is a copy of its database file. An open read transaction prevents the reuse
 * of pages until the RPC ends (bbolt's `Tx.WriteTo`). A process on the same host can therefore start the RPC, leave it
 * open, and read the same bytes directly from the file. etcd then does not have to read, hash or encrypt the data, so
 * concurrent writes are barely affected.
 */

import { type FileHandle, open } from 'node:fs/promises';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from 'node:http2';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { formatBytes } from '@quorate/core/text/format';
import { cancelError, toEtcdError } from './errors';
import { destroySoon } from './grpc-transport';
import type { StreamSnapshot } from './snapshot-api';
import type { SnapshotHasher } from './snapshot-hasher';
import { resolveServerName, type TlsMember } from './tls-member';
import { bytesTag, varintTag } from './wire';

/**
 * The two meta pages must come from the RPC, because later transactions overwrite them in the file. A page is at most
 * 64 KiB.
 */
const META_PAGES_BYTES = 2 * 64 * 1024;
const BATCH_BYTES = 1024 * 1024;
/**
 * Urgent snapshots use larger batches, because each batch takes several event loop iterations, which are slow under
 * load.
 */
const URGENT_BATCH_BYTES = 4 * 1024 * 1024;
/**
 * While etcd receives writes, the reader sleeps after each batch for twice the batch's duration, up to this limit.
 * Without this throttling, a 256 MB snapshot made the slowest writes up to 1.9 times slower. With it, the snapshot is
 * still faster than with etcdctl.
 */
const MAX_THROTTLE_MS = 8;
/** How long after the last write etcd is considered busy. */
const BUSY_MS = 300;

export type SnapshotSource = {
  readonly member: TlsMember;
  /** The member's data directory on this host. If it is null or unreadable, the entire snapshot is read over gRPC. */
  readonly etcdDir: string | null;
};

/**
 * Creates a function that streams snapshots of the member. It needs no leader or quorum and works on a learner. etcd
 * cannot reuse free database pages while a stream is open.
 */
export const createSnapshotStream = (
  { member, etcdDir }: SnapshotSource,
  { stalledMs }: { readonly stalledMs?: number } = {},
): StreamSnapshot =>
  async function* snapshot(signal, sum, { isUrgent = false } = {}) {
    if (signal.aborted) throw cancelError(signal);
    const call = openSnapshotCall(member, stalledMs);
    signal.addEventListener('abort', call.close, { once: true });
    try {
      const rpcBytes = yield* readFromRpc(call, sum, META_PAGES_BYTES);
      // etcd may already have sent all of a small database and closed its transaction, so the file would not be safe to
      // read.
      const isTransactionOpen = call.databaseBytes() > rpcBytes + READ_AHEAD_BYTES;
      const file =
        isTransactionOpen && etcdDir !== null
          ? await open(join(etcdDir, 'member', 'snap', 'db')).catch(() => null)
          : null;
      if (file === null) yield* readFromRpc(call, sum, Number.POSITIVE_INFINITY);
      else yield* readFromFile(file, { call, sum, signal, from: rpcBytes, isUrgent });
    } catch (error) {
      throw signal.aborted ? cancelError(signal) : error;
    } finally {
      signal.removeEventListener('abort', call.close);
      call.close();
    }
  };

/** Yields data from the RPC until it ends or at least `minBytes` were read. Returns the number of bytes. */
async function* readFromRpc(
  call: SnapshotCall,
  sum: SnapshotHasher,
  minBytes: number,
): AsyncGenerator<Uint8Array, number> {
  let bytesRead = 0;
  while (bytesRead < minBytes) {
    const parts = await call.read();
    if (parts.length === 0) break;
    for (const part of parts) {
      sum.add(part);
      yield part;
      bytesRead += part.length;
    }
  }
  return bytesRead;
}

type FileReadOptions = {
  readonly call: SnapshotCall;
  readonly sum: SnapshotHasher;
  readonly signal: AbortSignal;
  readonly from: number;
  readonly isUrgent: boolean;
};

/**
 * Yields the rest of the database from its file, closes the file, and then yields the footer that etcd would have sent.
 */
async function* readFromFile(
  file: FileHandle,
  { call, sum, signal, from, isUrgent }: FileReadOptions,
): AsyncGenerator<Uint8Array> {
  const end = call.databaseBytes();
  const hasRecentWrites = isUrgent ? async () => false : watchWrites(file);
  const batchBytes = isUrgent ? URGENT_BATCH_BYTES : BATCH_BYTES;
  // Allocating a buffer per batch would cost as much as reading and hashing it.
  const buffer = Buffer.allocUnsafeSlow(batchBytes);
  try {
    for (let offset = from; offset < end;) {
      const startedAt = performance.now();
      const { bytesRead } = await file.read(buffer, 0, Math.min(batchBytes, end - offset), offset);
      if (bytesRead === 0)
        throw new AppError('ETCD_UNAVAILABLE', {
          message: `the database file is truncated (${formatBytes(end - offset)} missing)`,
        });
      const batch = buffer.subarray(0, bytesRead);
      sum.add(batch);
      const throttleMs = Math.min(2 * (performance.now() - startedAt), MAX_THROTTLE_MS);
      yield batch;
      offset += bytesRead;
      if (await hasRecentWrites()) await sleep(throttleMs, undefined, { signal });
    }
  } finally {
    await file.close();
  }
  // If etcd had closed its transaction earlier, the last pages could belong to a later state.
  await call.requireOpen();
  yield sum.addFooter();
}

/** Returns a function that reports whether the file was modified recently. etcd commits to the file every 100 ms. */
const watchWrites = (file: FileHandle): (() => Promise<boolean>) => {
  let last: { readonly mtimeMs: number; readonly seenAt: number } | null = null;
  return async () => {
    const { mtimeMs } = await file.stat();
    const isFirst = last === null;
    if (last?.mtimeMs !== mtimeMs) last = { mtimeMs, seenAt: isFirst ? Number.NEGATIVE_INFINITY : performance.now() };
    return performance.now() - last.seenAt < BUSY_MS;
  };
};

// The snapshot RPC uses its own connection, so that it does not delay other requests. It uses Node's HTTP/2 directly,
// because decoding through the library took 20% longer for 256 MB under write load.

/** The HTTP/2 flow control window. With the default of 64 KiB, a snapshot takes 50% longer. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** etcd sends as fast as the data is consumed. If nothing arrives for this long, etcd is frozen or unreachable. */
const STALLED_MS = 15_000;
/** The stream is paused when this much unread data is buffered. */
const MAX_BUFFERED_BYTES = 1024 * 1024;
const UNAVAILABLE = 14;
/** An uncompressed gRPC message of length zero, because SnapshotRequest has no fields. */
const REQUEST = Buffer.alloc(5);

/** A generous upper bound on how far etcd can have read ahead of the data that was consumed from the RPC. */
const READ_AHEAD_BYTES = 8 * 1024 * 1024;

type SnapshotCall = {
  /** Returns the snapshot data received since the last call, or an empty array at the end. Throws ETCD_UNAVAILABLE. */
  readonly read: () => Promise<readonly Buffer[]>;
  /** The size of the database, which is known after the first message. */
  readonly databaseBytes: () => number;
  /** Verifies that etcd still has the RPC open. Throws ETCD_UNAVAILABLE otherwise. */
  readonly requireOpen: () => Promise<void>;
  /** Closes the RPC and its connection. Idempotent. */
  readonly close: () => void;
};

/** Starts the Snapshot RPC. `stalledMs` limits every wait for etcd. */
const openSnapshotCall = (member: TlsMember, stalledMs = STALLED_MS): SnapshotCall => {
  const session = openConnection(member);
  const call = session.request({
    [constants.HTTP2_HEADER_METHOD]: 'POST',
    [constants.HTTP2_HEADER_PATH]: '/etcdserverpb.Maintenance/Snapshot',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const next = createChunkReader(call, stalledMs);
  const status = trackStatus(call);
  const reader = createSnapshotResponseParser();
  call.end(REQUEST);
  return {
    read: async () => {
      for (;;) {
        const chunks = await next().catch((error: unknown) => {
          throw snapshotError(UNAVAILABLE, String(error));
        });
        const parts = chunks.flatMap(reader.read);
        if (parts.length > 0) return parts;
        if (chunks.length === 0) break;
      }
      const { code, details } = status();
      if (code !== 0) throw snapshotError(code, details);
      // etcd ends the stream with an OK status if it is stopped midway.
      const remaining = reader.remaining();
      if (remaining !== 0)
        throw new AppError('ETCD_UNAVAILABLE', {
          message: `the etcd snapshot stream ended early (${remaining == null ? 'all data' : formatBytes(remaining)} missing)`,
        });
      return [];
    },
    databaseBytes: () => reader.databaseBytes() ?? 0,
    requireOpen: async () => {
      await ping(session, stalledMs);
      if (call.closed || call.destroyed) throw snapshotError(UNAVAILABLE, 'etcd closed the snapshot stream');
    },
    close: () => {
      destroySoon(call);
      destroySoon(session);
    },
  };
};

/** Waits for a ping response. HTTP/2 frames arrive in order, so any earlier stream closure is known afterwards. */
const ping = (session: ClientHttp2Session, timeoutMs: number): Promise<void> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(snapshotError(UNAVAILABLE, `no response for ${formatDuration(timeoutMs)}`)),
      timeoutMs,
    );
    const onPong = (error: Error | null): void => {
      clearTimeout(timer);
      if (error === null) resolve();
      else reject(snapshotError(UNAVAILABLE, String(error)));
    };
    if (session.destroyed || !session.ping(onPong)) onPong(new Error('the connection was closed'));
  });

const openConnection = (member: TlsMember): ClientHttp2Session => {
  const session = connect(new URL(member.url).origin, {
    ca: member.caPem,
    cert: member.certPem,
    key: member.keyPem,
    servername: resolveServerName(member),
    settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
  });
  session.once('connect', () => {
    // The session may have been destroyed in the meantime.
    if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES);
  });
  // The RPC fails too, and reports the error to its reader.
  session.on('error', () => undefined);
  // A stopping etcd would otherwise wait for the RPC to end.
  session.once('goaway', () => destroySoon(session));
  return session;
};

const snapshotError = (status: number, details: string): AppError =>
  toEtcdError({ status, details, method: 'Snapshot', effect: 'read' });

/** Returns a getter for the final gRPC status, which is in the trailers, or in the headers if there was no data. */
const trackStatus = (call: ClientHttp2Stream) => {
  let last: IncomingHttpHeaders = {};
  const onHeaders = (headers: IncomingHttpHeaders): void => {
    last = headers;
  };
  call.on('response', onHeaders);
  call.on('trailers', onHeaders);
  return () => ({
    code: Number(last['grpc-status'] ?? UNAVAILABLE),
    details: String(last['grpc-message'] ?? 'the request ended without a gRPC status'),
  });
};

/**
 * Buffers the stream's chunks without the copy that its async iterator would make. Destroys the stream if a reader
 * waits for `stalledMs` without receiving data.
 */
const createChunkReader = (call: ClientHttp2Stream, stalledMs: number) => {
  let buffered: Buffer[] = [];
  let bytes = 0;
  let endState: { readonly error: unknown } | null = null;
  let wake: () => void = () => undefined;
  const onEnd = (error: unknown): void => {
    endState = { error };
    wake();
  };
  call.on('data', (chunk: Buffer) => {
    buffered.push(chunk);
    bytes += chunk.length;
    if (bytes >= MAX_BUFFERED_BYTES) call.pause();
    wake();
  });
  finished(call, { writable: false }).then(() => onEnd(null), onEnd);
  const waitForData = async (): Promise<void> => {
    const stalled = setTimeout(
      () => call.destroy(new Error(`no data received for ${formatDuration(stalledMs)}`)),
      stalledMs,
    );
    await new Promise<void>((resolve) => {
      wake = resolve;
    });
    clearTimeout(stalled);
  };
  /** Waits for data and returns all buffered chunks, or an empty array at the end. Throws the stream's error. */
  return async (): Promise<readonly Buffer[]> => {
    while (buffered.length === 0 && endState === null) await waitForData();
    const chunks = buffered;
    buffered = [];
    bytes = 0;
    if (chunks.length === 0 && endState?.error != null) throw endState.error;
    call.resume();
    return chunks;
  };
};

/**
 * The code below extracts the database bytes from the stream of SnapshotResponse messages. It returns views instead of
 * copies, because copying and a promise per message would double the time to read a snapshot.
 */

/** The size of the gRPC message prefix: a compression flag (always 0 here) and a 4-byte length. */
const PREFIX_BYTES = 5;
/** An upper bound for the fields that precede the blob, which take less than 100 bytes. */
const HEAD_BYTES = 256;
const REMAINING_TAG = varintTag(2);
const BLOB_TAG = bytesTag(3);
const EMPTY = Buffer.alloc(0);

type SnapshotResponseParser = {
  /** Parses a chunk of the stream and returns the snapshot bytes in it, in order. */
  readonly read: (chunk: Buffer) => readonly Buffer[];
  /** The `remaining_bytes` of the last message, or null before the first message. */
  readonly remaining: () => number | null;
  /** The database size according to the first message, or null before the first message. */
  readonly databaseBytes: () => number | null;
};

/** Creates an incremental parser for the body of the Snapshot RPC. */
export const createSnapshotResponseParser = (): SnapshotResponseParser => {
  let remaining: number | null = null;
  let databaseBytes: number | null = null;
  /** The start of a message that is still too short to parse. */
  let head: Buffer = EMPTY;
  /** The number of bytes that remain in the current blob. */
  let blobBytes = 0;
  /** The number of bytes to skip after the current blob. */
  let trailingBytes = 0;
  return {
    remaining: () => remaining,
    databaseBytes: () => databaseBytes,
    read: (chunk) => {
      const parts: Buffer[] = [];
      let rest = head.length === 0 ? chunk : Buffer.concat([head, chunk]);
      head = EMPTY;
      while (rest.length > 0) {
        if (blobBytes > 0) {
          const blobPart = rest.subarray(0, blobBytes);
          parts.push(blobPart);
          blobBytes -= blobPart.length;
          rest = rest.subarray(blobPart.length);
        } else if (trailingBytes > 0) {
          const skipped = Math.min(trailingBytes, rest.length);
          trailingBytes -= skipped;
          rest = rest.subarray(skipped);
        } else {
          const start = parseMessageStart(rest);
          if (start === null) {
            head = rest;
            break;
          }
          ({ blobBytes, trailingBytes } = start);
          remaining = start.remaining;
          databaseBytes ??= blobBytes + remaining;
          rest = rest.subarray(start.offset);
        }
      }
      return parts;
    },
  };
};

type MessageStart = {
  readonly offset: number;
  readonly blobBytes: number;
  readonly trailingBytes: number;
  readonly remaining: number;
};

/**
 * Parses a SnapshotResponse up to the start of its blob, or returns null if more data is needed. This relies on etcd
 * writing fields in the order of their numbers.
 */
const parseMessageStart = (bytes: Buffer): MessageStart | null => {
  if (bytes.length < PREFIX_BYTES) return null;
  const end = PREFIX_BYTES + bytes.readUInt32BE(1);
  if (bytes.length < Math.min(end, HEAD_BYTES)) return null;
  let offset = PREFIX_BYTES;
  let remaining = 0;
  const varint = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = bytes[offset++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  };
  while (offset < end) {
    const tag = varint();
    const value = varint();
    if (tag === BLOB_TAG) return { offset, blobBytes: value, trailingBytes: end - offset - value, remaining };
    if (tag === REMAINING_TAG) remaining = value;
    // All other fields are length-delimited and are not needed.
    else offset += value;
  }
  return { offset: end, blobBytes: 0, trailingBytes: 0, remaining };
};
