import { text } from 'node:stream/consumers';
import { CONSOLE_PING_MS, inMessages, readClose } from '@quorate/client/console-socket';
import { refusalOf, unreachable } from '@quorate/client/exchange';
import { readJson } from '@quorate/client/read-answer';
import type { Route } from './node-fetch';

const HANDSHAKE_MS = 10_000;
/** A replica that has sent no ping for so long is frozen, or cut off. */
const SILENCE_MS = 2.5 * CONSOLE_PING_MS;

export type ConsoleEnds = {
  readonly signal: AbortSignal;
  /** It is open: `send` takes what is typed. */
  readonly onOpen: (send: (bytes: Uint8Array) => void) => void;
  /** More comes when this has resolved. */
  readonly onBytes: (bytes: Buffer) => Promise<void>;
};

/** Holds the WebSocket of a console until the node ends it. Throws what the replica refuses or ends it with, DAEMON_UNREACHABLE, and the signal's reason. */
export const holdConsole = async (
  { url, origin, options }: Route,
  protocols: readonly string[],
  { signal, onOpen, onBytes }: ConsoleEnds,
): Promise<void> => {
  const { WebSocket } = await import('ws');
  signal.throwIfAborted();
  const { socketPath } = options;
  const address = socketPath === undefined ? url : `ws+unix:${socketPath}:${url.slice(new URL(url).origin.length)}`;
  const socket = new WebSocket(address, [...protocols], {
    ...(options as object),
    handshakeTimeout: HANDSHAKE_MS,
    perMessageDeflate: false,
  });
  const silence = setTimeout(() => (socket.isPaused ? silence.refresh() : socket.terminate()), SILENCE_MS);
  const leave = (): void => socket.terminate();
  signal.addEventListener('abort', leave, { once: true });
  try {
    await new Promise<void>((resolve, reject) => {
      socket.on('error', (cause) => reject(unreachable(origin, 'connection lost', cause)));
      socket.once('unexpected-response', (_request, answer) => {
        text(answer).then(
          (body) => reject(refusalOf(new Response(body, { status: answer.statusCode ?? 502 }), readJson(body), origin)),
          reject,
        );
      });
      socket.once('open', () =>
        onOpen((bytes) => {
          for (const message of inMessages(bytes)) socket.send(message);
        }),
      );
      socket.on('ping', () => silence.refresh());
      socket.on('message', (bytes: Buffer) => {
        socket.pause();
        onBytes(bytes).then(() => socket.resume(), reject);
      });
      socket.once('close', (status, reason) =>
        status === 1_000
          ? resolve()
          : reject(readClose(status, String(reason)) ?? unreachable(origin, 'connection lost')),
      );
    });
  } catch (error) {
    signal.throwIfAborted();
    throw error;
  } finally {
    clearTimeout(silence);
    signal.removeEventListener('abort', leave);
    leave();
  }
};
