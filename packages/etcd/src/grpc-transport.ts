/**
 * A minimal gRPC client over HTTP/2 for one etcd member, without message compression. The protocol is specified in
 * doc/PROTOCOL-HTTP2.md at github.com/grpc/grpc.
 *
 * The transport never retries, never waits after a refused connection and never uses a proxy. It keeps one connection,
 * which the next call reopens if needed.
 */

import { setMaxListeners } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionOptions,
  connect,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { connect as connectTo } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect as connectTls, createSecureContext } from 'node:tls';
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { AppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import { cancelError, toEtcdError } from './errors';
import { resolveServerName, type TlsMember } from './tls-member';
import type { MessageStream, MethodName, StreamCall, Transport, UnaryCall } from './transport';

/**
 * How to reach the member: by mutual TLS, by a Unix socket that only its directory's permissions protect, or by a
 * stream that the caller has already authenticated.
 */
export type GrpcTransportOptions = TlsMember | { readonly socketPath: string } | { readonly connect: () => Duplex };

/** The gRPC status code and message with which a call ended. */
type GrpcStatus = { readonly status: number; readonly details: string };
const UNAVAILABLE = 14;
const CANCELLED: GrpcStatus = { status: 1, details: 'Cancelled on client' };
/** The status of a call that has timed out. */
export const DEADLINE_EXCEEDED: GrpcStatus = { status: 4, details: 'Deadline exceeded' };
const CLOSED: GrpcStatus = { status: UNAVAILABLE, details: 'Channel has been shut down' };

/** Creates a transport that connects on the first call. */
export const createGrpcTransport = (options: GrpcTransportOptions): Transport => {
  const connection = createConnectionManager(options);
  return Object.freeze<Transport>({
    unary: async (method, input, call) =>
      decode(method.output, await unary(connection, { method, request: encode(method.input, input) }, call)),
    bytes: (method, request, call) => unary(connection, { method, request }, call),
    stream: (method, call) => openStream(connection, { method, decode: (bytes) => decode(method.output, bytes) }, call),
    streamWithDecoder: (method, call, decodeResponse) =>
      openStream(connection, { method, decode: decodeResponse }, call),
    close: connection.close,
  });
};

/** Opens a raw TLS connection to a member, for a caller that tunnels HTTP/2 through it. */
export const connectToMember = (member: TlsMember): Duplex => {
  const { hostname, port } = new URL(member.url);
  const { caPem: ca, certPem: cert, keyPem: key } = member;
  const address = { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port), servername: resolveServerName(member) };
  return connectTls({ ...address, ca, cert, key, ALPNProtocols: ['h2'] }).setNoDelay();
};

/**
 * Destroys a stream or session in a later event loop iteration, because nghttp2, which Node's HTTP/2 uses, is not
 * re-entrant (nghttp2 Programmers' Guide, "Remarks").
 */
export const destroySoon = (target: ClientHttp2Session | ClientHttp2Stream): void =>
  void setImmediate(() => target.destroy());

type EndCall = (reason: GrpcStatus) => void;

type Connection = {
  /** Starts a request, and connects first if necessary. If the connection attempt fails, its requests fail. */
  readonly request: (headers: OutgoingHttpHeaders) => ClientHttp2Stream;
  /** Registers an active call until `unregister` is called. */
  readonly register: (call: EndCall) => void;
  readonly unregister: (call: EndCall) => void;
  /** Pings the server after a timeout, and destroys the connection if the ping is not answered. */
  readonly checkLiveness: () => void;
  readonly isClosed: () => boolean;
  readonly close: () => void;
};

const PING_TIMEOUT_MS = 5_000;

const createConnectionManager = (options: GrpcTransportOptions): Connection => {
  const activeCalls = new Set<EndCall>();
  const openSession = createSessionFactory(options);
  let session: ClientHttp2Session | null = null;
  let isClosed = false;
  let isCheckingLiveness = false;
  return {
    isClosed: () => isClosed,
    request: (headers) => {
      if (session === null || session.closed || session.destroyed) session = openSession();
      return session.request(headers);
    },
    register: (call) => {
      if (activeCalls.size === 0) session?.ref();
      activeCalls.add(call);
    },
    unregister: (call) => {
      activeCalls.delete(call);
      // An idle connection must not keep the process alive.
      if (activeCalls.size === 0) session?.unref();
    },
    checkLiveness: () => {
      const checkedSession = session;
      if (checkedSession === null || checkedSession.destroyed || isCheckingLiveness) return;
      isCheckingLiveness = true;
      const pingTimer = setTimeout(() => {
        isCheckingLiveness = false;
        checkedSession.destroy();
      }, PING_TIMEOUT_MS).unref();
      const onAlive = (): void => {
        isCheckingLiveness = false;
        clearTimeout(pingTimer);
      };
      // A session that is still connecting cannot be pinged, so it must connect within the same timeout.
      if (!checkedSession.connecting) checkedSession.ping(onAlive);
      else checkedSession.once('connect', onAlive);
    },
    close: () => {
      isClosed = true;
      for (const end of activeCalls) end(CLOSED);
      if (session !== null) destroySoon(session);
    },
  };
};

/** The flow control window per call. The HTTP/2 default of 64 KiB is less than one page of a large range read. */
const WINDOW_BYTES = 256 * 1024;
/** The flow control window per connection. It is larger so that slow watch consumers do not block other calls. */
const SHARED_WINDOW_BYTES = 16 * WINDOW_BYTES;

/**
 * Node rejects new streams when a session uses more than 10 MB by default. This client buffers only what it requested.
 */
const MAX_SESSION_MEMORY_MB = 4_096;

const createSessionFactory = (options: GrpcTransportOptions): (() => ClientHttp2Session) => {
  const common: ClientSessionOptions = {
    settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
    maxSessionMemory: MAX_SESSION_MEMORY_MB,
  };
  const open = (): ClientHttp2Session => {
    if ('connect' in options) return connect('http://localhost', { ...common, createConnection: options.connect });
    if ('socketPath' in options)
      return connect('http://localhost', { ...common, createConnection: () => connectTo(options.socketPath) });
    return connect(new URL(options.url).origin, {
      ...common,
      secureContext: secureContext(),
      servername: resolveServerName(options),
    });
  };
  const secureContext = lazy(() =>
    'url' in options
      ? createSecureContext({ ca: options.caPem, cert: options.certPem, key: options.keyPem })
      : undefined,
  );
  return () => {
    const session = open();
    session.once('connect', () => {
      // The session may have been destroyed in the meantime.
      if (!session.destroyed) session.setLocalWindowSize(SHARED_WINDOW_BYTES);
    });
    // The session's calls fail too, and report the error to their callers.
    session.on('error', () => undefined);
    // A stopping etcd waits for all calls to end, and a watch would never end on its own.
    session.once('goaway', () => destroySoon(session));
    return session;
  };
};

type Call = {
  readonly rpc: ClientHttp2Stream;
  readonly end: (status: GrpcStatus) => void;
  readonly isEnded: () => boolean;
  /** Returns the call's error, or null if it succeeded. Valid only after the call has ended. */
  readonly failure: () => AppError | null;
};

/** Starts a call that fails when its signal aborts or its timeout expires. Throws if the call cannot be started. */
const startCall = (connection: Connection, method: MethodName, call: StreamCall): Call => {
  const { signal, timeoutMs, effect } = call;
  if (signal?.aborted) throw cancelError(signal);
  const toError = (status: GrpcStatus): AppError => toEtcdError({ ...status, method: method.name, effect });
  if (connection.isClosed()) throw toError(CLOSED);
  const deadlineMs = performance.now() + (timeoutMs ?? Number.POSITIVE_INFINITY);
  const rpc = connection.request(buildHeaders(method, call));
  let lastHeaders: IncomingHttpHeaders = {};
  let localStatus: GrpcStatus | null = null;
  let streamError: unknown = null;
  const onHeaders = (headers: IncomingHttpHeaders): void => {
    lastHeaders = headers;
  };
  const onError = (error: unknown): void => {
    streamError = error;
  };
  const end = (reason: GrpcStatus): void => {
    localStatus ??= reason;
    // Destroy a call that is waiting for a connection immediately, so that it is not sent in the meantime.
    if (rpc.pending) rpc.destroy();
    else destroySoon(rpc);
  };
  const onAbort = (): void => end(CANCELLED);
  const onTimeout = (): void => {
    end(DEADLINE_EXCEEDED);
    connection.checkLiveness();
  };
  const deadline = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);
  connection.register(end);
  // The gRPC status is in the headers for an immediate rejection, and in the trailers otherwise.
  rpc.on('response', onHeaders).on('trailers', onHeaders).on('error', onError);
  rpc.once('close', () => {
    // A closed HTTP/2 stream stays in memory until the next full garbage collection. Its listeners would keep the
    // request, the response and the caller's signal there too.
    rpc.off('response', onHeaders).off('trailers', onHeaders).off('error', onError).on('error', ignoreError);
    rpc.removeAllListeners('data');
    clearTimeout(deadline);
    signal?.removeEventListener('abort', onAbort);
    connection.unregister(end);
  });
  if (signal !== undefined) {
    // Dozens of calls can share one signal. Each call removes its listener, so Node's leak warning does not apply.
    setMaxListeners(0, signal);
    signal.addEventListener('abort', onAbort, { once: true });
  }
  return {
    rpc,
    end,
    isEnded: () => localStatus !== null,
    failure: () => {
      if (signal?.aborted) return cancelError(signal);
      if (connection.isClosed()) return toError(CLOSED);
      if (localStatus !== null) return toError(localStatus);
      const status = lastHeaders['grpc-status'];
      if (status !== undefined)
        return status === '0'
          ? null
          : toError({ status: Number(status), details: decodeGrpcMessage(lastHeaders['grpc-message']) });
      // etcd enforces the deadline too and resets the stream without a status, possibly before the local timer fires.
      if (isSent(rpc) && performance.now() >= deadlineMs) return toError(DEADLINE_EXCEEDED);
      const reason =
        streamError === null
          ? `the request ended without a gRPC status (HTTP status: ${lastHeaders[':status'] ?? 'none'})`
          : String(streamError);
      return toError({ status: UNAVAILABLE, details: isSent(rpc) ? reason : `No connection established: ${reason}` });
    },
  };
};

const ignoreError = (): void => undefined;

/** A stream without an ID has not been sent. */
const isSent = ({ id }: ClientHttp2Stream): boolean => id !== undefined;

const buildHeaders = (method: MethodName, { timeoutMs, requireLeader }: StreamCall) => ({
  ':method': 'POST',
  ':path': `/${method.parent.typeName}/${method.name}`,
  'content-type': 'application/grpc',
  te: 'trailers',
  ...(timeoutMs === undefined ? {} : { 'grpc-timeout': `${Math.max(1, Math.ceil(timeoutMs))}m` }),
  ...(requireLeader ? { hasleader: 'true' } : {}),
});

/** Decodes a `grpc-message` header, which is percent-encoded. */
const decodeGrpcMessage = (message: string | string[] | undefined): string => {
  const text = String(message ?? '');
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
};

type Request = { readonly method: MethodName; readonly request: Uint8Array };

const unary = async (connection: Connection, { method, request }: Request, call: UnaryCall): Promise<Uint8Array> => {
  const { rpc, failure } = startCall(connection, method, call);
  const messages: Uint8Array[] = [];
  const read = createMessageParser();
  await new Promise<void>((resolve) => {
    rpc.on('data', (chunk: Buffer) => void messages.push(...read(chunk)));
    rpc.once('end', resolve).once('close', resolve);
    rpc.end(frameMessage(request));
  });
  const error = failure();
  if (error !== null) throw error;
  return messages[0] ?? new Uint8Array();
};

type StreamOptions<I extends DescMessage, T> = {
  readonly method: MethodName & { readonly input: I };
  readonly decode: (bytes: Uint8Array) => T;
};

const openStream = <I extends DescMessage, T>(
  connection: Connection,
  { method, decode: decodeResponse }: StreamOptions<I, T>,
  call: StreamCall,
): MessageStream<MessageInitShape<I>, T> => {
  const { rpc, end, isEnded, failure } = startCall(connection, method, call);
  const cancel = (): void => end(CANCELLED);
  const messages = async function* (): AsyncGenerator<T> {
    const read = createMessageParser();
    try {
      for await (const chunk of rpc.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        if (isEnded()) break;
        for (const message of read(chunk)) yield decodeResponse(message);
      }
      const error = failure();
      if (error !== null) throw error;
    } catch (error) {
      throw failure() ?? error;
    } finally {
      cancel();
    }
  };
  return Object.freeze({
    send: (message: MessageInitShape<I>) => void rpc.write(frameMessage(encode(method.input, message))),
    messages: messages(),
    cancel,
  });
};

/** The size of the gRPC message prefix: a compression flag and a 4-byte length. */
const PREFIX_BYTES = 5;

const frameMessage = (message: Uint8Array): Buffer => {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, PREFIX_BYTES);
  return frame;
};

/**
 * Creates a parser that takes a chunk and returns the messages that the chunk completes. Each message is a copy, so
 * keeping it does not retain larger buffers.
 */
const createMessageParser = (): ((chunk: Buffer) => readonly Uint8Array[]) => {
  let chunks: Buffer[] = [];
  let size: number = 0;
  let neededBytes: number = PREFIX_BYTES;
  return (chunk) => {
    chunks.push(chunk);
    size += chunk.length;
    const messages: Uint8Array[] = [];
    // A large response arrives in hundreds of chunks, which are concatenated only once the message is complete.
    while (size >= neededBytes) {
      const [first = chunk] = chunks;
      const bytes = chunks.length === 1 ? first : Buffer.concat(chunks, size);
      const end = PREFIX_BYTES + bytes.readUInt32BE(1);
      if (size >= end) messages.push(new Uint8Array(bytes.subarray(PREFIX_BYTES, end)));
      chunks = [size >= end ? bytes.subarray(end) : bytes];
      neededBytes = size >= end ? PREFIX_BYTES : end;
      size = chunks[0]?.length ?? 0;
    }
    return messages;
  };
};

const encode = <I extends DescMessage>(schema: I, input: MessageInitShape<I>): Uint8Array =>
  toBinary(schema, create(schema, input));
/** Byte fields in the result are views of `bytes`. */
const decode = <O extends DescMessage>(schema: O, bytes: Uint8Array): MessageShape<O> => fromBinary(schema, bytes);
