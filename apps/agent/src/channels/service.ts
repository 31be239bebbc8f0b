/**
 * Implements both ends of a channel between two nodes. A channel uses the same multiplexing protocol as the link to a
 * replica, over TLS with a pre-shared key or, as a fallback, over streams that the replica joins. See DESIGN.md.
 */
import type { Server } from 'node:net';
import { Duplex, duplexPair } from 'node:stream';
import { connect as connectTls, createServer, type TLSSocket } from 'node:tls';
import { AppError } from '@quorate/core/errors/app-error';
import { channelCalls, channelStreams, type TransferAddress } from '@quorate/core/nodes/channel-calls';
import { receiveCopies } from '@quorate/kit/blocks';
import { type HandlerContext, openWire, type Wire, type WireRequest } from '@quorate/kit/wire';
import type { AgentContext } from '../context';
import { CONNECT_TIMEOUT_MS, listenOnTransferPort, type TransferPorts, waitForPeer } from './transfer-ports';

type Dispatch = (request: WireRequest, caller: HandlerContext) => Promise<unknown>;
/** One end of a channel. `wire` uses the socket that was attached last. `closed` aborts when the channel closes. */
type ChannelEnd = { wire: Wire; readonly attach: (socket: Duplex) => void; readonly closed: AbortSignal };

/** OpenSSL uses an external pre-shared key only with cipher suites that are based on SHA-256. */
const TLS_OPTIONS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const;

/** Registers the calls that create channels. `dispatch` opens the streams that the agent's services have registered. */
export const createChannelService = (
  { handle, serve, dispatch }: Pick<AgentContext, 'handle' | 'serve'> & { readonly dispatch: Dispatch },
  ports: TransferPorts,
): AgentContext['channels'] => {
  const servers = createChannelEnds({ isInitiator: false });
  const clients = createChannelEnds({ isInitiator: true });
  const listen = (server: Server, signal: AbortSignal) => listenOnTransferPort(server, ports, signal);

  // The client's request is ignored, so that the client can open only the stream that the replica has named.
  serve(channelStreams.server, async ({ id, stream, input }) =>
    servers.create(id, (_request, caller) => dispatch({ name: stream, input }, caller)),
  );
  serve(channelStreams.client, async ({ id }) =>
    clients.create(id, () => Promise.reject(new AppError('FORBIDDEN', { message: 'this host serves no stream' }))),
  );
  handle(channelCalls.listen, ({ id, key }) => {
    const { attach, closed } = servers.require(id);
    const pskCallback = () => Buffer.from(key, 'hex');
    const server = createServer({ ...TLS_OPTIONS, pskCallback, handshakeTimeout: CONNECT_TIMEOUT_MS, noDelay: true });
    server.on('tlsClientError', (_error, socket) => socket.destroy());
    server.once('secureConnection', (socket) => {
      server.close();
      attach(socket);
    });
    return listen(server, closed);
  });
  handle(channelCalls.dial, async ({ id, key, address }) => {
    const { attach, closed } = clients.require(id);
    attach(await connectWithKey(address, key, closed));
    return {};
  });

  const connect = async (id: string, signal: AbortSignal): Promise<Duplex> => {
    const stream = await clients.require(id).wire.request({ name: 'open', input: null }, { signal });
    if (stream instanceof Duplex) return stream;
    throw new AppError('INTERNAL', { message: 'the other host did not return a stream' });
  };
  return { connect, listen };
};

const connectWithKey = async (address: TransferAddress, key: string, signal: AbortSignal): Promise<Duplex> => {
  const endpoint = { ...address, onread: receiveCopies((chunk) => socket.push(chunk)) };
  const socket: TLSSocket = connectTls({
    ...TLS_OPTIONS,
    ...endpoint,
    pskCallback: () => ({ identity: 'quorate', psk: Buffer.from(key, 'hex') }),
    // Node.js calls this function only if the server has ignored the key and presented a trusted certificate.
    checkServerIdentity: () => new Error('the server did not use the pre-shared key'),
  });
  await waitForPeer(socket, { address, event: 'secureConnect' }, signal);
  return socket.setNoDelay();
};

const toConnectionError = (cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', { message: 'the connection to the other host was closed', cause });

/** Tracks this node's server ends or client ends by channel ID. `create` returns the stream for the replica. */
const createChannelEnds = ({ isInitiator }: { readonly isInitiator: boolean }) => {
  const ends = new Map<string, ChannelEnd>();
  const create = (id: string, serve: Dispatch): Duplex => {
    const controller = new AbortController();
    const open = (socket: Duplex): Wire => {
      const wire = openWire(socket, { isInitiator, serve, toConnectionError });
      controller.signal.addEventListener('abort', wire.close, { once: true });
      return wire;
    };
    const [replicaSide, localSide] = duplexPair();
    const relayed = open(localSide);
    const attach = (socket: Duplex): void => {
      end.wire = open(socket);
      // New streams pass through the replica after the direct connection has broken.
      void end.wire.closed.then(() => {
        end.wire = relayed;
      });
    };
    const end: ChannelEnd = { wire: relayed, attach, closed: controller.signal };
    ends.set(id, end);
    localSide.once('close', () => replicaSide.destroy());
    return replicaSide.once('close', () => {
      // The replica may already have reopened the channel.
      if (ends.get(id) === end) ends.delete(id);
      controller.abort(toConnectionError());
    });
  };
  return {
    create,
    require: (id: string): ChannelEnd => {
      const end = ends.get(id);
      if (end === undefined) throw toConnectionError();
      return end;
    },
  };
};
