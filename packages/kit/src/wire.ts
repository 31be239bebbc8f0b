/**
 * The RPC protocol between replicas and nodes. A "wire" multiplexes many exchanges over one connection. Either side can
 * start an exchange, which consists of a request, optional progress reports, and a response or a byte stream.
 *
 * This layer does not know the names or schemas of the requests. docs/decisions/0013 explains why it is not HTTP/2.
 */

import { Duplex } from 'node:stream';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { Progress } from '@quorate/core/nodes/link';
import { stepsOf } from '@quorate/core/steps/advice';
import { StepsSchema } from '@quorate/core/steps/step-schema';
import { formatBytes } from '@quorate/core/text/format';
import { describeIssue } from '@quorate/core/text/validation';
import * as z from 'zod';
import {
  exchangeFrames,
  FRAME_MAX_BYTES,
  type Frame,
  MAX_MISSED_PINGS,
  PING_INTERVAL_MS,
  type SendFrame,
} from './wire-frames';
import { createWireStream, joinStreams } from './wire-stream';

const RequestSchema = z.object({
  name: z.string().max(64),
  input: z.unknown(),
  operation: z.string().max(256).optional(),
});
export type WireRequest = z.infer<typeof RequestSchema>;
/** A progress report. */
const ProgressSchema = z.object({
  percent: z.number().nullable(),
  message: z.string().transform((message) => message.slice(0, 256)),
});
const ResponseSchema = z.object({ output: z.unknown().optional(), isStream: z.boolean().optional() });
const FailureSchema = z.object({
  code: z.string(),
  message: z.string(),
  hint: z.string(),
  steps: StepsSchema,
  data: z.record(z.string(), z.unknown()),
});

/**
 * The context of a request handler. `signal` aborts with `CANCELLED` if the caller wants the work to stop, and with
 * another reason if the caller has only disconnected.
 */
export type HandlerContext = { readonly signal: AbortSignal; readonly progress: (progress: Progress) => void };

type RequestOptions = {
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Called when the signal aborts. If it returns true, the caller only stops waiting and the work may continue. */
  readonly isLeaving?: () => boolean;
};

/** One side of a multiplexed connection. */
export type Wire = {
  /**
   * Sends a request and resolves to the result of the peer's `serve`: a value, or a stream that is destroyed when the
   * signal aborts. Rejects with the peer's error, the connection error or the abort reason.
   */
  readonly request: (request: WireRequest, options: RequestOptions) => Promise<unknown>;
  readonly close: () => void;
  /** Closes the wire as soon as no request of the peer is being served. It requires the option `onRetired`. */
  readonly retire: () => void;
  /** Resolves to the connection error when the connection has closed. */
  readonly closed: Promise<AppError>;
};

type WireOptions = {
  /** True on the side that opened the connection. That side uses odd exchange IDs, and the other side uses even IDs. */
  readonly isInitiator: boolean;
  /** Handles a request from the peer. It resolves to a JSON value or a Duplex stream. */
  readonly serve: (request: WireRequest, context: HandlerContext) => Promise<unknown>;
  /** The names of the requests for which the initiator has the higher size limit. */
  readonly largeRequests?: readonly string[];
  /**
   * Called, possibly repeatedly, once the peer has stopped responding to pings while its requests are being served. The
   * wire then stays open until those requests end or the peer has been silent for 30 seconds, because the peer may only
   * be slow. The caller must use a new connection for everything else. Without this option, the wire closes
   * immediately.
   */
  readonly onRetired?: () => void;
  /** The peer may be silent for this long before it is considered dead. The default and minimum is about 7 seconds. */
  readonly maxSilenceMs?: number;
  /** Creates the error with which all pending exchanges fail when the connection closes. */
  readonly toConnectionError: (cause: unknown) => AppError;
};

/** The maximum number of unfinished exchanges that the peer has started. */
const MAX_INCOMING_EXCHANGES = 1_024;
/** The size limits for requests from the side that opened the connection (the node), which is trusted less. */
const MAX_INITIATOR_REQUEST_BYTES = { default: 16 * 1_024, large: 160 * 1_024 };
const MAX_MISSED_PINGS_WHILE_RETIRED = 15;
const MAX_ERROR_TEXT_CHARS = 4_096;

type Exchange = { readonly receive: (frame: Frame) => void; readonly fail: (error: AppError) => void };
type Connection = { readonly send: SendFrame; readonly exchanges: Map<number, Exchange> };

/** Starts the protocol on `socket`. The wire takes ownership of the socket. */
export const openWire = (socket: Duplex, options: WireOptions): Wire => {
  const { isInitiator, serve, toConnectionError, largeRequests = [], maxSilenceMs = 0 } = options;
  const exchanges = new Map<number, Exchange>();
  const localParity = isInitiator ? 1 : 0;
  let lastId = localParity;
  const countIncoming = () => [...exchanges.keys()].filter((id) => id % 2 !== localParity).length;
  const isAtExchangeLimit = () => exchanges.size >= MAX_INCOMING_EXCHANGES && countIncoming() >= MAX_INCOMING_EXCHANGES;
  let isRetired = false;
  const isDead = (missedPings: number): boolean => {
    isRetired ||= missedPings > Math.max(MAX_MISSED_PINGS, maxSilenceMs / PING_INTERVAL_MS);
    if (!isRetired) return false;
    if (!options.onRetired || missedPings > MAX_MISSED_PINGS_WHILE_RETIRED || countIncoming() === 0) return true;
    options.onRetired();
    return false;
  };
  const onFrame = (frame: Frame) => {
    const { type, id, body } = frame;
    if (type === 'fail') return exchanges.get(id)?.fail(decodeFailure(body));
    if (type !== 'open') return exchanges.get(id)?.receive(frame);
    if (id % 2 === localParity || exchanges.has(id))
      throw new RangeError(`the peer opened a request with the invalid ID ${id}`);
    const rejectAsTooLarge = () =>
      send('fail', id, encodeFailure(new AppError('INVALID_INPUT', { message: 'the request is too large' })));
    if (!isInitiator && body.length > MAX_INITIATOR_REQUEST_BYTES.large) return rejectAsTooLarge();
    if (isAtExchangeLimit())
      return send(
        'fail',
        id,
        encodeFailure(
          new AppError('RATE_LIMITED', { message: 'too many requests are in progress on this connection' }),
        ),
      );
    const request = RequestSchema.parse(JSON.parse(body.toString()));
    if (!isInitiator && body.length > MAX_INITIATOR_REQUEST_BYTES.default && !largeRequests.includes(request.name))
      return rejectAsTooLarge();
    void serveRequest({ send, exchanges }, id, (context) => serve(request, context));
  };
  const send: SendFrame = exchangeFrames(socket, onFrame, isDead);
  socket.on('error', () => undefined);
  const closed = new Promise<AppError>((resolve) => {
    const onClose = (): void => {
      const error = toConnectionError(socket.errored ?? undefined);
      for (const exchange of [...exchanges.values()]) exchange.fail(error);
      resolve(error);
    };
    if (socket.destroyed) onClose();
    else socket.once('close', onClose);
  });
  return {
    request: async (request, requestOptions) => {
      requestOptions.signal.throwIfAborted();
      if (socket.destroyed) throw toConnectionError(socket.errored ?? undefined);
      const body = encode(request);
      do lastId = (lastId + 2) % 2 ** 32;
      while (exchanges.has(lastId));
      return sendRequest({ send, exchanges }, { id: lastId, body }, requestOptions);
    },
    close: () => void socket.destroy(),
    retire: () => {
      isRetired = true;
    },
    closed,
  };
};

/** Sends a request and waits for its response. */
const sendRequest = (
  connection: Connection,
  { id, body }: { readonly id: number; readonly body: Buffer },
  { signal, onProgress, isLeaving }: RequestOptions,
): Promise<unknown> =>
  new Promise((resolve, reject) => {
    const cleanUp = (): void => {
      connection.exchanges.delete(id);
      signal.removeEventListener('abort', onAbort);
    };
    const fail = (error: unknown): void => {
      cleanUp();
      reject(error);
    };
    const onAbort = (): void => {
      fail(signal.reason);
      connection.send(isLeaving?.() ? 'leave' : 'cancel', id);
    };
    const receive = (frame: Frame): void => {
      if (frame.type === 'progress') onProgress?.(ProgressSchema.parse(JSON.parse(frame.body.toString())));
      if (frame.type !== 'response') return;
      const { output, isStream } = ResponseSchema.parse(JSON.parse(frame.body.toString()));
      cleanUp();
      resolve(isStream ? attachStream(connection, id, signal) : output);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    connection.exchanges.set(id, { receive, fail });
    connection.send('open', id, body);
  });

/** Runs the handler for a request from the peer, and sends its result or error. */
const serveRequest = async (
  connection: Connection,
  id: number,
  handler: (context: HandlerContext) => Promise<unknown>,
): Promise<void> => {
  const controller = new AbortController();
  const { signal } = controller;
  const fail = (error: AppError): void => {
    connection.exchanges.delete(id);
    controller.abort(error);
  };
  const receive = ({ type }: Frame): void => {
    if (type === 'cancel') fail(new AppError('CANCELLED', { message: 'the operation was canceled' }));
    if (type === 'leave') fail(new AppError('STOPPING', { message: 'the caller disconnected' }));
  };
  connection.exchanges.set(id, { receive, fail });
  try {
    const output = await handler({
      signal,
      progress: (progress) => signal.aborted || connection.send('progress', id, encode(progress)),
    });
    if (signal.aborted) return void (output instanceof Duplex && output.destroy());
    connection.exchanges.delete(id);
    if (!(output instanceof Duplex)) return connection.send('response', id, encode({ output }));
    const stream = attachStream(connection, id, null);
    connection.send('response', id, encode({ isStream: true }));
    joinStreams(stream, output);
    output.once('close', () => controller.abort(new AppError('CANCELLED', { message: 'the stream was closed' })));
  } catch (error) {
    if (signal.aborted) return;
    connection.exchanges.delete(id);
    connection.send('fail', id, encodeFailure(error));
  }
};

/** Turns an exchange into a byte stream. */
const attachStream = ({ send, exchanges }: Connection, id: number, signal: AbortSignal | null): Duplex => {
  const onAbort = (): void => void stream.destroy(toAppError(signal?.reason));
  const { stream, receive } = createWireStream({
    send: (type, body) => exchanges.has(id) && send(type, id, body),
    onClosed: (error) => {
      signal?.removeEventListener('abort', onAbort);
      if (!exchanges.delete(id)) return;
      if (error === null) send('leave', id);
      else send('fail', id, encodeFailure(error));
    },
  });
  signal?.addEventListener('abort', onAbort, { once: true });
  exchanges.set(id, {
    receive: ({ type, body }) => {
      if (type === 'leave' || type === 'cancel') exchanges.delete(id);
      // A `cancel` frame means that the caller canceled before it received the response.
      receive(type === 'cancel' ? 'leave' : type, body);
    },
    fail: (error) => {
      exchanges.delete(id);
      stream.destroy(error);
    },
  });
  return stream;
};

const encode = (value: unknown): Buffer => {
  const body = Buffer.from(JSON.stringify(value));
  if (body.length > FRAME_MAX_BYTES)
    throw new AppError('INVALID_INPUT', {
      message: `a message of ${formatBytes(body.length)} exceeds the size limit for messages between replicas and nodes`,
    });
  return body;
};

/** Encodes an error for a `fail` frame. Causes cannot be serialized, so their messages are appended to the message. */
const encodeFailure = (thrown: unknown): Buffer => {
  const error = toAppError(thrown);
  return Buffer.from(
    JSON.stringify({
      code: error.code,
      message: errorChain(error).join(': ').slice(0, MAX_ERROR_TEXT_CHARS),
      hint: error.hint,
      ...stepsOf(error),
      data: error.data,
    }),
  );
};

const decodeFailure = (body: Buffer): AppError => {
  const { code, message, hint, steps, data } = FailureSchema.parse(JSON.parse(body.toString()));
  return new AppError(isErrorCode(code) ? code : 'INTERNAL', {
    message: message.slice(0, MAX_ERROR_TEXT_CHARS),
    hint: hint.slice(0, MAX_ERROR_TEXT_CHARS),
    ...(body.length > 4 * MAX_ERROR_TEXT_CHARS ? {} : { steps, data }),
  });
};

/**
 * Validates a received message against a schema.
 *
 * @param description - Names the message in the error.
 * @throws AppError `INVALID_INPUT` if the message does not match.
 */
export const parseMessage = <S extends z.ZodType>(schema: S, value: unknown, description: string): z.output<S> => {
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw new AppError('INVALID_INPUT', {
    message: `${description} is invalid: ${describeIssue(issue?.path.join('.') ?? '', issue?.message)}`,
    data: { isFinal: true },
  });
};
