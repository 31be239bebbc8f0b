/**
 * Transport by gRPC over HTTP/2 and mutual TLS, to exactly one etcd member: what the protocol asks of a client that sends no compressed messages
 * (github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md).
 *
 * Never retries, never waits for a connection that was refused, never uses a proxy. One connection, made anew by the first call that finds none.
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
import { cancelError, etcdError } from './errors';
import { serverNameOf, type TlsMember } from './tls-member';
import type { MessageStream, MethodName, StreamCall, Transport, UnaryCall } from './transport';

/** `socketPath`: a Unix socket in a directory that nobody else may enter; the directory is the whole check. `connect`: somebody else has checked. */
export type GrpcTransportOptions = TlsMember | { readonly socketPath: string } | { readonly connect: () => Duplex };

/** How a call ended: a status of the gRPC specification, and its text. */
type Ending = { readonly status: number; readonly details: string };
const UNAVAILABLE = 14;
const CANCELLED: Ending = { status: 1, details: 'Cancelled on client' };
const LATE: Ending = { status: 4, details: 'Deadline exceeded' };
const CLOSED: Ending = { status: UNAVAILABLE, details: 'Channel has been shut down' };

/** Opens nothing yet: the first call connects. */
export const createGrpcTransport = (options: GrpcTransportOptions): Transport => {
  const wire = createWire(options);
  return Object.freeze<Transport>({
    unary: async (method, input, call) =>
      decode(method.output, await unary(wire, { method, request: encode(method.input, input) }, call)),
    bytes: (method, request, call) => unary(wire, { method, request }, call),
    stream: (method, call) => converse(wire, { method, decode: (bytes) => decode(method.output, bytes) }, call),
    streamOf: (method, call, decodeAnswer) => converse(wire, { method, decode: decodeAnswer }, call),
    close: wire.close,
  });
};

/** A connection to a member over which somebody else speaks HTTP/2. */
export const connectFor = (member: TlsMember): Duplex => {
  const { hostname, port } = new URL(member.url);
  const { caPem: ca, certPem: cert, keyPem: key } = member;
  const where = { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port), servername: serverNameOf(member) };
  return connectTls({ ...where, ca, cert, key, ALPNProtocols: ['h2'] }).setNoDelay();
};

/** Ends a call or a connection in a turn of its own: the library below Node's HTTP/2 is not re-entrant (nghttp2, Programmers' Guide, "Remarks"). */
export const destroySoon = (what: ClientHttp2Session | ClientHttp2Stream): void =>
  void setImmediate(() => what.destroy());

type EndCall = (why: Ending) => void;

type Wire = {
  /** Over the connection that there is, or a new one: that may still be connecting, and fails its calls when it cannot. */
  readonly request: (headers: OutgoingHttpHeaders) => ClientHttp2Stream;
  /** A call is under way until it `leaves`. */
  readonly enter: (call: EndCall) => void;
  readonly leave: (call: EndCall) => void;
  /** Nothing was heard in time: a connection whose other end does not even answer a ping is given up. */
  readonly doubt: () => void;
  readonly isClosed: () => boolean;
  readonly close: () => void;
};

const ANSWERS_WITHIN_MS = 5_000;

const createWire = (options: GrpcTransportOptions): Wire => {
  const open = new Set<EndCall>();
  const openSession = sessionOpener(options);
  let session: ClientHttp2Session | null = null;
  let isClosed = false;
  let isDoubted = false;
  return {
    isClosed: () => isClosed,
    request: (headers) => {
      if (session === null || session.closed || session.destroyed) session = openSession();
      return session.request(headers);
    },
    enter: (call) => {
      if (open.size === 0) session?.ref();
      open.add(call);
    },
    leave: (call) => {
      open.delete(call);
      // An idle connection keeps no process alive.
      if (open.size === 0) session?.unref();
    },
    doubt: () => {
      const asked = session;
      if (asked === null || asked.destroyed || isDoubted) return;
      isDoubted = true;
      const giveUp = setTimeout(() => {
        isDoubted = false;
        asked.destroy();
      }, ANSWERS_WITHIN_MS).unref();
      const hear = (): void => {
        isDoubted = false;
        clearTimeout(giveUp);
      };
      // One that is still connecting is asked by nobody: it is given up after the same time.
      if (!asked.connecting) asked.ping(hear);
      else asked.once('connect', hear);
    },
    close: () => {
      isClosed = true;
      for (const end of open) end(CLOSED);
      if (session !== null) destroySoon(session);
    },
  };
};

/** What may come before it is asked for. HTTP/2 begins with 64 KiB, less than one page of a large range. */
const WINDOW_BYTES = 256 * 1024;
/** Of all calls together: watches that are read slowly must not keep others waiting. */
const SHARED_WINDOW_BYTES = 16 * WINDOW_BYTES;

/** Node would refuse calls while ten are held for all of one connection: we hold what we ask for. */
const MEMORY_MB = 4_096;

const sessionOpener = (options: GrpcTransportOptions): (() => ClientHttp2Session) => {
  const common: ClientSessionOptions = {
    settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
    maxSessionMemory: MEMORY_MB,
  };
  const open = (): ClientHttp2Session => {
    if ('connect' in options) return connect('http://localhost', { ...common, createConnection: options.connect });
    if ('socketPath' in options)
      return connect('http://localhost', { ...common, createConnection: () => connectTo(options.socketPath) });
    return connect(new URL(options.url).origin, {
      ...common,
      secureContext: secureContext(),
      servername: serverNameOf(options),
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
      // It may have been given up meanwhile.
      if (!session.destroyed) session.setLocalWindowSize(SHARED_WINDOW_BYTES);
    });
    // Its calls fail with it: whoever waits for them is told.
    session.on('error', () => undefined);
    // An etcd that stops waits for all calls to end, and a watch never would.
    session.once('goaway', () => destroySoon(session));
    return session;
  };
};

type Call = {
  readonly rpc: ClientHttp2Stream;
  readonly end: (why: Ending) => void;
  readonly isEnded: () => boolean;
  /** What it failed with; null: it ended in good order. To be asked when it is over. */
  readonly failure: () => AppError | null;
};

/** Begins a call. It ends by itself with its signal and its deadline, and then counts as failed. Throws what it cannot begin for. */
const begin = (wire: Wire, method: MethodName, call: StreamCall): Call => {
  const { signal, timeoutMs, effect } = call;
  if (signal?.aborted) throw cancelError(signal);
  const refusal = (ending: Ending): AppError => etcdError({ ...ending, method: method.name, effect });
  if (wire.isClosed()) throw refusal(CLOSED);
  const lateAtMs = performance.now() + (timeoutMs ?? Number.POSITIVE_INFINITY);
  const rpc = wire.request(headersOf(method, call));
  let heard: IncomingHttpHeaders = {};
  let cut: Ending | null = null;
  let broken: unknown = null;
  const hear = (headers: IncomingHttpHeaders): void => {
    heard = headers;
  };
  const end = (why: Ending): void => {
    cut ??= why;
    // One that waits for its connection must not leave meanwhile.
    if (rpc.pending) rpc.destroy();
    else destroySoon(rpc);
  };
  const onAbort = (): void => end(CANCELLED);
  const onLate = (): void => {
    end(LATE);
    wire.doubt();
  };
  const deadline = timeoutMs === undefined ? undefined : setTimeout(onLate, timeoutMs);
  wire.enter(end);
  // Of a refusal in the headers, or in the trailers behind what was answered.
  rpc.on('response', hear).on('trailers', hear);
  rpc.on('error', (error: unknown) => {
    broken = error;
  });
  rpc.once('close', () => {
    clearTimeout(deadline);
    signal?.removeEventListener('abort', onAbort);
    wire.leave(end);
  });
  if (signal !== undefined) {
    // One request may have dozens of calls under way. Each takes its listener away again: that is no leak to warn of.
    setMaxListeners(0, signal);
    signal.addEventListener('abort', onAbort, { once: true });
  }
  return {
    rpc,
    end,
    isEnded: () => cut !== null,
    failure: () => {
      if (signal?.aborted) return cancelError(signal);
      if (wire.isClosed()) return refusal(CLOSED);
      if (cut !== null) return refusal(cut);
      const status = heard['grpc-status'];
      if (status !== undefined)
        return status === '0' ? null : refusal({ status: Number(status), details: textOf(heard['grpc-message']) });
      // etcd knows the deadline too, and resets the call without a status: that may be heard before the timer is.
      if (isSent(rpc) && performance.now() >= lateAtMs) return refusal(LATE);
      const why =
        broken === null
          ? `the request ended without a gRPC status (HTTP status: ${heard[':status'] ?? 'none'})`
          : String(broken);
      return refusal({ status: UNAVAILABLE, details: isSent(rpc) ? why : `No connection established: ${why}` });
    },
  };
};

/** A call that was never given a number has not left this process. */
const isSent = ({ id }: ClientHttp2Stream): boolean => id !== undefined;

const headersOf = (method: MethodName, { timeoutMs, requireLeader }: StreamCall) => ({
  ':method': 'POST',
  ':path': `/${method.parent.typeName}/${method.name}`,
  'content-type': 'application/grpc',
  te: 'trailers',
  ...(timeoutMs === undefined ? {} : { 'grpc-timeout': `${Math.max(1, Math.ceil(timeoutMs))}m` }),
  ...(requireLeader ? { hasleader: 'true' } : {}),
});

/** Percent-encoded where it is not printable ASCII. */
const textOf = (message: string | string[] | undefined): string => {
  const text = String(message ?? '');
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
};

type Request = { readonly method: MethodName; readonly request: Uint8Array };

const unary = async (wire: Wire, { method, request }: Request, call: UnaryCall): Promise<Uint8Array> => {
  const { rpc, failure } = begin(wire, method, call);
  const messages: Uint8Array[] = [];
  const read = createReader();
  await new Promise<void>((resolve) => {
    rpc.on('data', (chunk: Buffer) => void messages.push(...read(chunk)));
    rpc.once('end', resolve).once('close', resolve);
    rpc.end(framed(request));
  });
  const error = failure();
  if (error !== null) throw error;
  return messages[0] ?? new Uint8Array();
};

type Conversation<I extends DescMessage, T> = {
  readonly method: MethodName & { readonly input: I };
  readonly decode: (bytes: Uint8Array) => T;
};

const converse = <I extends DescMessage, T>(
  wire: Wire,
  { method, decode: decodeAnswer }: Conversation<I, T>,
  call: StreamCall,
): MessageStream<MessageInitShape<I>, T> => {
  const { rpc, end, isEnded, failure } = begin(wire, method, call);
  const cancel = (): void => end(CANCELLED);
  const messages = async function* (): AsyncGenerator<T> {
    const read = createReader();
    try {
      for await (const chunk of rpc.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        if (isEnded()) break;
        for (const message of read(chunk)) yield decodeAnswer(message);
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
    send: (message: MessageInitShape<I>) => void rpc.write(framed(encode(method.input, message))),
    messages: messages(),
    cancel,
  });
};

/** Before each message: whether it is compressed, and its length. */
const PREFIX_BYTES = 5;

const framed = (message: Uint8Array): Buffer => {
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, PREFIX_BYTES);
  return frame;
};

/** The messages that are whole with this chunk. Each is a copy: what somebody keeps of it keeps nothing else in memory. */
const createReader = (): ((chunk: Buffer) => readonly Uint8Array[]) => {
  let pieces: Buffer[] = [];
  let size: number = 0;
  let wanted: number = PREFIX_BYTES;
  return (chunk) => {
    pieces.push(chunk);
    size += chunk.length;
    const messages: Uint8Array[] = [];
    // A long answer comes in hundreds of chunks: they are put together once, when enough is there.
    while (size >= wanted) {
      const [first = chunk] = pieces;
      const bytes = pieces.length === 1 ? first : Buffer.concat(pieces, size);
      const end = PREFIX_BYTES + bytes.readUInt32BE(1);
      if (size >= end) messages.push(new Uint8Array(bytes.subarray(PREFIX_BYTES, end)));
      pieces = [size >= end ? bytes.subarray(end) : bytes];
      wanted = size >= end ? PREFIX_BYTES : end;
      size = pieces[0]?.length ?? 0;
    }
    return messages;
  };
};

const encode = <I extends DescMessage>(schema: I, input: MessageInitShape<I>): Uint8Array =>
  toBinary(schema, create(schema, input));
/** Values become views of these bytes. */
const decode = <O extends DescMessage>(schema: O, bytes: Uint8Array): MessageShape<O> => fromBinary(schema, bytes);
