/**
 * Many exchanges over one connection, begun by either end: a request, progress, and an answer or a stream. It knows no names and no schemas of them.
 * Why not HTTP/2: docs/decisions/0013.
 */

import { Duplex } from 'node:stream';
import type { Progress } from '@quorate/core/compute/link';
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { formatBytes } from '@quorate/core/text/format';
import { describeIssue } from '@quorate/core/text/validation';
import { currentErrorCode, legacyErrorCode } from '@quorate/core/versions/legacy-names';
import { z } from 'zod';
import { exchangeFrames, FRAME_MAX_BYTES, type Frame, type SendFrame } from './wire-frames';
import { createWireStream, joinStreams } from './wire-stream';

const RequestSchema = z.object({
  name: z.string().max(64),
  input: z.unknown(),
  operation: z.string().max(256).optional(),
});
export type WireRequest = z.infer<typeof RequestSchema>;
const ProgressSchema = z.object({
  percent: z.number().nullable(),
  words: z.string().transform((words) => words.slice(0, 256)),
});
const AnswerSchema = z.object({ output: z.unknown().optional(), isStream: z.boolean().optional() });
const FailureSchema = z.object({
  code: z.string().overwrite(currentErrorCode),
  message: z.string(),
  hint: z.string(),
  data: z.record(z.string(), z.unknown()),
});

/** `signal` aborts with CANCELLED when whoever asked wants the work ended, and with another reason when it has merely gone. */
export type Serving = { readonly signal: AbortSignal; readonly progress: (progress: Progress) => void };

type Asking = {
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: Progress) => void) | undefined;
  /** Asked when the signal aborts. True: the work need not end for that. */
  readonly isLeaving?: () => boolean;
};

export type Wire = {
  /** Resolves to what the other end's `serve` did: a value, or a stream, which ends with the signal. Throws what that threw, `broken`, or the signal's reason. */
  readonly request: (request: WireRequest, how: Asking) => Promise<unknown>;
  readonly close: () => void;
  /** Resolves to why. */
  readonly closed: Promise<AppError>;
};

type WireOptions = {
  /** True at one end, false at the other. */
  readonly hasDialled: boolean;
  readonly serve: (request: WireRequest, serving: Serving) => Promise<unknown>;
  /** What everything under way fails with when the connection ends. */
  readonly broken: (cause: unknown) => AppError;
};

/** That the other end has begun, and that are not over. */
const SERVED_MAX = 1_024;
/** Of the end that has dialled: it is trusted less. */
const ASK_MAX_BYTES = 16 * 1_024;
const WORDS_MAX = 4_096;

type Exchange = { readonly receive: (frame: Frame) => void; readonly fail: (error: AppError) => void };
type Line = { readonly send: SendFrame; readonly exchanges: Map<number, Exchange> };

/** Speaks over `socket` from now on, and owns it. */
export const openWire = (socket: Duplex, { hasDialled, serve, broken }: WireOptions): Wire => {
  const exchanges = new Map<number, Exchange>();
  const ownParity = hasDialled ? 1 : 0;
  let lastId = ownParity;
  const isCrowded = () =>
    exchanges.size >= SERVED_MAX && [...exchanges.keys()].filter((id) => id % 2 !== ownParity).length >= SERVED_MAX;
  const send = exchangeFrames(socket, (frame) => {
    const { type, id, body } = frame;
    if (type === 'fail') return exchanges.get(id)?.fail(failureIn(body));
    if (type !== 'open') return exchanges.get(id)?.receive(frame);
    if (id % 2 === ownParity || exchanges.has(id))
      throw new RangeError(`the peer opened a request with the invalid ID ${id}`);
    if (!hasDialled && body.length > ASK_MAX_BYTES)
      return send('fail', id, failureOf(new AppError('INVALID_INPUT', { message: 'the request is too large' })));
    if (isCrowded())
      return send(
        'fail',
        id,
        failureOf(new AppError('RATE_LIMITED', { message: 'too many requests are in progress on this connection' })),
      );
    const request = RequestSchema.parse(JSON.parse(body.toString()));
    void answer({ send, exchanges }, id, (serving) => serve(request, serving));
  });
  socket.on('error', () => undefined);
  const closed = new Promise<AppError>((resolve) => {
    const end = (): void => {
      const error = broken(socket.errored ?? undefined);
      for (const exchange of [...exchanges.values()]) exchange.fail(error);
      resolve(error);
    };
    if (socket.destroyed) end();
    else socket.once('close', end);
  });
  return {
    request: async (request, how) => {
      how.signal.throwIfAborted();
      if (socket.destroyed) throw broken(socket.errored ?? undefined);
      const body = encode(request);
      do lastId = (lastId + 2) % 2 ** 32;
      while (exchanges.has(lastId));
      return ask({ send, exchanges }, { id: lastId, body }, how);
    },
    close: () => void socket.destroy(),
    closed,
  };
};

const ask = (
  line: Line,
  { id, body }: { readonly id: number; readonly body: Buffer },
  { signal, onProgress, isLeaving }: Asking,
): Promise<unknown> =>
  new Promise((resolve, reject) => {
    const forget = (): void => {
      line.exchanges.delete(id);
      signal.removeEventListener('abort', onAbort);
    };
    const fail = (error: unknown): void => {
      forget();
      reject(error);
    };
    const onAbort = (): void => {
      fail(signal.reason);
      line.send(isLeaving?.() ? 'leave' : 'cancel', id);
    };
    const receive = (frame: Frame): void => {
      if (frame.type === 'progress') onProgress?.(ProgressSchema.parse(JSON.parse(frame.body.toString())));
      if (frame.type !== 'answer') return;
      const { output, isStream } = AnswerSchema.parse(JSON.parse(frame.body.toString()));
      forget();
      resolve(isStream ? streamOf(line, id, signal) : output);
    };
    signal.addEventListener('abort', onAbort, { once: true });
    line.exchanges.set(id, { receive, fail });
    line.send('open', id, body);
  });

const answer = async (line: Line, id: number, work: (serving: Serving) => Promise<unknown>): Promise<void> => {
  const over = new AbortController();
  const { signal } = over;
  const fail = (error: AppError): void => {
    line.exchanges.delete(id);
    over.abort(error);
  };
  const receive = ({ type }: Frame): void => {
    if (type === 'cancel') fail(new AppError('CANCELLED', { message: 'the operation was canceled' }));
    if (type === 'leave') fail(new AppError('STOPPING', { message: 'the caller disconnected' }));
  };
  line.exchanges.set(id, { receive, fail });
  try {
    const output = await work({
      signal,
      progress: (progress) => signal.aborted || line.send('progress', id, encode(progress)),
    });
    if (signal.aborted) return void (output instanceof Duplex && output.destroy());
    line.exchanges.delete(id);
    if (!(output instanceof Duplex)) return line.send('answer', id, encode({ output }));
    const stream = streamOf(line, id, null);
    line.send('answer', id, encode({ isStream: true }));
    joinStreams(stream, output);
    output.once('close', () => over.abort(new AppError('CANCELLED', { message: 'the stream was closed' })));
  } catch (error) {
    if (signal.aborted) return;
    line.exchanges.delete(id);
    line.send('fail', id, failureOf(error));
  }
};

/** From here on the exchange is a stream. */
const streamOf = ({ send, exchanges }: Line, id: number, signal: AbortSignal | null): Duplex => {
  const onAbort = (): void => void stream.destroy(toAppError(signal?.reason));
  const { stream, receive } = createWireStream({
    send: (type, body) => exchanges.has(id) && send(type, id, body),
    onClosed: (error) => {
      signal?.removeEventListener('abort', onAbort);
      if (!exchanges.delete(id)) return;
      if (error === null) send('leave', id);
      else send('fail', id, failureOf(error));
    },
  });
  signal?.addEventListener('abort', onAbort, { once: true });
  exchanges.set(id, {
    receive: ({ type, body }) => {
      if (type === 'leave' || type === 'cancel') exchanges.delete(id);
      // Cancelled before the answer had arrived.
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

/** Causes do not travel: their words do. */
const failureOf = (thrown: unknown): Buffer => {
  const error = toAppError(thrown);
  return Buffer.from(
    JSON.stringify({
      code: legacyErrorCode(error.code),
      message: errorChain(error).join(': ').slice(0, WORDS_MAX),
      hint: error.hint,
      data: error.data,
    }),
  );
};

const failureIn = (body: Buffer): AppError => {
  const { code, message, hint, data } = FailureSchema.parse(JSON.parse(body.toString()));
  return new AppError(isErrorCode(code) ? code : 'INTERNAL', {
    message: message.slice(0, WORDS_MAX),
    hint: hint.slice(0, WORDS_MAX),
    data: body.length > 4 * WORDS_MAX ? {} : data,
  });
};

/** What came over a wire, in its declared form. Throws INVALID_INPUT. */
export const parseMessage = <S extends z.ZodType>(schema: S, value: unknown, what: string): z.output<S> => {
  const parsed = schema.safeParse(value);
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw new AppError('INVALID_INPUT', {
    message: `${what} is invalid: ${describeIssue(issue?.path.join('.') ?? '', issue?.message)}`,
    data: { isFinal: true },
  });
};
