/** Unix sockets in directories of any depth. The address of one holds 107 bytes, so they are reached through a descriptor of this process. */
import { once } from 'node:events';
import { chmodSync, closeSync, constants, fstatSync, openSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Socket } from 'node:net';
import { basename, dirname } from 'node:path';

/** Linux: a descriptor that only names a file. */
const O_PATH = 0o10_000_000;

/** Follows no link: QEMU may write where some of its sockets lie. Throws what the system says. */
export const connectSocket = async (path: string): Promise<Socket> => {
  const fd = openSync(path, O_PATH | constants.O_NOFOLLOW);
  try {
    if (!fstatSync(fd).isSocket()) throw new Error(`${path} is not a socket`);
    const socket = createConnection(`/proc/self/fd/${fd}`);
    await once(socket, 'connect');
    // Whoever reads it learns of a failure by its closing.
    return socket.on('error', () => undefined);
  } finally {
    closeSync(fd);
  }
};

/** Listens for a QEMU that may be another user by now, and resolves to how that ends. */
export const listenSocket = async (path: string, accept: (socket: Socket) => void): Promise<() => void> => {
  rmSync(path, { force: true });
  const fd = openSync(dirname(path), O_PATH);
  const server = createServer((socket) => accept(socket.on('error', () => undefined)));
  let isOpen = true;
  const close = (): void => {
    if (!isOpen) return;
    isOpen = false;
    // First: it removes its file by way of the descriptor.
    server.close();
    closeSync(fd);
  };
  try {
    await once(server.listen(`/proc/self/fd/${fd}/${basename(path)}`), 'listening');
    chmodSync(path, 0o666);
    return close;
  } catch (error) {
    close();
    throw error;
  }
};
