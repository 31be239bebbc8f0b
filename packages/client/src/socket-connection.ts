/** The client's end of one WebSocket to one replica. `socket.ts` decides when to use it. */
import type { ServerMessage, SocketCall, SocketResponse, SocketStream } from '@quorate/core/api/socket';
import { tryParseJson } from '@quorate/core/text/json';
import type { ClientPorts, ClientSocket } from './ports';

/**
 * What a request learns. `pulse` means that the replica is alive. After `declined`, the replica has not started the
 * request and never will. After `lost`, the outcome is unknown.
 */
export type Notice =
  SocketResponse | { readonly type: 'pulse' | 'lost' } | { readonly type: 'declined'; readonly isBlocked: boolean };
type Receiver = (notice: Notice) => void;

export type SocketConnection = {
  /** Returns false if the connection accepts no new requests. Such a connection closes after its last request. */
  readonly isUsable: () => boolean;
  readonly countOpen: () => number;
  /** Sends a request, at the latest after the handshake. Returns a function that stops the request if it is open. */
  readonly start: (request: SocketCall | SocketStream, inputText: string, receiver: Receiver) => () => void;
};

/** A replica sends a pulse twice a second, so a connection that is silent for this long may be dead. */
const SILENT_MS = 5_000;
/** Every message is a heartbeat, but the open requests are not notified more often than this. */
const NOTIFY_MS = 250;

/** A handshake that fails, or takes longer than `handshakeTimeoutMs`, declines all requests with `isBlocked`. */
export const createSocketConnection = (
  socket: ClientSocket,
  { monotonic }: Pick<ClientPorts, 'monotonic'>,
  handshakeTimeoutMs: number,
): SocketConnection => {
  const receivers = new Map<number, Receiver>();
  /** The requests that wait for the handshake. */
  const unsent = new Map<number, string>();
  let isOpen = false;
  let isRetired = false;
  let lastId = 0;
  let receivedAtMs = monotonic();

  const retire = (): void => {
    isRetired = true;
    if (receivers.size === 0) socket.close();
  };
  const finish = (id: number, notice: Notice): void => {
    const receiver = receivers.get(id);
    if (!receivers.delete(id)) return;
    receiver?.(notice);
    if (isRetired) retire();
  };
  const onLost = (): void => {
    clearTimeout(handshakeTimer);
    unsent.clear();
    retire();
    for (const id of receivers.keys()) finish(id, isOpen ? { type: 'lost' } : { type: 'declined', isBlocked: true });
  };
  const handshakeTimer = setTimeout(onLost, handshakeTimeoutMs);
  for (const type of ['close', 'error'] as const) socket.addEventListener(type, onLost);
  socket.addEventListener('open', () => {
    clearTimeout(handshakeTimer);
    isOpen = true;
    receivedAtMs = monotonic();
    for (const text of unsent.values()) socket.send(text);
    unsent.clear();
  });
  socket.addEventListener('message', ({ data }) => {
    if (monotonic() - receivedAtMs >= NOTIFY_MS) {
      receivedAtMs = monotonic();
      for (const receiver of receivers.values()) receiver({ type: 'pulse' });
    }
    const message = tryParseJson(String(data)) as ServerMessage | undefined;
    if (!message || message.type === 'pulse') return;
    if (message.type === 'closing') {
      retire();
      for (const id of receivers.keys()) if (id > message.lastId) finish(id, { type: 'declined', isBlocked: false });
    } else if (message.type === 'open' || message.type === 'event') receivers.get(message.id)?.(message);
    else finish(message.id, message);
  });

  return {
    isUsable: () => {
      if (!isRetired && isOpen && monotonic() - receivedAtMs > SILENT_MS) retire();
      return !isRetired;
    },
    countOpen: () => receivers.size,
    start: (request, inputText, receiver) => {
      lastId += 1;
      const id = lastId;
      const text = `${JSON.stringify({ id, ...request })}\n${inputText}`;
      receivers.set(id, receiver);
      if (isOpen) socket.send(text);
      else unsent.set(id, text);
      return () => {
        if (!receivers.delete(id)) return;
        if (!unsent.delete(id)) socket.send(JSON.stringify({ type: 'stop', id }));
        if (isRetired) retire();
      };
    },
  };
};
