/**
 * Carries the calls and streams for a replica on one WebSocket. Whatever that connection cannot take uses HTTP: a call
 * gets its own request, a subscription uses server-sent events, and a live query polls.
 */
import { type LiveResult, SOCKET_LIMITS, SOCKET_PATH } from '@quorate/core/api/socket';
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import {
  openStream,
  problemToError,
  type RequestTarget,
  type Send,
  type ServerEvent,
  type StreamRequest,
  sendRequest,
  toInputText,
  unreachableError,
} from './exchange';
import { STALLED } from './failure-reason';
import { onAbort } from './on-abort';
import type { ClientPorts } from './ports';
import { createResendingFetch } from './resend-lost';
import { isRetryableCode } from './retry';
import { createSocketConnection, type Notice, type SocketConnection } from './socket-connection';

/** Yields the events of one stream from one replica. The end of the stream is an error, as for `openStream`. */
export type OpenStream = (stream: StreamRequest, target: RequestTarget) => AsyncGenerator<ServerEvent, never>;

/** Calls wait for the handshake too, and a worker's lease can be as short as five seconds. */
const HANDSHAKE_TIMEOUT_MS = { streams: 5_000, calls: 2_000 } as const;
/** After a failed handshake with a replica that does respond to HTTP, the next attempt waits this long. */
const BLOCKED_MS = 60_000;
/** The rest of the replica's limits is for requests that were stopped, and that the replica still counts. */
const USABLE_SHARE = 0.75;
/** A character takes up to three bytes. */
const MAX_INPUT_CHARS = SOCKET_LIMITS.inputBytes / 3;
/** `followStream` handles these errors, so they end a polled query as they end a live one. */
const FINAL_CODES = ['DAEMON_UNREACHABLE', 'UNAUTHENTICATED', 'SESSION_EXPIRED', 'RATE_LIMITED', 'STOPPING'];

/** Unless `callsUseSocket` is true, only streams use the WebSocket. */
export const createTransport = (
  ports: ClientPorts,
  callsUseSocket: boolean,
): { send: Send; openStream: OpenStream } => {
  const connections = new Map<string, SocketConnection>();
  const blockedUntilMs = new Map<string, number>();
  const markBlocked = (url: string): void => void blockedUntilMs.set(url, ports.monotonic() + BLOCKED_MS);
  const handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS[callsUseSocket ? 'calls' : 'streams'];
  /** Returns the endpoint's usable connection, which may be new, or undefined if HTTP must be used. */
  const connect = (url: string, stalledMs?: number): SocketConnection | undefined => {
    const known = connections.get(url);
    if (known?.isUsable()) return known;
    if (ports.openSocket === undefined || ports.monotonic() < (blockedUntilMs.get(url) ?? 0)) return undefined;
    const socket = ports.openSocket(url.replace(/^http/, 'ws') + SOCKET_PATH);
    const replace = (nextStalledMs: number | undefined): boolean => connect(url, nextStalledMs)?.isOpen() ?? true;
    const { monotonic } = ports;
    connections.set(url, createSocketConnection(socket, { monotonic, handshakeTimeoutMs, stalledMs, replace }));
    return connections.get(url);
  };
  const findConnection = ({ url, token }: RequestTarget, maxOpen: number): SocketConnection | undefined => {
    const connection = token === null ? undefined : connect(url);
    return connection !== undefined && connection.countOpen() < USABLE_SHARE * maxOpen ? connection : undefined;
  };
  const fetchFor = createResendingFetch(ports);
  const sendOverHttp: Send = (request, target) => {
    const isRepeatable = request.kind === 'query' || request.key !== null;
    return sendRequest(isRepeatable ? { fetch: fetchFor(target) } : ports, request, target);
  };

  const sendAfterFailedHandshake: Send = async (request, target) => {
    try {
      const output = await sendOverHttp(request, target);
      markBlocked(target.url);
      return output;
    } catch (error) {
      if (isAppError(error) && !isRetryableCode(error.code)) markBlocked(target.url);
      throw error;
    }
  };
  const send: Send = (request, target) => {
    const connection = callsUseSocket ? findConnection(target, SOCKET_LIMITS.requests) : undefined;
    const inputText = connection && toInputText(request);
    if (connection === undefined || inputText === undefined || inputText.length > MAX_INPUT_CHARS)
      return sendOverHttp(request, target);
    return new Promise((resolve, reject) => {
      const { url, token, project, releasedKeys, signal } = target;
      signal.throwIfAborted();
      const call = {
        type: request.kind,
        path: request.path,
        token: token ?? '',
        project: project || undefined,
        key: request.key ?? undefined,
        releasedKeys: releasedKeys?.join(',') || undefined,
      };
      const stop = connection.start(call, inputText, (notice) => {
        if (notice.type === 'pulse') target.onPulse?.();
        else if (notice.type === 'result') resolve(notice.data);
        else if (notice.type === 'error') reject(problemToError(notice.problem, null));
        else if (notice.type !== 'declined') reject(toLostError(url, notice));
        else resolve(notice.isBlocked ? sendAfterFailedHandshake(request, target) : sendOverHttp(request, target));
      });
      // The signal belongs to this attempt alone, so the listener does not have to be removed.
      signal.addEventListener('abort', () => {
        stop();
        reject(signal.reason);
      });
    });
  };
  return {
    send,
    openStream: async function* (stream, target) {
      const connection = findConnection(target, SOCKET_LIMITS.streams);
      const isBlocked = connection !== undefined && (yield* readSocket(connection, stream, target)).isBlocked;
      const onOpen = (): void => {
        if (isBlocked) markBlocked(target.url);
        stream.onOpen();
      };
      const httpPorts = { ...ports, fetch: fetchFor(target) };
      return yield* (stream.refreshMs === undefined ? openStream : poll)(httpPorts, { ...stream, onOpen }, target);
    },
  };
};

const toLostError = (url: string, { type }: Notice): AppError => {
  if (type === 'stalled') return unreachableError(url, STALLED);
  return unreachableError(url, type === 'end' ? 'ended' : 'connection lost');
};

/** Returns without an event if the stream is declined. */
async function* readSocket(
  connection: SocketConnection,
  { path, input, refreshMs, onOpen, onBytes }: StreamRequest,
  { url, token, project, signal }: RequestTarget,
): AsyncGenerator<ServerEvent, { readonly isBlocked: boolean }> {
  const queue: Notice[] = [];
  let wake = (): void => undefined;
  const next = () =>
    new Promise<void>((resolve) => {
      wake = resolve;
    });
  const type = refreshMs === undefined ? { type: 'subscription' as const } : { type: 'live-query' as const, refreshMs };
  const request = { ...type, path, input, token: token ?? '', project: project || undefined };
  const stop = connection.start(request, '', (notice) => {
    if (notice.type === 'pulse') return onBytes();
    queue.push(notice);
    wake();
  });
  const unsubscribe = onAbort(signal, () => wake());
  try {
    for (;;) {
      signal.throwIfAborted();
      const notice = queue.shift();
      if (notice === undefined) await next();
      else if (notice.type === 'declined') return notice;
      else if (notice.type === 'event') yield notice;
      else if (notice.type === 'open') onOpen();
      else if (notice.type === 'error') throw problemToError(notice.problem, null);
      else throw toLostError(url, notice);
    }
  } finally {
    stop();
    unsubscribe();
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
