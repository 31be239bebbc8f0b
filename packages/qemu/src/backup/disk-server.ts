import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { exec } from '@quorate/kit/exec';
import { abortOnHang } from '@quorate/kit/isolated-directories';
import { rm } from '@quorate/kit/isolated-fs';
import type { DiskLocation } from '../disk-location';
import { toToolError } from '../disk-tool';
import { findProgram } from '../import/sandbox';
import { connectNbd, type NbdClient, type NbdConnection, openNbdClient } from './nbd-client';

/** `scratch` is a private directory for the server's socket. */
export type DiskServerOptions = { readonly searchPath: string; readonly scratch: string; readonly signal: AbortSignal };

type ServedDisk = DiskLocation & {
  readonly isWritable: boolean;
  /** With `bitmap`, `listExtents` lists the ranges that this bitmap in the qcow2 file marks. */
  readonly bitmap?: string;
  /** Accepts a second client on the socket that `use` receives. That client must disconnect before `use` returns. */
  readonly isShared?: boolean;
};

const SOCKET = 'nbd.sock';
const MAX_RUN_MS = 14 * 24 * 3_600_000;

/**
 * Opens a disk that no VM is writing with `qemu-nbd`, while `use` runs. The caller must have validated the disk's
 * header. On success, the disk is flushed and closed.
 *
 * @throws AppError `QEMU_MISSING`, `QEMU_FAILED`, `POOL_FULL`, or `IN_USE` if another process has locked the disk.
 */
export const withDiskServer: typeof runDiskServer = (options, disk, use) =>
  abortOnHang([disk.path], options.signal, (signal) => runDiskServer({ ...options, signal }, disk, use));

const runDiskServer = async <T>(
  { searchPath, scratch, signal }: DiskServerOptions,
  { path, format, isWritable, bitmap, isShared }: ServedDisk,
  use: (disk: NbdClient, socketPath: string) => Promise<T>,
): Promise<T> => {
  const [qemuNbd, setpriv] = await Promise.all(['qemu-nbd', 'setpriv'].map((name) => findProgram(name, searchPath)));
  if (!qemuNbd) throw new AppError('QEMU_MISSING', { message: 'qemu-nbd is not installed on this host' });
  const [program = '', ...args] = [
    // qemu-nbd exits when its client disconnects, but the agent could die before it has connected.
    ...(setpriv ? [setpriv, '--pdeathsig=KILL', '--'] : []),
    // The path of the socket must be absolute and short.
    ...[qemuNbd, `--socket=/proc/self/cwd/${SOCKET}`, `--format=${format}`, '--cache=writeback'],
    ...(isWritable ? [] : ['--read-only']),
    ...(isShared ? ['--shared=2'] : []),
    ...(bitmap === undefined ? [] : [`--bitmap=${bitmap}`]),
    path,
  ];
  const cwd = await mkdtemp(join(scratch, 'nbd-'));
  const stop = new AbortController();
  const options = { cwd, env: { PATH: searchPath }, timeoutMs: MAX_RUN_MS };
  const server = exec(program, args, { ...options, signal: AbortSignal.any([signal, stop.signal]) });
  const exited = server.then(toToolError, (error: unknown) => error);
  try {
    const socket = await waitForSocket(join(cwd, SOCKET), exited);
    // qemu-nbd listens before it opens the disk, so its output explains a failed handshake.
    const disk = await openNbdClient(socket, { name: '', bitmap }, signal).catch(async (error) => {
      throw isAppError(error, 'QEMU_FAILED')
        ? await Promise.race([exited, delay(5_000, error, { ref: false })])
        : error;
    });
    const result = await use(disk, join(cwd, SOCKET))
      .then(async (value) => {
        if (isWritable) await disk.flush();
        return value;
      })
      .finally(disk.close)
      .catch(async (error: unknown) => {
        // NBD reports only an error number. qemu-nbd prints the reason, and exits when its client has disconnected.
        if (!isAppError(error, 'QEMU_FAILED')) throw error;
        const output = await Promise.race([server.catch(() => null), delay(2_000, null, { ref: false })]);
        if (!output?.stderr.trim()) throw error;
        throw toQemuError(`${error.message}: ${toToolError(output).message}`, { cause: error });
      });
    if ((await server).code !== 0) throw await exited;
    return result;
  } finally {
    // A clean exit releases the lock of a disk in Ceph.
    await Promise.race([exited, delay(2_000, null, { ref: false })]);
    stop.abort();
    await exited;
    await rm(cwd, { recursive: true, force: true });
  }
};

/** Connects as soon as the server listens. Throws the value of `exited` if the server exits first. */
const waitForSocket = async (path: string, exited: Promise<unknown>): Promise<NbdConnection> => {
  for (;;) {
    const socket = await connectNbd(path).catch(() => null);
    if (socket !== null) return socket;
    const error = await Promise.race([exited, delay(10, null)]);
    if (error !== null) throw error;
  }
};
