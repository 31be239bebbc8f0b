/** Serves a client's subscriptions and live queries on one WebSocket. See "The WebSocket" in ../DESIGN.md. */
import {
  type ClientMessage,
  REFRESH_MS,
  type ServerMessage,
  SOCKET_PATH,
  type SocketRequest,
} from '@quorate/core/api/socket';
import { AppError } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { PROJECT_HEADER } from '@quorate/core/resources/names';
import { tryParseJson } from '@quorate/core/text/json';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { callTRPCProcedure, isTrackedEnvelope } from '@trpc/server';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { WebSocket } from 'ws';
import * as z from 'zod';
import type { Measurement } from '../../platform/budgets/thread-meter';
import type { ApiContext } from '../../platform/rpc/init';
import { requireServices } from '../../platform/rpc/mutation-middleware';
import { fromTrpcError } from '../../platform/rpc/trpc-error';
import { getProcedureType } from '../call-procedure';
import { appRouter, PULSE_MS } from '../router';
import { BODY_LIMIT_BYTES } from './app';
import { followQuery } from './live-query';
import { logFailure } from './problem-reply';
import type { Upgrades } from './upgrades';

type SocketDeps = {
  readonly context: (request: FastifyRequest) => Promise<ApiContext>;
  readonly upgrades: Upgrades;
  /** Returns true for a request from another site. Browsers do not apply CORS to WebSockets. */
  readonly isForeign: (request: FastifyRequest) => boolean;
  readonly logger: Logger;
};
type Connection = SocketDeps & {
  readonly request: FastifyRequest;
  /** Resolves when the message has left the process, so that a slow client slows down its sources. */
  readonly send: (message: ServerMessage) => Promise<void>;
};
type Admitted = Measurement & { readonly ctx: ApiContext };

/** A page of the dashboard needs about twenty. */
const MAX_OPEN = 128;
/** After three pings without a pong, or without an open request, the connection is closed. */
const PING_MS = 10_000;
const MAX_MISSED_PINGS = 3;
/** The close code of RFC 6455 for a message that violates the protocol. */
const POLICY_VIOLATION = 1_008;

const requestFields = {
  id: z.number(),
  path: z.string().max(200),
  input: z.unknown().optional(),
  token: z.string().max(4_096),
  project: z.string().max(200).optional(),
};
const MessageSchema: z.ZodType<ClientMessage> = z.discriminatedUnion('type', [
  z.object({ type: z.literal('stop'), id: z.number() }),
  z.object({ type: z.literal('subscription'), ...requestFields }),
  z.object({
    type: z.literal('live-query'),
    refreshMs: z.number().min(REFRESH_MS.min).max(REFRESH_MS.max),
    ...requestFields,
  }),
]);

export const registerApiSocket = (fastify: FastifyInstance, deps: SocketDeps): void => {
  fastify.get(SOCKET_PATH, async (request, reply) => {
    if (deps.isForeign(request))
      throw new AppError('CROSS_SITE', { message: 'cross-site requests cannot open the WebSocket' });
    if (!deps.upgrades.isUpgrade(request))
      throw new AppError('INVALID_INPUT', {
        message: 'this endpoint requires a WebSocket connection',
        hint: 'Make the proxy in front of Quorate pass the Upgrade header.',
      });
    await deps.upgrades.accept(reply, { maxPayload: BODY_LIMIT_BYTES }, (socket) => serve(socket, request, deps));
  });
};

const serve = (socket: WebSocket, request: FastifyRequest, deps: SocketDeps): void => {
  const open = new Map<number, AbortController>();
  /** A stop can cross the end of its request, but must not become a message that no budget counts. */
  let stopsLeft = 0;
  const send: Connection['send'] = (message) =>
    new Promise((resolve) => socket.send(JSON.stringify(message), () => resolve()));
  const connection = { ...deps, request, send };

  const start = async (message: SocketRequest, stop: AbortController): Promise<void> => {
    const { id, path } = message;
    let admitted: Admitted | undefined;
    try {
      admitted = await admit(connection, message, stop.signal);
      const { ctx, run } = admitted;
      await run(() => relay(connection, message, { ctx, signal: stop.signal }));
    } catch (thrown) {
      if (stop.signal.aborted) return;
      const error = fromTrpcError(thrown);
      logFailure(deps.logger, error, { requestId: request.id, procedure: path });
      await send({ type: 'error', id, problem: toProblem(error, request.id) });
      // No budget covers this caller, so its next attempt must pass the limits of a new HTTP request.
      if (admitted === undefined) socket.close(POLICY_VIOLATION, error.code);
    } finally {
      admitted?.close();
      stop.abort('ended');
      open.delete(id);
    }
  };

  socket.on('message', (bytes: Buffer) => {
    if (socket.readyState !== socket.OPEN) return;
    const { data: message } = MessageSchema.safeParse(tryParseJson(bytes.toString()));
    stopsLeft += message?.type === 'stop' ? -1 : 1;
    if (message?.type === 'stop' && stopsLeft >= 0) return open.get(message.id)?.abort('stopped');
    if (message === undefined || message.type === 'stop' || open.has(message.id) || open.size >= MAX_OPEN)
      return socket.close(POLICY_VIOLATION, 'invalid message, or too many open requests');
    const stop = new AbortController();
    open.set(message.id, stop);
    void start(message, stop);
  });
  const closed = new AbortController();
  // On an error, the WebSocket closes itself with a suitable status code.
  socket.on('error', () => undefined);
  socket.once('close', () => {
    for (const controller of [closed, ...open.values()]) controller.abort('closed');
  });
  // The loop rejects when the socket has closed.
  keepAlive(socket, () => open.size > 0, closed.signal).catch(() => undefined);
};

/** Authenticates the message like an HTTP request that has the handshake's other headers. */
const authenticate = ({ context, request }: Connection, { token, project }: SocketRequest): Promise<ApiContext> => {
  const headers = { ...request.headers, authorization: `Bearer ${token}`, [PROJECT_HEADER]: project };
  return context(Object.create(request, { headers: { value: headers } }));
};

/** Applies the budgets of an HTTP request. Throws unless the message has valid credentials. */
const admit = async (connection: Connection, message: SocketRequest, signal: AbortSignal): Promise<Admitted> => {
  const ctx = await authenticate(connection, message);
  const { budgets, cpu } = requireServices(ctx);
  if (ctx.actor === null)
    throw ctx.authError ?? new AppError('UNAUTHENTICATED', { message: 'authentication is required' });
  budgets.admitHttpRequest(ctx.actor);
  const account = cpu.find(ctx.actor);
  await account?.pause(signal);
  return { ctx, ...(account?.measure() ?? { run: (work) => work(), close: () => undefined }) };
};

const relay = async (
  connection: Connection,
  message: SocketRequest,
  { ctx, signal }: { readonly ctx: ApiContext; readonly signal: AbortSignal },
): Promise<void> => {
  const { id, path, input } = message;
  const type = message.type === 'live-query' ? 'query' : 'subscription';
  if (getProcedureType(path) !== type) throw new AppError('NOT_FOUND', { message: `there is no ${type} ${path}` });
  const call = (callContext: ApiContext): Promise<unknown> =>
    callTRPCProcedure({
      router: appRouter,
      path,
      type,
      signal,
      batchIndex: 0,
      ctx: callContext,
      getRawInput: async () => input,
    });
  const events =
    message.type === 'subscription'
      ? ((await call(ctx)) as AsyncIterable<unknown>)
      : followQuery({
          // The caller's credentials and roles can change between two runs.
          run: async () => call(await authenticate(connection, message)),
          onFailure: (error) => logFailure(connection.logger, error, { requestId: ctx.requestId, procedure: path }),
          onNextWrite: requireServices(ctx).onNextWrite,
          refreshMs: message.refreshMs,
          clock: systemClock,
          signal,
        });
  await connection.send({ type: 'open', id });
  for await (const event of events) {
    if (signal.aborted) return;
    const [eventId, data] = isTrackedEnvelope(event) ? event : [undefined, event];
    await connection.send({ type: 'event', id, data, eventId });
  }
  if (!signal.aborted) await connection.send({ type: 'end', id });
};

/** Sends pulses, by which the client notices a silent replica, and closes a dead or an unused connection. */
const keepAlive = async (socket: WebSocket, isInUse: () => boolean, closed: AbortSignal): Promise<void> => {
  let missedPings = 0;
  socket.on('pong', () => {
    if (isInUse()) missedPings = 0;
  });
  for (let pulses = 1; missedPings <= MAX_MISSED_PINGS; pulses += 1) {
    await systemClock.sleep(PULSE_MS, closed);
    if (isInUse() && socket.bufferedAmount === 0) socket.send('{"type":"pulse"}');
    if (pulses % (PING_MS / PULSE_MS) !== 0) continue;
    missedPings += 1;
    socket.ping();
  }
  socket.terminate();
};
