/**
 * The serial console of one machine. QEMU writes the log itself, also while no agent runs, and viewers are given what is added to that file: so nothing is lost
 * or doubled between the log and what follows it. The socket is for typing, and is held only while somebody looks: an agent that froze while holding it would
 * stall the guest's output.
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

/** At this size the log is emptied, and as much of its end is kept beside it. */
export const LOG_BYTES = 512 * 1_024;
const FIRST_BYTES = 32 * 1_024;
/** A viewer that has not taken this much is passed over until it has. */
const BEHIND_BYTES = 128 * 1_024;
const SKIPPED = Buffer.from('\r\n[some output was skipped because this connection is too slow]\r\n');

export type Serial = {
  readonly view: () => Duplex;
  readonly tail: (maxBytes: number) => Buffer;
  /** Keeps the log within its bounds; for calling now and then. */
  readonly trim: () => void;
  /** Sends all viewers away. */
  readonly close: () => void;
};

/** At most `maxBytes` before the end of a file, none before `from`, and where that end is. */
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

/** Files are read without waiting here, so that nothing comes between a look at the log and what is done about it. */
export const createSerial = (dir: string): Serial => {
  const log = join(dir, FILES.consoleLog);
  const older = join(dir, `${FILES.consoleLog}.1`);
  const viewers = new Map<Duplex, { isBehind: boolean }>();
  const keyboard = createKeyboard(join(dir, FILES.serial));
  let watcher: FSWatcher | null = null;
  let shown = 0;
  let isDue = false;

  const show = (bytes: Buffer): void => {
    for (const [viewer, state] of bytes.length === 0 ? [] : viewers) {
      const isBehind = viewer.readableLength > BEHIND_BYTES;
      if (!(isBehind && state.isBehind)) viewer.push(isBehind ? SKIPPED : bytes);
      state.isBehind = isBehind;
    }
  };
  const trim = (): void => {
    if ((statSync(log, { throwIfNoEntry: false })?.size ?? 0) <= LOG_BYTES) return;
    // QEMU goes on writing to a file that is renamed.
    const { bytes, size } = readEnd(log, 0, LOG_BYTES);
    truncateSync(log);
    if (size > shown) show(bytes.subarray(-Math.min(size - shown, BEHIND_BYTES)));
    shown = 0;
    writeFileSync(older, bytes, { mode: 0o600 });
  };
  const follow = (): void => {
    isDue = false;
    try {
      const { bytes, size } = readEnd(log, shown, BEHIND_BYTES);
      shown = size;
      show(bytes);
    } catch (error) {
      for (const viewer of [...viewers.keys()]) viewer.destroy(toAppError(error));
    }
  };
  const withOlder = (newer: Buffer, maxBytes: number): Buffer =>
    Buffer.concat([readEnd(older, 0, maxBytes - newer.length).bytes, newer]);

  const leave = (viewer: Duplex): void => {
    if (!viewers.delete(viewer) || viewers.size > 0) return;
    watcher?.close();
    watcher = null;
    keyboard.close();
  };
  const view = (): Duplex => {
    if (watcher === null) writeFileSync(log, '', { mode: 0o600, flag: 'a' });
    // QEMU writes byte by byte.
    watcher ??= watch(log, () => {
      if (!isDue) setTimeout(follow, 4);
      isDue = true;
    }).on('error', () => undefined);
    const { bytes, size } = readEnd(log, 0, BEHIND_BYTES);
    if (size > shown) show(bytes.subarray(-(size - shown)));
    shown = size;
    const viewer: Duplex = new Duplex({
      read: () => undefined,
      write: (typed: Buffer, _, done) => void keyboard.type(typed).then(() => done()),
      final: (done) => {
        leave(viewer);
        viewer.push(null);
        done();
      },
    });
    viewers.set(viewer, { isBehind: false });
    viewer.push(withOlder(bytes.subarray(-FIRST_BYTES), FIRST_BYTES));
    return viewer.on('error', () => undefined).once('close', () => leave(viewer));
  };

  return {
    view,
    tail: (maxBytes) => withOlder(readEnd(log, 0, Math.min(maxBytes, LOG_BYTES)).bytes, Math.min(maxBytes, LOG_BYTES)),
    trim,
    close: () => {
      for (const viewer of [...viewers.keys()]) viewer.destroy();
    },
  };
};

/** Connects when something is typed, so it goes on with the next process. What is typed while there is none is dropped. */
const createKeyboard = (path: string) => {
  let connected: Promise<Socket | null> = Promise.resolve(null);
  const connect = async (had: Socket | null): Promise<Socket | null> =>
    had?.writable === true ? had : ((await connectSocket(path).catch(() => null))?.resume() ?? null);
  return {
    type: async (bytes: Buffer): Promise<void> => {
      connected = connected.then(connect);
      const socket = await connected;
      await new Promise((done) => (socket === null ? done(null) : socket.write(bytes, done)));
    },
    close: (): void => {
      connected = connected.then((socket) => {
        // Not at once: QEMU drops what the guest has not read when its client leaves.
        socket?.end();
        return null;
      });
    },
  };
};
