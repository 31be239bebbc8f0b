/** Runs one call or stream that `api-socket.ts` has admitted, and sends its responses. */
import type { ServerMessage, SocketCall, SocketStream } from '@quorate/core/api/socket';
import { AppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { tryParseJson } from '@quorate/core/text/json';
import { systemClock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import { lazy } from '@quorate/kit/lazy';
import type { Logger } from '@quorate/kit/logger';
import { callTRPCProcedure, isTrackedEnvelope } from '@trpc/server';
import type { Measurement } from '../../platform/budgets/thread-meter';
import type { ApiContext } from '../../platform/rpc/init';
import { requireServices } from '../../platform/rpc/mutation-middleware';
import { fromTrpcError } from '../../platform/rpc/trpc-error';
import { getProcedureType } from '../call-procedure';
import { appRouter } from '../router';
import { followQuery } from './live-query';
import { logFailure } from './problem-reply';
import { checkBodySize, parseIdempotencyKey, releaseIdempotencyKeys } from './trpc-plugin';

export type Responder = {
  /** Calls `onSent` when the message has left the process, or cannot be sent. */
  readonly send: (message: ServerMessage, onSent?: () => void) => void;
  /** Returns true if the client does not read its responses fast enough. */
  readonly isCongested: () => boolean;
};
type Message = (SocketCall | SocketStream) & { readonly id: number };
type SocketRequest = {
  readonly message: Message;
  /** The input of a call as JSON, or "" for none. */
  readonly inputText: string;
  readonly ctx: ApiContext;
  /** Aborts when the client stops the request or disconnects. A stream also stops when the connection is closing. */
  readonly signal: AbortSignal;
  readonly authenticate: (message: Message) => ApiContext;
  readonly responder: Responder;
  readonly logger: Logger;
};

export const isStream = (message: SocketCall | SocketStream): message is SocketStream =>
  message.type === 'subscription' || message.type === 'live-query';

/** Resolves when the last response has been queued. Charges the caller's CPU budget, and never rejects. */
export const runSocketRequest = async (request: SocketRequest): Promise<void> => {
  const { message, ctx, signal, responder } = request;
  const { id, path } = message;
  const requestId = randomHex(8);
  let measurement: Measurement | undefined;
  try {
    const account = requireServices(ctx).cpu.find(ctx.actor ?? ctx.from);
    if (account !== null) await account.pause(signal);
    measurement = account?.measure();
    const run = () => (isStream(message) ? relay(request, message, requestId) : respond(request, message, requestId));
    await (measurement?.run(run) ?? run());
  } catch (thrown) {
    if (!signal.aborted) {
      const error = fromTrpcError(thrown);
      logFailure(request.logger, error, { requestId, procedure: path });
      return responder.send({ type: 'error', id, problem: toProblem(error, requestId) });
    }
  } finally {
    measurement?.close();
  }
  if (!isStream(message)) return;
  if (ctx.closing.aborted) responder.send({ type: 'error', id, problem: toProblem(ctx.closing.reason, requestId) });
  else responder.send({ type: 'end', id });
};

const callProcedure = ({ message, signal }: SocketRequest, ctx: ApiContext, getRawInput: () => Promise<unknown>) =>
  callTRPCProcedure({
    router: appRouter,
    path: message.path,
    type: getType(message),
    signal,
    batchIndex: 0,
    ctx,
    getRawInput,
  });

const getType = ({ type }: Message) => (type === 'live-query' ? 'query' : type);

const requireProcedure = (message: Message): void => {
  if (getProcedureType(message.path) !== getType(message))
    throw new AppError('NOT_FOUND', {
      message: `there is no ${getType(message)} ${message.path}`,
      hint: 'Check the procedure name, and make sure that the client and the server have the same version.',
    });
};

const respond = async (request: SocketRequest, call: SocketCall, requestId: string): Promise<void> => {
  const { message, inputText, responder } = request;
  requireProcedure(message);
  checkBodySize(call.path, Buffer.byteLength(inputText));
  const ctx = { ...request.ctx, requestId, idempotencyKey: parseIdempotencyKey(call.key) };
  releaseIdempotencyKeys(call.releasedKeys, ctx);
  const data: unknown = await callProcedure(
    request,
    ctx,
    lazy(async () => parseInput(inputText)),
  );
  if (responder.isCongested())
    throw new AppError('RATE_LIMITED', {
      message: 'the result was not sent, because too many earlier results are waiting for the client to read them',
      hint: 'Make fewer concurrent calls with large results.',
      data: { budget: 'openRequests', retryAfterSeconds: 1, outcome: 'unknown' },
    });
  responder.send({ type: 'result', id: message.id, data });
};

const parseInput = (text: string): unknown => {
  if (text === '') return undefined;
  const input = tryParseJson(text);
  if (input === undefined) throw new AppError('INVALID_INPUT', { message: 'the input is not valid JSON' });
  return input;
};

const relay = async (request: SocketRequest, stream: SocketStream, requestId: string): Promise<void> => {
  const { message, ctx, signal, responder } = request;
  const { id, path } = message;
  requireProcedure(message);
  const call = (current: ApiContext) => callProcedure(request, { ...current, requestId }, async () => stream.input);
  const events =
    stream.type === 'subscription'
      ? ((await call(ctx)) as AsyncIterable<unknown>)
      : followQuery({
          // The caller's credentials and roles can change between two runs.
          run: () => call(request.authenticate(message)),
          onFailure: (error) => logFailure(request.logger, error, { requestId, procedure: path }),
          onNextWrite: requireServices(ctx).onNextWrite,
          refreshMs: stream.refreshMs,
          clock: systemClock,
          signal,
        });
  responder.send({ type: 'open', id });
  for await (const event of events) {
    if (signal.aborted) return;
    const [eventId, data] = isTrackedEnvelope(event) ? event : [undefined, event];
    // A slow client slows down its sources.
    await new Promise<unknown>((resolve) => responder.send({ type: 'event', id, data, eventId }, () => resolve(null)));
  }
};
