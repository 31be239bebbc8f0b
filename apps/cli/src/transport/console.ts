// Connects the CLI to a VM's console or to a TCP tunnel over a WebSocket.

import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { CONSOLE_PING_MS, parseCloseError, splitIntoMessages } from '@quorate/client/console-socket';
import { toResponseError, unreachableError } from '@quorate/client/exchange';
import { tryParseJson } from '@quorate/core/text/json';
import type { Route } from './node-fetch';

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** A replica that sends no ping for this long is considered frozen or unreachable. */
const PING_TIMEOUT_MS = 2.5 * CONSOLE_PING_MS;

/** The callbacks and the abort signal of a console connection. */
export type ConsoleHandlers = {
  readonly signal: AbortSignal;
  /** Called when the console is open. `send` transmits keystrokes to the VM. */
  readonly onOpen?: (send: (bytes: Uint8Array) => void) => void;
  /** The data for a tunnel, which is read with backpressure. Its end is sent as an empty message. */
  readonly input?: Readable;
  /** Receives console output. Reading is paused until the returned promise resolves. */
  readonly onBytes: (bytes: Buffer) => Promise<void>;
};

/**
 * Opens the console's WebSocket and resolves when the server closes it normally.
 *
 * @throws The error with which the replica rejects or closes the connection, `DAEMON_UNREACHABLE` if the connection is
 *   lost, or the signal's reason.
 */
export const attachConsole = async (
  { url, origin, options }: Route,
  protocols: readonly string[],
  { signal, onOpen, onBytes, input }: ConsoleHandlers,
): Promise<void> => {
  const { WebSocket } = await import('ws');
  signal.throwIfAborted();
  const { socketPath } = options;
  const address = socketPath === undefined ? url : `ws+unix:${socketPath}:${url.slice(new URL(url).origin.length)}`;
  const socket = new WebSocket(address, [...protocols], {
    ...(options as object),
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    perMessageDeflate: false,
  });
  const pingTimer = setTimeout(() => (socket.isPaused ? pingTimer.refresh() : socket.terminate()), PING_TIMEOUT_MS);
  // A paused socket reads no pings, so unsolicited pongs show the replica that this client is alive (RFC 6455, 5.5.3).
  const pongTimer = setTimeout(() => {
    if (socket.isPaused) socket.pong();
    pongTimer.refresh();
  }, CONSOLE_PING_MS);
  const sendAll = async (source: Readable): Promise<void> => {
    for await (const bytes of source.iterator({ destroyOnReturn: false }))
      for (const message of splitIntoMessages(bytes)) await new Promise((sent) => socket.send(message, sent));
    socket.send(Buffer.alloc(0));
  };
  const disconnect = (): void => socket.terminate();
  signal.addEventListener('abort', disconnect, { once: true });
  try {
    await new Promise<void>((resolve, reject) => {
      socket.on('error', (cause) => reject(unreachableError(origin, 'connection lost', cause)));
      socket.once('unexpected-response', (_request, response) => {
        text(response).then(
          (body) =>
            reject(
              toResponseError(new Response(body, { status: response.statusCode ?? 502 }), tryParseJson(body), origin),
            ),
          reject,
        );
      });
      socket.once('open', () =>
        onOpen?.((bytes) => {
          for (const message of splitIntoMessages(bytes)) socket.send(message);
        }),
      );
      if (input !== undefined) socket.once('open', () => void sendAll(input).catch(reject));
      socket.on('ping', () => pingTimer.refresh());
      socket.on('message', (bytes: Buffer) => {
        socket.pause();
        onBytes(bytes).then(() => socket.resume(), reject);
      });
      socket.once('close', (status, reason) =>
        status === 1_000
          ? resolve()
          : reject(parseCloseError(status, String(reason)) ?? unreachableError(origin, 'connection lost')),
      );
    });
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  } finally {
    clearTimeout(pingTimer);
    clearTimeout(pongTimer);
    signal.removeEventListener('abort', disconnect);
    disconnect();
  }
};
