/** Both ends of the Unix socket between the agent and the node's network service. */
import { setMaxListeners } from 'node:events';
import { addAbortSignal, Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { openWire, parseMessage, type WireRequest } from '@quorate/kit/wire';
import { connectSocket, listenSocket } from '@quorate/qemu/sockets';
import { CALLS, type CallInput, type CallName, type CallOutput } from './protocol';

export type NetworkClient = ReturnType<typeof createNetworkClient>;
export type Handlers = { readonly [Name in CallName]: (input: CallInput<Name>) => Promise<CallOutput<Name>> };

/** A stall of the service must not fail a call that has time left, or close a tunnel to a guest. */
const MAX_SERVICE_SILENCE_MS = 60_000;

/** Creates a client. Each call has its own connection, so the service can restart between calls. */
export const createNetworkClient = (socketPath: string) => ({
  /**
   * Sends one of the requests in `CALLS`. A returned stream is destroyed when the signal aborts.
   *
   * @throws AppError `DAEMON_UNREACHABLE` if the service is not running or is silent for a minute, or the service's
   *   error.
   */
  call: async <Name extends CallName>(name: Name, input: CallInput<Name>, signal: AbortSignal) => {
    const socket = await connectSocket(socketPath).catch((cause) => Promise.reject(toConnectionError(cause)));
    // The wire limits the size of an initiator's requests, and a desired state can be large.
    const wire = openWire(socket, {
      isInitiator: false,
      serve: async () => null,
      toConnectionError,
      maxSilenceMs: MAX_SERVICE_SILENCE_MS,
    });
    try {
      const response = await wire.request({ name, input }, { signal });
      if (response instanceof Duplex) response.once('close', () => setImmediate(() => socket.end()));
      else wire.close();
      return parseMessage(CALLS[name].output, response, 'the response of the network service') as CallOutput<Name>;
    } catch (error) {
      wire.close();
      throw error;
    }
  },
});

const toConnectionError = (cause: unknown): AppError =>
  new AppError('DAEMON_UNREACHABLE', {
    message: "the host's network service does not respond",
    hint: 'Run "systemctl status quorate-network" on the host.',
    cause,
  });

/** Only the service's user and group can connect. Returns a function that stops listening. */
export const serveNetworkCalls = (path: string, handlers: Handlers, signal: AbortSignal): Promise<() => void> => {
  const dispatch = <Name extends CallName>(name: Name, input: unknown) =>
    handlers[name](parseMessage(CALLS[name].input, input, `the request "${name}"`) as CallInput<Name>);
  const serve = async ({ name, input }: WireRequest): Promise<unknown> => {
    if (Object.hasOwn(CALLS, name)) return dispatch(name as CallName, input);
    throw new AppError('UNSUPPORTED', { message: `the network service does not support the request "${name}"` });
  };
  const toConnectionError = (cause: unknown) => new AppError('STOPPING', { message: 'the agent disconnected', cause });
  // The kernel closes the socket of an agent that has died, so a silent agent is only slow.
  const options = { isInitiator: true, serve, toConnectionError, maxSilenceMs: Number.POSITIVE_INFINITY };
  setMaxListeners(0, signal);
  return listenSocket(path, (socket) => openWire(addAbortSignal(signal, socket), options), 0o660);
};
