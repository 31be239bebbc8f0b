/** Serves a client's calls and streams on one WebSocket. See "The WebSocket" in ../DESIGN.md. */
import {
  type ClientMessage,
  REFRESH_MS,
  type ServerMessage,
  SOCKET_LIMITS,
  SOCKET_PATH,
  type SocketCall,
  type SocketStream,
} from '@quorate/core/api/socket';
import { AppError } from '@quorate/core/errors/app-error';
import { PROJECT_HEADER } from '@quorate/core/resources/names';
import { tryParseJson } from '@quorate/core/text/json';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyRequest } from 'fastify';
import type { WebSocket } from 'ws';
import * as z from 'zod';
import type { ApiContext } from '../../platform/rpc/init';
import { PULSE_MS } from '../router';
import { type App, BODY_LIMIT_BYTES } from './app';
import { isStream, type Responder, runSocketRequest } from './socket-request';
import type { Upgrades } from './upgrades';

type SocketDeps = {
  /** Authenticates a request with the replica's copy of the access records. Throws for an invalid header. */
  readonly lookUpContext: (request: FastifyRequest) => ApiContext;
  readonly upgrades: Upgrades;
  /** Returns true for a request from another site. Browsers do not apply CORS to WebSockets. */
  readonly isForeign: (request: FastifyRequest) => boolean;
  readonly logger: Logger;
};
type Handshake = SocketDeps & { readonly app: App; readonly request: FastifyRequest };
type Request = (SocketCall | SocketStream) & { readonly id: number };

/** The messages of all open requests may be as long as the largest HTTP request. */
const MAX_OPEN_CHARS = 8 * 2 ** 20;
/** Above this, a call gets a short error instead of its result. At twice as much, the connection is cut. */
const MAX_UNSENT_BYTES = 16 * 2 ** 20;
const PING_MS = 10_000;
/** A connection is closed after this long without a request or without a pong. */
const IDLE_MS = 30_000;
/** The close code of RFC 6455. */
const GOING_AWAY = 1_001;

const target = { id: z.number(), path: z.string().max(200), token: z.string(), project: z.string().optional() };
const stream = { ...target, input: z.unknown().optional() };
const MessageSchema: z.ZodType<ClientMessage> = z.discriminatedUnion('type', [
  z.object({ type: z.literal('stop'), id: z.number() }),
  z.object({
    type: z.enum(['query', 'mutation']),
    ...target,
    key: z.string().optional(),
    releasedKeys: z.string().optional(),
  }),
  z.object({ type: z.literal('subscription'), ...stream }),
  z.object({ type: z.literal('live-query'), ...stream, refreshMs: z.number().min(REFRESH_MS.min).max(REFRESH_MS.max) }),
]);

export const registerApiSocket = (app: App, deps: SocketDeps): void => {
  app.fastify.get(SOCKET_PATH, async (request, reply) => {
    if (deps.isForeign(request))
      throw new AppError('CROSS_SITE', { message: 'cross-site requests cannot open the WebSocket' });
    if (!deps.upgrades.isUpgrade(request))
      throw new AppError('INVALID_INPUT', {
        message: 'this endpoint requires a WebSocket connection',
        hint: 'Make the proxy in front of Quorate pass the Upgrade header.',
      });
    const maxPayload = BODY_LIMIT_BYTES + SOCKET_LIMITS.inputBytes;
    await deps.upgrades.accept(reply, { maxPayload }, (socket) => serve(socket, { ...deps, app, request }));
  });
};

const serve = (socket: WebSocket, handshake: Handshake): void => {
  const { app, request, logger } = handshake;
  const calls = new Map<number, AbortController>();
  const streams = new Map<number, AbortController>();
  const responder = createResponder(socket, handshake);
  const authenticate = createAuthenticator(handshake);
  let lastId = 0;
  let lastContext: ApiContext | undefined;
  let usedAtMs = systemClock.monotonic();
  let openChars = 0;
  let isClosing = false;
  /** Bounds the messages that no budget counts. Each request earns one stop, which can cross its response. */
  let unpaidMessagesLeft = 0;

  /** Starts no further request, ends the streams, and closes the connection when the calls have finished. */
  const close = (): void => {
    if (!isClosing) {
      isClosing = true;
      unpaidMessagesLeft = 2 * SOCKET_LIMITS.requests;
      responder.send({ type: 'closing', lastId });
      for (const stop of streams.values()) stop.abort('closing');
    }
    if (calls.size + streams.size === 0) socket.close(GOING_AWAY);
  };
  const hasCapacity = (message: Request, chars: number): boolean =>
    calls.size + streams.size < SOCKET_LIMITS.requests &&
    (streams.size < SOCKET_LIMITS.streams || !isStream(message)) &&
    openChars + chars <= MAX_OPEN_CHARS;

  const start = async (message: Request, text: string, inputText: string): Promise<void> => {
    const ctx = message.id > lastId && hasCapacity(message, text.length) ? admit(authenticate, message) : null;
    if (ctx === null) return close();
    if (lastId === 0) app.markBusy(request);
    lastId = message.id;
    lastContext = ctx;
    unpaidMessagesLeft += 1;
    const open = isStream(message) ? streams : calls;
    const stop = new AbortController();
    open.set(message.id, stop);
    openChars += text.length;
    const { signal } = stop;
    await runSocketRequest({ message, inputText, ctx, signal, authenticate, responder, logger });
    if (open === streams) stop.abort('ended');
    open.delete(message.id);
    openChars -= text.length;
    usedAtMs = systemClock.monotonic();
    if (isClosing) close();
  };

  socket.on('message', (bytes: Buffer) => {
    if (socket.readyState !== socket.OPEN) return;
    if (socket.bufferedAmount > 2 * MAX_UNSENT_BYTES) return socket.terminate();
    const text = bytes.toString();
    const { message, inputText } = parseMessage(text);
    if (message !== undefined && message.type !== 'stop' && !isClosing) return void start(message, text, inputText);
    unpaidMessagesLeft -= 1;
    if (message?.type === 'stop') (calls.get(message.id) ?? streams.get(message.id))?.abort(createStopReason());
    if (isClosing && unpaidMessagesLeft < 0) socket.terminate();
    else if (message === undefined || unpaidMessagesLeft < 0) close();
  });
  const closed = new AbortController();
  app.closing.addEventListener('abort', close);
  if (app.closing.aborted) close();
  // On an error, the WebSocket closes itself with a suitable status code.
  socket.on('error', () => undefined);
  socket.once('close', () => {
    app.closing.removeEventListener('abort', close);
    const reason = createStopReason();
    for (const controller of [closed, ...calls.values(), ...streams.values()]) controller.abort(reason);
  });
  const closeIfUnused = (): void => {
    // Each stream checks its own credentials, and reports why it ends.
    if (streams.size > 0) return;
    const isIdle = calls.size === 0 && systemClock.monotonic() - usedAtMs > IDLE_MS;
    if (isIdle || lastContext?.recheck()) close();
  };
  // The loop rejects when the socket has closed.
  keepAlive(socket, closeIfUnused, closed.signal).catch(() => undefined);
};

/** Procedures get the same reason when an HTTP client disconnects. */
const createStopReason = (): Error => new DOMException('the client disconnected', 'AbortError');

/** Parses the first line. `message` is undefined if that line is invalid. */
const parseMessage = (text: string) => {
  const end = text.indexOf('\n');
  const line = end === -1 ? text : text.slice(0, end);
  const message = line.length > BODY_LIMIT_BYTES ? undefined : MessageSchema.safeParse(tryParseJson(line)).data;
  return { message, inputText: text.slice(line.length + 1) };
};

type Authenticate = (message: Request) => ApiContext;

/** Returns a function that authenticates a message like an HTTP request that has the handshake's other headers. */
const createAuthenticator = ({ request, lookUpContext }: Handshake): Authenticate => {
  let last: { readonly token: string; readonly project?: string; readonly request: FastifyRequest } | undefined;
  return ({ token, project }) => {
    if (last?.token !== token || last.project !== project) {
      const headers = { ...request.headers, authorization: `Bearer ${token}`, [PROJECT_HEADER]: project };
      last = { token, project, request: Object.create(request, { headers: { value: headers } }) };
    }
    return lookUpContext(last.request);
  };
};

/**
 * Returns the context of a message that has valid credentials and is within the budget for HTTP requests, or else null.
 * The client then repeats the request over HTTP, where it gets the reason and counts toward the limits of its address.
 */
const admit = (authenticate: Authenticate, message: Request): ApiContext | null => {
  try {
    const ctx = authenticate(message);
    if (ctx.services === null || ctx.actor === null) return null;
    ctx.services.budgets.admitHttpRequest(ctx.actor);
    return ctx;
  } catch {
    return null;
  }
};

/** The messages of one tick share a write, because a system call costs more than a small call. */
const createResponder = (socket: WebSocket, { request }: Handshake): Responder => {
  const connection = request.raw.socket;
  const uncork = (): void => connection.uncork();
  return {
    send: (message: ServerMessage, onSent) => {
      if (connection.writableCorked === 0) {
        connection.cork();
        process.nextTick(uncork);
      }
      socket.send(JSON.stringify(message), onSent);
    },
    isCongested: () => socket.bufferedAmount > MAX_UNSENT_BYTES,
  };
};

/** Sends pulses, by which the client notices a silent replica, and cuts a connection whose client is silent. */
const keepAlive = async (socket: WebSocket, onPulse: () => void, closed: AbortSignal): Promise<void> => {
  let missedPings = 0;
  socket.on('pong', () => {
    missedPings = 0;
  });
  for (let pulses = 1; missedPings <= IDLE_MS / PING_MS; pulses += 1) {
    await systemClock.sleep(PULSE_MS, closed);
    if (socket.bufferedAmount === 0) socket.send('{"type":"pulse"}');
    onPulse();
    if (pulses % (PING_MS / PULSE_MS) !== 0) continue;
    missedPings += 1;
    socket.ping();
  }
  socket.terminate();
};
