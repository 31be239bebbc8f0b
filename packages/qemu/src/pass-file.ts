/**
 * Gives an open file to a running QEMU process, which may no longer be able to open files itself.
 *
 * QMP's `add-fd` takes a file descriptor that is sent over the monitor's socket with SCM_RIGHTS (see unix(7)). The
 * public API of Node.js sends only sockets, and only to child processes. This file therefore uses the two classes that
 * implement that API, which `process.binding` exposes. No other file may depend on them.
 */
import { randomUUID } from 'node:crypto';
import { closeSync, constants, existsSync, open } from 'node:fs';
import { Socket, type SocketConstructorOpts } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { isTimeout, withTimeout } from '@quorate/kit/abort';
import { z } from 'zod';
import { FILES } from './arguments';
import type { Qmp } from './qmp';
import { connectSocket } from './sockets';

const PASS_TIMEOUT_MS = 20_000;
const LABEL_PREFIX = 'quorate-';
const FdSetsSchema = z.array(
  z.object({ 'fdset-id': z.number(), fds: z.array(z.object({ opaque: z.string().default('') })) }),
);

/** A libuv pipe. The methods that return a number return 0 or a negative error number. */
type Pipe = {
  readonly open: (fd: number) => number;
  readonly writeUtf8String: (request: object, text: string, attachment: Pipe) => number;
  readonly close: () => void;
};
type Bindings = {
  binding(name: 'pipe_wrap'): { Pipe: new (type: number) => Pipe; constants: { IPC: number; SOCKET: number } };
  binding(name: 'stream_wrap'): { WriteWrap: new () => { oncomplete?: (status: number) => void } };
};

/** Writes `text` to a Unix socket with `fd` attached, and closes `fd`. The caller closes the returned connection. */
const sendWithDescriptor = async (socketPath: string, text: string, fd: number): Promise<Socket> => {
  const bindings = process as unknown as Bindings;
  const { Pipe, constants: pipeTypes } = bindings.binding('pipe_wrap');
  const { WriteWrap } = bindings.binding('stream_wrap');
  const attachment = new Pipe(pipeTypes.SOCKET);
  const channel = new Pipe(pipeTypes.IPC);
  // The connection is never read, so QEMU cannot send descriptors to the agent.
  const socket = new Socket({ handle: channel, manualStart: true } as SocketConstructorOpts).pause();
  try {
    let status = attachment.open(fd);
    if (status !== 0) closeSync(fd);
    else {
      await connectSocket(socketPath, socket);
      status = await new Promise<number>((oncomplete) => {
        const error = channel.writeUtf8String(Object.assign(new WriteWrap(), { oncomplete }), text, attachment);
        if (error !== 0) oncomplete(error);
      });
    }
    if (status === 0) return socket;
    throw new AppError('QEMU_FAILED', { message: `failed to pass a file to QEMU (error number ${-status})` });
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    attachment.close();
  }
};

const findFdSets = async (qmp: Qmp, labelPrefix: string): Promise<readonly number[]> =>
  FdSetsSchema.parse(await qmp.run('query-fdsets'))
    .filter(({ fds }) => fds.some(({ opaque }) => opaque.startsWith(labelPrefix)))
    .map((set) => set['fdset-id']);

/** Opens a file for QEMU, and returns the name by which QEMU can open it, such as "/dev/fdset/1". */
export type PassFile = (path: string, options: { readonly isWritable: boolean }) => Promise<string>;

/**
 * Runs `use`, which passes files to QEMU and makes QEMU open them. QEMU duplicates a descriptor when it opens the file,
 * and locks the file as usual. The passed descriptors are closed afterward, including those of an agent that died here.
 * Calls for the same process must not overlap.
 *
 * @param dir - The VM's directory. Hardware version 1 has no monitor for files, so its spare monitor must be free.
 * @throws AppError `QEMU_FAILED`, a timeout, or the system error of opening a file.
 */
export const withPassedFiles = async <T>(
  { qmp, dir, signal }: { readonly qmp: Qmp; readonly dir: string; readonly signal: AbortSignal },
  use: (pass: PassFile) => Promise<T>,
): Promise<T> => {
  const monitor = existsSync(join(dir, FILES.fileMonitor)) ? FILES.fileMonitor : FILES.spareMonitor;
  const pass: PassFile = async (path, { isWritable }) => {
    const opaque = LABEL_PREFIX + randomUUID();
    const commands = [{ execute: 'qmp_capabilities' }, { execute: 'add-fd', arguments: { opaque } }];
    const text = commands.map((command) => `${JSON.stringify(command)}\n`).join('');
    const fd = await promisify(open)(path, (isWritable ? constants.O_RDWR : constants.O_RDONLY) | constants.O_NOFOLLOW);
    const connection = await sendWithDescriptor(join(dir, monitor), text, fd);
    try {
      const findId = async () => (await findFdSets(qmp, opaque))[0] ?? null;
      return `/dev/fdset/${await qmp.until(findId, { signal: withTimeout(signal, PASS_TIMEOUT_MS), everyMs: 5 })}`;
    } catch (cause) {
      if (signal.aborted || !isTimeout(cause)) throw cause;
      throw new AppError('TIMEOUT', {
        message: `failed to pass a file to QEMU, because its monitor ${monitor} did not respond`,
        hint: `Disconnect any program from ${join(dir, monitor)}, then retry.`,
        cause,
      });
    } finally {
      connection.destroy();
    }
  };
  try {
    return await use(pass);
  } finally {
    for (const id of await findFdSets(qmp, LABEL_PREFIX).catch(() => []))
      await qmp.run('remove-fd', { 'fdset-id': id }).catch(() => undefined);
  }
};
