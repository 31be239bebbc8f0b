/**
 * The database of one member as it is now.
 *
 * What etcd sends is a copy of its database file, from the third page on, while an open read transaction keeps every page of that moment from being used
 * again (`Tx.WriteTo` of bbolt). It keeps it open until the call is over. So a process on the same host begins the call, lets it stand, and reads the same
 * bytes from the file itself: etcd neither reads nor hashes nor encrypts them, and whoever writes to it meanwhile notices little.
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
import { formatDuration } from '@quorate/core/config/duration';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { cancelError, etcdError } from './errors';
import type { RunningSum } from './footer-sum';
import { destroySoon } from './grpc-transport';
import type { StreamSnapshot } from './snapshot-api';
import { serverNameOf, type TlsMember } from './tls-member';
import { bytesTag, varintTag } from './wire';

/** The first two pages hold the state of the transaction, and in the file that of later ones. No page is larger than 64 KiB. */
const STATE_BYTES = 2 * 64 * 1024;
const BATCH_BYTES = 1024 * 1024;
/** Of an urgent one: each batch costs some turns of this process, which are long while it has much else to do. */
const URGENT_BATCH_BYTES = 4 * 1024 * 1024;
/**
 * While somebody writes it rests after each batch, for twice as long as reading and hashing that took, and no longer than this: they use the processors and the
 * disk, too. Beside 256 MB without a rest the slowest writes took up to 1.9 times as long as without a snapshot. With it upstream's tool is still slower.
 */
const LONGEST_REST_MS = 8;
/** So long after a write more are expected. */
const BUSY_MS = 300;

export type SnapshotSource = {
  readonly member: TlsMember;
  /** Where its data lie on this host. Null, or not readable: all comes through the call. */
  readonly etcdDir: string | null;
};

/** Needs neither a leader nor a quorum; works on a learner. While it runs, etcd frees no page of the database. */
export const createSnapshotStream = (
  { member, etcdDir }: SnapshotSource,
  { stalledMs }: { readonly stalledMs?: number } = {},
): StreamSnapshot =>
  async function* snapshot(signal, sum, { isUrgent = false } = {}) {
    if (signal.aborted) throw cancelError(signal);
    const call = openSnapshotCall(member, stalledMs);
    signal.addEventListener('abort', call.close, { once: true });
    try {
      const taken = yield* sent(call, sum, STATE_BYTES);
      // A smaller one may be read to its end by now, and its pages be used again.
      const isHeld = call.databaseBytes() > taken + READ_AHEAD_BYTES;
      const file =
        isHeld && etcdDir !== null ? await open(join(etcdDir, 'member', 'snap', 'db')).catch(() => null) : null;
      if (file === null) yield* sent(call, sum, Number.POSITIVE_INFINITY);
      else yield* copied(file, { call, sum, signal, from: taken, isUrgent });
    } catch (error) {
      throw signal.aborted ? cancelError(signal) : error;
    } finally {
      signal.removeEventListener('abort', call.close);
      call.close();
    }
  };

/** What the call brings, until it was so much or all. Returns how much it was. */
async function* sent(call: SnapshotCall, sum: RunningSum, enough: number): AsyncGenerator<Uint8Array, number> {
  let taken = 0;
  while (taken < enough) {
    const parts = await call.read();
    if (parts.length === 0) break;
    for (const part of parts) {
      sum.add(part);
      yield part;
      taken += part.length;
    }
  }
  return taken;
}

type Rest = {
  readonly call: SnapshotCall;
  readonly sum: RunningSum;
  readonly signal: AbortSignal;
  readonly from: number;
  readonly isUrgent: boolean;
};

/** The rest of the database from its file, which is closed then, and the hash that etcd would have sent. */
async function* copied(file: FileHandle, { call, sum, signal, from, isUrgent }: Rest): AsyncGenerator<Uint8Array> {
  const end = call.databaseBytes();
  const isWrittenTo = isUrgent ? async () => false : watchWrites(file);
  const batchBytes = isUrgent ? URGENT_BATCH_BYTES : BATCH_BYTES;
  // Whoever writes one of them to a disk lets the other be filled meanwhile. New ones for each batch cost as much as reading and hashing them.
  const buffers = [Buffer.allocUnsafeSlow(batchBytes), Buffer.allocUnsafeSlow(batchBytes)] as const;
  try {
    for (let at = from, turn = 0; at < end; turn += 1) {
      const begunAt = performance.now();
      const buffer = buffers[turn % 2 === 0 ? 0 : 1];
      const { bytesRead } = await file.read(buffer, 0, Math.min(batchBytes, end - at), at);
      if (bytesRead === 0)
        throw new AppError('ETCD_UNAVAILABLE', {
          message: `the database file is truncated (${formatBytes(end - at)} missing)`,
        });
      const batch = buffer.subarray(0, bytesRead);
      sum.add(batch);
      const restMs = Math.min(2 * (performance.now() - begunAt), LONGEST_REST_MS);
      yield batch;
      at += bytesRead;
      if (await isWrittenTo()) await sleep(restMs, undefined, { signal });
    }
  } finally {
    await file.close();
  }
  // Had it let go before, the last pages might be newer ones.
  await call.requireOpen();
  yield sum.addFooter();
}

/** etcd brings what was written to this file every tenth of a second. */
const watchWrites = (file: FileHandle): (() => Promise<boolean>) => {
  let last: { readonly mtimeMs: number; readonly seenAt: number } | null = null;
  return async () => {
    const { mtimeMs } = await file.stat();
    const isFirst = last === null;
    if (last?.mtimeMs !== mtimeMs) last = { mtimeMs, seenAt: isFirst ? Number.NEGATIVE_INFINITY : performance.now() };
    return performance.now() - last.seenAt < BUSY_MS;
  };
};

// The call that brings a snapshot, over a connection of its own: what else is asked of this etcd does not wait behind it.
// One call of gRPC, spoken straight over Node's HTTP/2: hundreds of megabytes take a fifth longer through the library (measured with 256 MB beside writes).

/** What may come before it is asked for. With 64 KiB, the default, a snapshot takes half as long again. */
const WINDOW_BYTES = 2 * 1024 * 1024;
/** etcd sends as fast as it is listened to. Nothing for so long: it is frozen, or its host is gone. */
const STALLED_MS = 15_000;
/** More is not taken in while nobody has asked for it. */
const HELD_BYTES = 1024 * 1024;
const UNAVAILABLE = 14;
/** Not compressed, no bytes: a SnapshotRequest has no fields. */
const REQUEST = Buffer.alloc(5);

/** More than etcd can have read of its database ahead of what was taken from the call, by far. */
const READ_AHEAD_BYTES = 8 * 1024 * 1024;

type SnapshotCall = {
  /** What has come since the last time, in order: the database, then the hash of it; nothing at the end. Throws ETCD_UNAVAILABLE. */
  readonly read: () => Promise<readonly Buffer[]>;
  /** Of the database as it is sent; known with the first part. */
  readonly databaseBytes: () => number;
  /** Resolves when etcd has not let go of this call until now. Throws ETCD_UNAVAILABLE. */
  readonly requireOpen: () => Promise<void>;
  /** Idempotent. */
  readonly close: () => void;
};

/** Nothing is waited for longer than `stalledMs`. */
const openSnapshotCall = (member: TlsMember, stalledMs = STALLED_MS): SnapshotCall => {
  const session = openConnection(member);
  const call = session.request({
    [constants.HTTP2_HEADER_METHOD]: 'POST',
    [constants.HTTP2_HEADER_PATH]: '/etcdserverpb.Maintenance/Snapshot',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  const next = createIntake(call, stalledMs);
  const status = statusOf(call);
  const reader = createPartsReader();
  call.end(REQUEST);
  return {
    read: async () => {
      for (;;) {
        const pieces = await next().catch((error: unknown) => {
          throw failure(UNAVAILABLE, String(error));
        });
        const parts = pieces.flatMap(reader.read);
        if (parts.length > 0) return parts;
        if (pieces.length === 0) break;
      }
      const { code, details } = status();
      if (code !== 0) throw failure(code, details);
      // etcd ends the stream in good order when it is stopped in the middle.
      const remaining = reader.remaining();
      if (remaining !== 0)
        throw new AppError('ETCD_UNAVAILABLE', {
          message: `the etcd snapshot stream ended early (${remaining == null ? 'all data' : formatBytes(remaining)} missing)`,
        });
      return [];
    },
    databaseBytes: () => reader.databaseBytes() ?? 0,
    requireOpen: async () => {
      await answered(session, stalledMs);
      if (call.closed || call.destroyed) throw failure(UNAVAILABLE, 'etcd closed the snapshot stream');
    },
    close: () => {
      destroySoon(call);
      destroySoon(session);
    },
  };
};

/** Whoever is asked answers in order: what has ended before is known then. */
const answered = (session: ClientHttp2Session, withinMs: number): Promise<void> =>
  new Promise((resolve, reject) => {
    const late = setTimeout(
      () => reject(failure(UNAVAILABLE, `no response for ${formatDuration(withinMs)}`)),
      withinMs,
    );
    const hear = (error: Error | null): void => {
      clearTimeout(late);
      if (error === null) resolve();
      else reject(failure(UNAVAILABLE, String(error)));
    };
    if (session.destroyed || !session.ping(hear)) hear(new Error('the connection was closed'));
  });

const openConnection = (member: TlsMember): ClientHttp2Session => {
  const session = connect(new URL(member.url).origin, {
    ca: member.caPem,
    cert: member.certPem,
    key: member.keyPem,
    servername: serverNameOf(member),
    settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
  });
  session.once('connect', () => {
    // It may have been given up meanwhile.
    if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES);
  });
  // Its calls fail with it: whoever reads them is told.
  session.on('error', () => undefined);
  // An etcd that stops would wait for it.
  session.once('goaway', () => destroySoon(session));
  return session;
};

const failure = (status: number, details: string): AppError =>
  etcdError({ status, details, method: 'Snapshot', effect: 'read' });

/** How the call has ended, once it has: in its trailers, or in its headers when there was nothing to send. */
const statusOf = (call: ClientHttp2Stream) => {
  let last: IncomingHttpHeaders = {};
  const hear = (headers: IncomingHttpHeaders): void => {
    last = headers;
  };
  call.on('response', hear);
  call.on('trailers', hear);
  return () => ({
    code: Number(last['grpc-status'] ?? UNAVAILABLE),
    details: String(last['grpc-message'] ?? 'the request ended without a gRPC status'),
  });
};

/**
 * What has come, as it came: whoever iterates over the call itself gets it copied together. Ends the call when nothing comes although somebody waits for it.
 */
const createIntake = (call: ClientHttp2Stream, stalledMs: number) => {
  let come: Buffer[] = [];
  let bytes = 0;
  let over: { readonly error: unknown } | null = null;
  let wake: () => void = () => undefined;
  const ended = (error: unknown): void => {
    over = { error };
    wake();
  };
  call.on('data', (piece: Buffer) => {
    come.push(piece);
    bytes += piece.length;
    if (bytes >= HELD_BYTES) call.pause();
    wake();
  });
  finished(call, { writable: false }).then(() => ended(null), ended);
  const something = async (): Promise<void> => {
    const stalled = setTimeout(
      () => call.destroy(new Error(`no data received for ${formatDuration(stalledMs)}`)),
      stalledMs,
    );
    await new Promise<void>((resolve) => {
      wake = resolve;
    });
    clearTimeout(stalled);
  };
  /** All since the last time, as soon as there is something; nothing at the end. Throws what the call has failed with. */
  return async (): Promise<readonly Buffer[]> => {
    while (come.length === 0 && over === null) await something();
    const taken = come;
    come = [];
    bytes = 0;
    if (taken.length === 0 && over?.error != null) throw over.error;
    call.resume();
    return taken;
  };
};

/**
 * The bytes of a snapshot in what a call of gRPC brings: messages one after the other, each with a part of the database. They are handed on as they came,
 * as views: a copy of hundreds of megabytes, and a promise for each message, take as long as the rest of reading them.
 */

/** Before each message: whether it is compressed (never, we offer no way to), and its length. */
const PREFIX_BYTES = 5;
/** What stands before the part itself, the answer's header among it, has less than a hundred. */
const HEAD_BYTES = 256;
const REMAINING = varintTag(2);
const BLOB = bytesTag(3);
const NOTHING = Buffer.alloc(0);

type PartsReader = {
  /** The bytes of the database in this piece, in order. */
  readonly read: (piece: Buffer) => readonly Buffer[];
  /** Bytes that were still to come when the last message was sent; null: there was none. */
  readonly remaining: () => number | null;
  /** Of the whole database, as the first message tells; null: there was none. */
  readonly databaseBytes: () => number | null;
};

export const createPartsReader = (): PartsReader => {
  let remaining: number | null = null;
  let databaseBytes: number | null = null;
  /** Of a message that has begun and is not read yet. */
  let head: Buffer = NOTHING;
  /** The number of bytes that remain in the current part. */
  let part = 0;
  /** The number of bytes that remain to be skipped after the current part. */
  let behind = 0;
  return {
    remaining: () => remaining,
    databaseBytes: () => databaseBytes,
    read: (piece) => {
      const parts: Buffer[] = [];
      let rest = head.length === 0 ? piece : Buffer.concat([head, piece]);
      head = NOTHING;
      while (rest.length > 0) {
        if (part > 0) {
          const taken = rest.subarray(0, part);
          parts.push(taken);
          part -= taken.length;
          rest = rest.subarray(taken.length);
        } else if (behind > 0) {
          const skipped = Math.min(behind, rest.length);
          behind -= skipped;
          rest = rest.subarray(skipped);
        } else {
          const begun = beginMessage(rest);
          if (begun === null) {
            head = rest;
            break;
          }
          ({ part, behind } = begun);
          remaining = begun.remaining;
          databaseBytes ??= part + remaining;
          rest = rest.subarray(begun.at);
        }
      }
      return parts;
    },
  };
};

type Begun = { readonly at: number; readonly part: number; readonly behind: number; readonly remaining: number };

/** Reads a SnapshotResponse up to its part: etcd writes fields in the order of their numbers. Null: too little of it is here. */
const beginMessage = (bytes: Buffer): Begun | null => {
  if (bytes.length < PREFIX_BYTES) return null;
  const end = PREFIX_BYTES + bytes.readUInt32BE(1);
  if (bytes.length < Math.min(end, HEAD_BYTES)) return null;
  let at = PREFIX_BYTES;
  let remaining = 0;
  const varint = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = bytes[at++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  };
  while (at < end) {
    const tag = varint();
    const value = varint();
    if (tag === BLOB) return { at, part: value, behind: end - at - value, remaining };
    if (tag === REMAINING) remaining = value;
    // Anything else is text or a message of its own, and of no use here.
    else at += value;
  }
  return { at: end, part: 0, behind: 0, remaining };
};
