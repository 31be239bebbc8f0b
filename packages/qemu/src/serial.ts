/**
 * The serial console of one VM. QEMU writes the console log itself, even when no agent is running. Viewers follow that
 * file, so no output is lost or duplicated between the history and the live output. The serial socket is used only for
 * input and is open only while there are viewers, because a frozen agent that held it would block the guest's output.
 */
import {
  closeSync,
  type FSWatcher,
  fstatSync,
  openSync,
  readSync,
  statSync,
  truncateSync,
  watch,
  writeFileSync,
} from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { toAppError } from '@quorate/core/errors/app-error';
import { FILES } from './arguments';
import { connectSocket } from './sockets';

/** When the log exceeds this size, its last `LOG_BYTES` are copied to a second file and the log is truncated. */
export const LOG_BYTES = 512 * 1_024;
const HISTORY_BYTES = 32 * 1_024;
/** A viewer with more unread data than this misses output until it catches up. */
const MAX_BACKLOG_BYTES = 128 * 1_024;
const SKIPPED_NOTICE = Buffer.from('\r\n[some output was skipped because this connection is too slow]\r\n');

export type Serial = {
  /** Opens a stream that emits recent and live output, and sends written data to the guest. */
  readonly view: () => Duplex;
  readonly tail: (maxBytes: number) => Buffer;
  /** Rotates the log if it is too large. Call this periodically. */
  readonly trim: () => void;
  /** Disconnects all viewers. */
  readonly close: () => void;
};

/** Reads up to the last `maxBytes` of a file, but nothing before offset `from`. Also returns the file's size. */
const readEnd = (path: string, from: number, maxBytes: number): { readonly bytes: Buffer; readonly size: number } => {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch {
    return { bytes: Buffer.alloc(0), size: 0 };
  }
  try {
    const { size } = fstatSync(fd);
    const bytes = Buffer.alloc(Math.max(0, Math.min(maxBytes, size - from)));
    return { bytes: bytes.subarray(0, readSync(fd, bytes, 0, bytes.length, size - bytes.length)), size };
  } finally {
    closeSync(fd);
  }
};

/**
 * Creates the console for a VM directory. File access is synchronous, so that reads and rotations cannot interleave.
 */
export const createSerial = (dir: string): Serial => {
  const log = join(dir, FILES.consoleLog);
  const rotatedLog = join(dir, `${FILES.consoleLog}.1`);
  const viewers = new Map<Duplex, { isBehind: boolean }>();
  const keyboard = createKeyboard(join(dir, FILES.serial));
  let watcher: FSWatcher | null = null;
  let sentOffset = 0;
  let isReadScheduled = false;

  const broadcast = (bytes: Buffer): void => {
    for (const [viewer, state] of bytes.length === 0 ? [] : viewers) {
      const isBehind = viewer.readableLength > MAX_BACKLOG_BYTES;
      if (!(isBehind && state.isBehind)) viewer.push(isBehind ? SKIPPED_NOTICE : bytes);
      state.isBehind = isBehind;
    }
  };
  const trim = (): void => {
    if ((statSync(log, { throwIfNoEntry: false })?.size ?? 0) <= LOG_BYTES) return;
    // The log is copied and truncated, because QEMU would keep writing to a renamed file.
    const { bytes, size } = readEnd(log, 0, LOG_BYTES);
    truncateSync(log);
    if (size > sentOffset) broadcast(bytes.subarray(-Math.min(size - sentOffset, MAX_BACKLOG_BYTES)));
    sentOffset = 0;
    writeFileSync(rotatedLog, bytes, { mode: 0o600 });
  };
  const follow = (): void => {
    isReadScheduled = false;
    try {
      const { bytes, size } = readEnd(log, sentOffset, MAX_BACKLOG_BYTES);
      sentOffset = size;
      broadcast(bytes);
    } catch (error) {
      for (const viewer of [...viewers.keys()]) viewer.destroy(toAppError(error));
    }
  };
  const prependRotatedLog = (newer: Buffer, maxBytes: number): Buffer =>
    Buffer.concat([readEnd(rotatedLog, 0, maxBytes - newer.length).bytes, newer]);

  const removeViewer = (viewer: Duplex): void => {
    if (!viewers.delete(viewer) || viewers.size > 0) return;
    watcher?.close();
    watcher = null;
    keyboard.close();
  };
  const view = (): Duplex => {
    if (watcher === null) writeFileSync(log, '', { mode: 0o600, flag: 'a' });
    // QEMU writes one byte at a time, so reads are batched.
    watcher ??= watch(log, () => {
      if (!isReadScheduled) setTimeout(follow, 4);
      isReadScheduled = true;
    }).on('error', () => undefined);
    const { bytes, size } = readEnd(log, 0, MAX_BACKLOG_BYTES);
    if (size > sentOffset) broadcast(bytes.subarray(-(size - sentOffset)));
    sentOffset = size;
    const viewer: Duplex = new Duplex({
      read: () => undefined,
      write: (input: Buffer, _, done) => void keyboard.type(input).then(() => done()),
      final: (done) => {
        removeViewer(viewer);
        viewer.push(null);
        done();
      },
    });
    viewers.set(viewer, { isBehind: false });
    viewer.push(prependRotatedLog(bytes.subarray(-HISTORY_BYTES), HISTORY_BYTES));
    return viewer.on('error', () => undefined).once('close', () => removeViewer(viewer));
  };

  return {
    view,
    tail: (maxBytes) =>
      prependRotatedLog(readEnd(log, 0, Math.min(maxBytes, LOG_BYTES)).bytes, Math.min(maxBytes, LOG_BYTES)),
    trim,
    close: () => {
      for (const viewer of [...viewers.keys()]) viewer.destroy();
    },
  };
};

/**
 * Creates the input side of the console. It connects on demand, so it survives a QEMU restart. Input is dropped while
 * QEMU is not running.
 */
const createKeyboard = (path: string) => {
  let connected: Promise<Socket | null> = Promise.resolve(null);
  const connect = async (current: Socket | null): Promise<Socket | null> =>
    current?.writable === true ? current : ((await connectSocket(path).catch(() => null))?.resume() ?? null);
  return {
    type: async (bytes: Buffer): Promise<void> => {
      connected = connected.then(connect);
      const socket = await connected;
      await new Promise((done) => (socket === null ? done(null) : socket.write(bytes, done)));
    },
    close: (): void => {
      connected = connected.then((socket) => {
        // Close gracefully, because QEMU drops input that the guest has not read when the client disconnects.
        socket?.end();
        return null;
      });
    },
  };
};
