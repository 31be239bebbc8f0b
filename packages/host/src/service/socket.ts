/** Both ends of the host service's Unix socket. Each call has its own connection, so the service can restart. */
import { once } from 'node:events';
import { chmod, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { HOST_CALLS, type HostCallName, type HostRequest } from '@quorate/core/api/host-service';
import { AppError } from '@quorate/core/errors/app-error';
import { openWire, parseMessage } from '@quorate/kit/wire';
import type { HostHandlers } from './context';

const SOCKET_NAME = 'service.sock';

/**
 * Serves the operations to the owner of the run directory. An operation without a handler is rejected.
 *
 * @returns A function that removes the socket, and waits for the calls in progress.
 */
export const serveHostCalls = async (runDir: string, handlers: Partial<HostHandlers>): Promise<() => Promise<void>> => {
  const inProgress = new Set<Promise<unknown>>();
  const serve = async ({ name, input }: HostRequest): Promise<unknown> => {
    const handler = Object.hasOwn(HOST_CALLS, name) ? handlers[name as HostCallName] : undefined;
    if (handler === undefined)
      throw new AppError('UNSUPPORTED', {
        message: `the host service does not support the operation "${name}"`,
        hint: 'Upgrade Quorate on the host.',
      });
    const call = handler(parseMessage(HOST_CALLS[name as HostCallName].input, input, `the input of ${name}`) as never);
    inProgress.add(call);
    return call.finally(() => inProgress.delete(call));
  };
  const toConnectionError = (cause: unknown) => new AppError('STOPPING', { message: 'the caller disconnected', cause });
  const server = createServer((socket) => {
    socket.on('error', () => undefined).unref();
    // The kernel closes the socket of a caller that has died, so a silent caller is only slow.
    openWire(socket, { isInitiator: true, serve, toConnectionError, maxSilenceMs: Number.POSITIVE_INFINITY });
  });
  const path = join(runDir, SOCKET_NAME);
  await rm(path, { force: true });
  await once(server.listen(path), 'listening');
  await chmod(path, 0o600);
  return async () => {
    server.close();
    await Promise.allSettled(inProgress);
  };
};

/**
 * Passes a call to the host service, and returns its output without validating it.
 *
 * @param runDir - Null if this process must not manage its host.
 * @throws AppError `HOST_NOT_MANAGED` if the service is stopped or absent, `HOST_SERVICE_UNREACHABLE` if it has crashed
 *   or is silent for half of the operation's timeout, or the operation's error.
 */
export const callHostService = async (
  runDir: string | null,
  { name, input }: HostRequest,
  signal: AbortSignal,
): Promise<unknown> => {
  if (runDir === null)
    throw new AppError('HOST_NOT_MANAGED', { message: 'Quorate does not run in its own systemd unit on this host' });
  const socket = connect(join(runDir, SOCKET_NAME));
  await once(socket, 'connect').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code !== 'ENOENT') throw toUnreachableError(cause);
    throw new AppError('HOST_NOT_MANAGED', { message: 'the host service is not running', cause });
  });
  socket.on('error', () => undefined);
  // Work on the system disks can stall the service, which must not fail an operation that has time left.
  const maxSilenceMs = (HOST_CALLS[name as HostCallName]?.timeoutMs ?? 0) / 2;
  // The wire limits the size of what an initiator sends as a request, so the service is the initiator.
  const wire = openWire(socket, {
    isInitiator: false,
    serve: async () => null,
    toConnectionError: toUnreachableError,
    maxSilenceMs,
  });
  try {
    return await wire.request({ name, input }, { signal });
  } finally {
    wire.close();
  }
};

const toUnreachableError = (cause: unknown): AppError =>
  new AppError('HOST_SERVICE_UNREACHABLE', { message: 'the host service does not respond', cause });
