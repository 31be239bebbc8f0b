/**
 * Connects to and listens on Unix sockets with paths of any length. A socket address is limited to 107 bytes, so these
 * functions go through /proc/self/fd.
 */
import { once } from 'node:events';
import { chmodSync, closeSync, constants, fstatSync, openSync, rmSync } from 'node:fs';
import { createServer, Socket } from 'node:net';
import { basename, dirname } from 'node:path';

/** The Linux flag for a descriptor that refers to a file without opening it for I/O. */
const O_PATH = 0o10_000_000;

/**
 * Connects to a Unix socket. Symbolic links are rejected, because QEMU can write to some socket directories. System
 * errors are passed through.
 */
export const connectSocket = async (path: string, socket = new Socket()): Promise<Socket> => {
  const fd = openSync(path, O_PATH | constants.O_NOFOLLOW);
  try {
    if (!fstatSync(fd).isSocket()) throw new Error(`${path} is not a socket`);
    await once(socket.connect(`/proc/self/fd/${fd}`), 'connect');
    // The caller detects a failure through the `close` event.
    return socket.on('error', () => undefined);
  } finally {
    closeSync(fd);
  }
};

/**
 * Listens on a socket. By default, any user can connect, because QEMU may have changed its user. Returns a function
 * that stops listening.
 */
export const listenSocket = async (
  path: string,
  accept: (socket: Socket) => void,
  mode = 0o666,
): Promise<() => void> => {
  rmSync(path, { force: true });
  const fd = openSync(dirname(path), O_PATH);
  const server = createServer((socket) => accept(socket.on('error', () => undefined)));
  let isOpen = true;
  const close = (): void => {
    if (!isOpen) return;
    isOpen = false;
    // Close the server first, because it removes its socket file through the descriptor.
    server.close();
    closeSync(fd);
  };
  try {
    await once(server.listen(`/proc/self/fd/${fd}/${basename(path)}`), 'listening');
    chmodSync(path, mode);
    return close;
  } catch (error) {
    close();
    throw error;
  }
};
