/**
 * Carries all streams to a replica on one WebSocket. If that cannot be opened, for example because a proxy blocks it, a
 * subscription uses server-sent events and a live query polls.
 */
import { type ClientMessage, type LiveResult, type ServerMessage, SOCKET_PATH } from '@quorate/core/api/socket';
import { isAppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import {
  openStream,
  problemToError,
  type RequestTarget,
  type ServerEvent,
  type StreamRequest,
  sendRequest,
  unreachableError,
} from './exchange';
import { onAbort } from './on-abort';
import type { ClientPorts, ClientSocket } from './ports';

/** Yields the events of one stream from one replica. The end of the stream is an error, as for `openStream`. */
export type OpenStream = (stream: StreamRequest, target: RequestTarget) => AsyncGenerator<ServerEvent, never>;

/** Receives the messages with its ID, undefined for other data, and null when the connection has closed. */
type Receiver = (message: ServerMessage | undefined | null) => void;
type Connection = {
  /** Resolves to false if the handshake fails. */
  readonly isOpen: Promise<boolean>;
  readonly send: (message: ClientMessage) => void;
  /** Returns a function that removes the receiver. */
  readonly add: (id: number, receiver: Receiver) => () => void;
};

const HANDSHAKE_TIMEOUT_MS = 5_000;
/** An unused connection stays open for the streams of the next page. */
const LINGER_MS = 2_000;
/** After a failed handshake with a replica that does respond to HTTP, the next attempt waits this long. */
const BLOCKED_MS = 60_000;
/** `followStream` handles these errors, so they end a polled query as they end a live one. */
const FINAL_CODES = ['DAEMON_UNREACHABLE', 'UNAUTHENTICATED', 'SESSION_EXPIRED', 'RATE_LIMITED', 'STOPPING'];

export const createStreamOpener = (ports: ClientPorts): OpenStream => {
  const connections = new Map<string, Connection>();
  const blockedUntilMs = new Map<string, number>();
  let lastId = 0;
  const getConnection = (url: string): Connection | undefined => {
    if (ports.openSocket === undefined || ports.monotonic() < (blockedUntilMs.get(url) ?? 0)) return undefined;
    if (!connections.has(url)) {
      const socket = ports.openSocket(url.replace(/^http/, 'ws') + SOCKET_PATH);
      connections.set(
        url,
        connect(socket, () => connections.delete(url)),
      );
    }
    return connections.get(url);
  };
  return async function* (stream, target) {
    const connection = target.token === null ? undefined : getConnection(target.url);
    lastId += 1;
    if (connection !== undefined) yield* readSocket(connection, { ...stream, id: lastId }, target);
    const onOpen = (): void => {
      if (connection !== undefined) blockedUntilMs.set(target.url, ports.monotonic() + BLOCKED_MS);
      stream.onOpen();
    };
    return yield* (stream.refreshMs === undefined ? openStream : poll)(ports, { ...stream, onOpen }, target);
  };
};

const connect = (socket: ClientSocket, onClosed: () => void): Connection => {
  const receivers = new Map<number, Receiver>();
  let isClosed = false;
  let settle = (_isOpen: boolean): void => undefined;
  const isOpen = new Promise<boolean>((resolve) => {
    settle = resolve;
  });
  // A silent replica never completes the closing handshake, so the connection counts as closed immediately.
  const close = (): void => {
    if (isClosed) return;
    isClosed = true;
    for (const timer of [handshakeTimer, lingerTimer]) clearTimeout(timer);
    onClosed();
    settle(false);
    socket.close();
    for (const receiver of receivers.values()) receiver(null);
  };
  const handshakeTimer = setTimeout(close, HANDSHAKE_TIMEOUT_MS);
  let lingerTimer: ReturnType<typeof setTimeout> | undefined;
  socket.addEventListener('open', () => {
    clearTimeout(handshakeTimer);
    settle(true);
  });
  for (const type of ['close', 'error'] as const) socket.addEventListener(type, close);
  socket.addEventListener('message', ({ data }) => {
    const message = tryParseJson(String(data)) as ServerMessage | undefined;
    const id = message !== undefined && 'id' in message ? message.id : null;
    for (const [key, receiver] of receivers) receiver(key === id ? message : undefined);
  });
  return {
    isOpen,
    send: (message) => void (isClosed || socket.send(JSON.stringify(message))),
    add: (id, receiver) => {
      clearTimeout(lingerTimer);
      receivers.set(id, receiver);
      return () => {
        receivers.delete(id);
        if (receivers.size === 0 && !isClosed) lingerTimer = setTimeout(close, LINGER_MS);
      };
    },
  };
};

/** Returns without an event if the handshake fails. */
async function* readSocket(
  connection: Connection,
  { id, path, input, refreshMs, onOpen, onBytes }: StreamRequest & { readonly id: number },
  { url, token, project, signal }: RequestTarget,
): AsyncGenerator<ServerEvent, void> {
  const queue: (ServerMessage | null)[] = [];
  let wake = (): void => undefined;
  const next = () =>
    new Promise<void>((resolve) => {
      wake = resolve;
    });
  const remove = connection.add(id, (message) => {
    if (message !== null) onBytes();
    if (message === undefined) return;
    queue.push(message);
    wake();
  });
  const unsubscribe = onAbort(signal, () => wake());
  let isSent = false;
  try {
    signal.throwIfAborted();
    const isOpen = await Promise.race([connection.isOpen, next()]);
    signal.throwIfAborted();
    if (isOpen !== true) return;
    const type =
      refreshMs === undefined ? { type: 'subscription' as const } : { type: 'live-query' as const, refreshMs };
    connection.send({ ...type, id, path, input, token: token ?? '', project: project || undefined });
    isSent = true;
    for (; ; signal.throwIfAborted()) {
      const message = queue.shift();
      if (message === undefined) await next();
      else if (message === null) throw unreachableError(url, 'connection lost');
      else if (message.type === 'error') throw problemToError(message.problem, null);
      else if (message.type === 'end') throw unreachableError(url, 'ended');
      else if (message.type === 'event') yield message;
      else onOpen();
    }
  } finally {
    if (isSent) connection.send({ type: 'stop', id });
    unsubscribe();
    remove();
  }
}

async function* poll(
  ports: ClientPorts,
  { path, input, refreshMs = 0, onOpen, onBytes }: StreamRequest,
  target: RequestTarget,
): AsyncGenerator<ServerEvent, never> {
  for (;;) {
    const result: LiveResult = await sendRequest(ports, { kind: 'query', path, input, key: null }, target).then(
      (data) => ({ data }),
      (error: unknown) =>
        isAppError(error) && !FINAL_CODES.includes(error.code) ? { errorCode: error.code } : Promise.reject(error),
    );
    onOpen();
    yield { data: result };
    // Waiting for the next poll is not silence of the replica.
    for (let leftMs = refreshMs; leftMs > 0; leftMs -= 10_000) {
      onBytes();
      await ports.sleep(Math.min(leftMs, 10_000), target.signal);
      target.signal.throwIfAborted();
    }
  }
}
