/**
 * Opens TCP connections from a proxy namespace, for tunnels through the API. Node.js cannot create a socket in another
 * namespace, so a child process in the namespace connects and passes the socket back. The child exits when it is idle.
 */
import type { Socket } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { execWithIpc } from '@quorate/kit/exec-ipc';
import type { Host } from './host';
import type { CallInput } from './protocol';

type Target = CallInput<'dial'>;

const CONNECT_TIMEOUT_MS = 10_000;
const IDLE_MS = 30_000;
/** The socket is paused, so that the child does not consume a greeting such as that of an SSH server. */
const CHILD_SOURCE = `process.on('message', ({ id, address, port }) => {
  const socket = require('node:net').connect({ host: address, port, timeout: ${CONNECT_TIMEOUT_MS} }).pause();
  const fail = ({ code }) => { socket.destroy(); process.send({ id, code }); };
  socket.on('error', fail).on('timeout', () => fail({ code: 'ETIMEDOUT' }));
  socket.on('connect', () => process.send({ id }, socket.setTimeout(0)));
});`;

/** Returns a function that connects to a guest. Its errors have the system's error code in `data.reason`. */
export const createDialer = (host: Host, signal: AbortSignal) => {
  const children = new Map<number, (target: Target) => Promise<Socket | string>>();
  const startChild = (key: number, [file, ...args]: readonly [string, ...string[]]) => {
    const child = execWithIpc(file, args, { env: host.env, signal });
    const pending = new Map<number, (result: Socket | string) => void>();
    let lastId = 0;
    const close = (): void => {
      if (children.get(key) === connect) children.delete(key);
      clearTimeout(idleTimer);
      child.kill();
      for (const resolve of pending.values()) resolve('ECONNABORTED');
    };
    const idleTimer = setTimeout(close, IDLE_MS);
    child.on('error', close).on('exit', close);
    child.on('message', ({ id, code }: { id: number; code?: string }, socket?: Socket) => {
      pending.get(id)?.(socket?.on('error', () => undefined) ?? code ?? 'ECONNABORTED');
      pending.delete(id);
    });
    const connect = (target: Target) =>
      new Promise<Socket | string>((resolve) => {
        lastId += 1;
        pending.set(lastId, resolve);
        idleTimer.refresh();
        child.send({ ...target, id: lastId });
      });
    children.set(key, connect);
    return connect;
  };
  return async (target: Target): Promise<Socket> => {
    const namespace = `proxy-${target.vni}` as const;
    const command = await host.wrap(namespace, [process.execPath, '--eval', CHILD_SOURCE]);
    const key = host.getPid(namespace);
    const result = await (children.get(key) ?? startChild(key, command))(target);
    if (typeof result === 'string')
      throw new AppError(result === 'ETIMEDOUT' ? 'TIMEOUT' : 'VM_STATE', {
        message: `cannot connect to ${target.address}:${target.port} (${result})`,
        data: { reason: result },
      });
    result.allowHalfOpen = true;
    return result.setNoDelay().setKeepAlive(true, IDLE_MS);
  };
};
