/** The agent's client for the node's network service. */
import { Duplex } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import { openWire, parseMessage } from '@quorate/kit/wire';
import { connectSocket } from '@quorate/qemu/sockets';
import { CALLS, type CallInput, type CallName, type CallOutput } from './protocol';

export type NetworkClient = ReturnType<typeof createNetworkClient>;

/** Creates a client. Each call has its own connection, so the service can restart between calls. */
export const createNetworkClient = (socketPath: string) => ({
  /**
   * Sends one of the requests in `CALLS`. A returned stream is destroyed when the signal aborts.
   *
   * @throws AppError `DAEMON_UNREACHABLE` if the service is not running, or the service's error.
   */
  call: async <Name extends CallName>(name: Name, input: CallInput<Name>, signal: AbortSignal) => {
    const socket = await connectSocket(socketPath).catch((cause) => Promise.reject(toConnectionError(cause)));
    // The wire limits the size of an initiator's requests, and a desired state can be large.
    const wire = openWire(socket, { isInitiator: false, serve: async () => null, toConnectionError });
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
    message: "the node's network service does not respond",
    hint: 'Run "systemctl status quorate-network" on the node.',
    cause,
  });
