/**
 * Gives an open file or socket to a running QEMU process, which may no longer be able to open it itself.
 *
 * QMP's `add-fd` takes a file descriptor that is sent over the monitor's socket with SCM_RIGHTS (see unix(7)). The
 * public API of Node.js sends only sockets, and only to child processes. This file therefore uses the two classes that
 * implement that API, which `process.binding` exposes. No other file may depend on them.
 *
 * A native module could send the message, but the descriptor of a socket that Node.js created is available only through
 * its private handle. See docs/decisions/0018-pass-descriptors-without-a-native-module.md.
 */
import { randomUUID } from 'node:crypto';
import { constants } from 'node:fs';
import { type Server, Socket, type SocketConstructorOpts } from 'node:net';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { isTimeout, withTimeout } from '@quorate/kit/abort';
import { execWithFiles } from '@quorate/kit/exec-files';
import { abortOnHang } from '@quorate/kit/isolated-directories';
import * as z from 'zod';
import { FILES } from './arguments';
import { openQmp, type Qmp } from './qmp';
import { connectSocket } from './sockets';

const PASS_TIMEOUT_MS = 20_000;
const LABEL_PREFIX = 'quorate-';
const FdSetsSchema = z.array(
  z.object({ 'fdset-id': z.number(), fds: z.array(z.object({ opaque: z.string().default('') })) }),
);

/** A libuv pipe. The methods that return a number return 0 or a negative error number. */
type Pipe = {
  readonly writeUtf8String: (request: object, text: string, attachment: object) => number;
};
type Bindings = {
  binding(name: 'pipe_wrap'): { Pipe: new (type: number) => Pipe; constants: { IPC: number } };
  binding(name: 'stream_wrap'): { WriteWrap: new () => { oncomplete?: (status: number) => void } };
};

const formatCommand = (command: object): string => `{"execute":"qmp_capabilities"}\n${JSON.stringify(command)}\n`;

const passError = (status: number): AppError =>
  new AppError('QEMU_FAILED', { message: `failed to pass a file to QEMU (error number ${-status})` });

/** Sends a QMP command with a libuv handle attached. The caller closes the returned connection. */
const sendWithHandle = async (monitorPath: string, command: object, getHandle: () => object): Promise<Socket> => {
  const bindings = process as unknown as Bindings;
  const { Pipe, constants: pipeTypes } = bindings.binding('pipe_wrap');
  const { WriteWrap } = bindings.binding('stream_wrap');
  const text = formatCommand(command);
  const channel = new Pipe(pipeTypes.IPC);
  // The connection is never read, so QEMU cannot send descriptors to the agent.
  const socket = new Socket({ handle: channel, manualStart: true } as unknown as SocketConstructorOpts).pause();
  try {
    await connectSocket(monitorPath, socket);
    const status = await new Promise<number>((oncomplete) => {
      const error = channel.writeUtf8String(Object.assign(new WriteWrap(), { oncomplete }), text, getHandle());
      if (error !== 0) oncomplete(error);
    });
    if (status !== 0) throw passError(status);
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
};

/** Opens a file and sends it with a text over the socket on standard input. An empty path selects standard output. */
const SEND_FILE_SOURCE = `
const [path, flags, text] = process.argv.slice(1);
const { Pipe, constants } = process.binding('pipe_wrap');
const { WriteWrap } = process.binding('stream_wrap');
const fail = (reason) => { console.error(reason); process.exit(1); };
const check = (status) => status === 0 || fail('error number ' + -status);
process.on('uncaughtException', (error) => fail(error.message));
const channel = new Pipe(constants.IPC);
const attachment = new Pipe(constants.SOCKET);
check(channel.open(0));
check(attachment.open(path === '' ? 1 : require('node:fs').openSync(path, Number(flags))));
check(channel.writeUtf8String(Object.assign(new WriteWrap(), { oncomplete: check }), text, attachment));
`;

type FileSource = {
  readonly path: string;
  /** A command that opens the file itself, and runs its further arguments with the file as their standard output. */
  readonly opener?: readonly string[] | undefined;
};
type FileMessage = FileSource & { readonly command: object; readonly flags: number };

/** Sends a QMP command with a file attached. A child process opens the file, because its file system may hang. */
const sendWithFile = async (monitor: Socket, { command, path, flags, opener }: FileMessage, signal: AbortSignal) => {
  const node = [...(opener ?? []), `/proc/${process.pid}/exe`, '--no-deprecation', '--eval', SEND_FILE_SOURCE];
  const args = [opener ? '' : path, String(flags), formatCommand(command)];
  const { code, stderr } = await abortOnHang([path], signal, (runSignal) =>
    execWithFiles([...node, ...args], { input: monitor, output: '/dev/null', env: {} }, runSignal),
  );
  if (code !== 0) throw new AppError('QEMU_FAILED', { message: `failed to pass a file to QEMU: ${stderr.trim()}` });
};

/**
 * Passes TCP sockets to QEMU under the given names, and closes them in this process.
 *
 * @param dir - The VM's directory.
 * @returns A client of the only monitor on which the names are valid. The client can run out-of-band commands.
 * @throws AppError `QEMU_FAILED`, or `TIMEOUT` if another client is using the monitor.
 */
export const passSockets = async (
  dir: string,
  sockets: ReadonlyMap<string, Server | Socket>,
  signal: AbortSignal,
): Promise<Qmp> => {
  const monitorPath = join(dir, FILES.fileMonitor);
  let qmp = await waitForMonitor(monitorPath, signal);
  for (const [fdname, socket] of sockets) {
    qmp.close();
    const getHandle = (): object => {
      const { _handle: handle } = socket as unknown as { _handle: object | null };
      if (handle === null) throw new AppError('NODE_UNREACHABLE', { message: 'the other host closed the connection' });
      return handle;
    };
    const connection = await sendWithHandle(monitorPath, { execute: 'getfd', arguments: { fdname } }, getHandle);
    if (socket instanceof Socket) socket.destroy();
    else socket.close();
    // QEMU accepts the next client only after it has run the command and read the end of this connection.
    connection.end();
    qmp = await waitForMonitor(monitorPath, signal).finally(() => connection.destroy());
  }
  return qmp;
};

type PassedDevices = {
  /** The VM's directory. */
  readonly dir: string;
  readonly devices: readonly (FileSource & { readonly name: string })[];
  readonly signal: AbortSignal;
};

/**
 * Opens devices, passes them to QEMU under their names, and runs a command that takes them over. If a step fails, QEMU
 * closes the devices again. Throws like `passSockets`.
 */
export const runWithDevices = async (
  { dir, devices, signal }: PassedDevices,
  command: string,
  input: Record<string, unknown>,
) => {
  const monitorPath = join(dir, FILES.fileMonitor);
  const withMonitor = async (use: (qmp: Qmp) => Promise<unknown>): Promise<void> => {
    const qmp = await waitForMonitor(monitorPath, signal);
    await use(qmp).finally(qmp.close);
  };
  try {
    for (const { name, ...source } of devices) {
      const getfd = { execute: 'getfd', arguments: { fdname: name } };
      const connection = await connectSocket(monitorPath);
      try {
        await sendWithFile(connection, { ...source, command: getfd, flags: constants.O_RDWR }, signal);
        connection.end();
        // QEMU accepts the next client only after it has run the command.
        await withMonitor(async () => undefined);
      } finally {
        connection.destroy();
      }
    }
    await withMonitor((qmp) => qmp.run(command, input));
  } catch (error) {
    const close = (qmp: Qmp) => Promise.allSettled(devices.map(({ name }) => qmp.run('closefd', { fdname: name })));
    await withMonitor(close).catch(() => undefined);
    throw error;
  }
};

const waitForMonitor = async (monitorPath: string, signal: AbortSignal): Promise<Qmp> => {
  let qmp: Qmp | undefined;
  try {
    qmp = openQmp(await connectSocket(monitorPath), { allowsOutOfBand: true });
    await qmp.run('query-status', {}, { signal });
    return qmp;
  } catch (cause) {
    qmp?.close();
    signal.throwIfAborted();
    throw new AppError('TIMEOUT', {
      message: `the QMP monitor ${monitorPath} is not responding`,
      hint: 'Disconnect any other program from this monitor.',
      cause,
    });
  }
};

const findFdSets = async (qmp: Qmp, labelPrefix: string): Promise<readonly number[]> =>
  FdSetsSchema.parse(await qmp.run('query-fdsets'))
    .filter(({ fds }) => fds.some(({ opaque }) => opaque.startsWith(labelPrefix)))
    .map((set) => set['fdset-id']);

/** Opens a file for QEMU, and returns the name by which QEMU can open it, such as "/dev/fdset/1". */
export type PassFile = (
  path: string,
  options: { readonly isWritable: boolean; readonly isDirect?: boolean },
) => Promise<string>;

/**
 * Runs `use`, which passes files to QEMU and makes QEMU open them. QEMU duplicates a descriptor when it opens the file,
 * and locks the file as usual. The passed descriptors are closed afterward, including those of an agent that died here.
 * Calls for the same process must not overlap.
 *
 * @param dir - The VM's directory.
 * @throws AppError `QEMU_FAILED`, `POOL_UNUSABLE` or a timeout.
 */
export const withPassedFiles = async <T>(
  { qmp, dir, signal }: { readonly qmp: Qmp; readonly dir: string; readonly signal: AbortSignal },
  use: (pass: PassFile) => Promise<T>,
): Promise<T> => {
  const monitor = FILES.fileMonitor;
  const pass: PassFile = async (path, { isWritable, isDirect }) => {
    const opaque = LABEL_PREFIX + randomUUID();
    const command = { execute: 'add-fd', arguments: { opaque } };
    // Since version 9.1, QEMU uses a descriptor only if its O_DIRECT flag matches the cache mode of the block node.
    const flags = (isWritable ? constants.O_RDWR : constants.O_RDONLY) | (isDirect ? constants.O_DIRECT : 0);
    const connection = await connectSocket(join(dir, monitor));
    try {
      await sendWithFile(connection, { command, path, flags: flags | constants.O_NOFOLLOW }, signal);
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
