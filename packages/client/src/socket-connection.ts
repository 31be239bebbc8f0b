/** The client's end of one WebSocket to one replica. `socket.ts` decides when to use it. */
import type { ServerMessage, SocketCall, SocketResponse, SocketStream } from '@quorate/core/api/socket';
import { tryParseJson } from '@quorate/core/text/json';
import type { ClientPorts, ClientSocket } from './ports';

/**
 * What a request learns. `pulse` means that the replica is alive. After `declined`, the replica has not started the
 * request and never will. After `lost` and `stalled`, the outcome is unknown.
 */
export type Notice =
  | SocketResponse
  | { readonly type: 'pulse' | 'lost' | 'stalled' }
  | { readonly type: 'declined'; readonly isBlocked: boolean };
type Receiver = (notice: Notice) => void;

export type SocketConnection = {
  /** Returns false if the connection accepts no new requests. Such a connection closes after its last request. */
  readonly isUsable: () => boolean;
  readonly isOpen: () => boolean;
  readonly countOpen: () => number;
  /** Sends a request, at the latest after the handshake. Returns a function that stops the request if it is open. */
  readonly start: (request: SocketCall | SocketStream, inputText: string, receiver: Receiver) => () => void;
};

type ConnectionOptions = Pick<ClientPorts, 'monotonic'> & {
  /** A handshake that fails or takes longer declines all requests with `isBlocked`. */
  readonly handshakeTimeoutMs: number;
  /** Overrides the silence after which a connection with open requests is replaced. */
  readonly stalledMs?: number | undefined;
  /**
   * Called repeatedly while the connection is silent. It opens another connection, and returns true once that works.
   * Until then, the replica may only be slow, so the requests keep waiting.
   */
  readonly replace: (stalledMs: number | undefined) => boolean;
};

/** A replica sends a pulse twice a second, so a connection that is silent for this long may be dead. */
const SILENT_MS = 5_000;
/** Every message is a heartbeat, but the open requests are not notified more often than this. */
const NOTIFY_MS = 250;

/**
 * A connection with open requests is replaced after this much silence. A worker's lease can be as short as five seconds.
 * Without `countBytes`, a large message on a slow link looks like silence too.
 */
const STALLED_MS = { withBytes: 2_000, withoutBytes: 5_000 } as const;
/** Silence is counted in ticks, so that the time in which this process is blocked or suspended does not count. */
const TICK_MS = 250;
/** A connection that stalls this soon has probably begun to receive the message on which its predecessor stalled. */
const YOUNG_MS = 1_000;

export const createSocketConnection = (
  socket: ClientSocket,
  { monotonic, handshakeTimeoutMs, replace, ...options }: ConnectionOptions,
): SocketConnection => {
  const receivers = new Map<number, Receiver>();
  /** The requests that wait for the handshake. */
  const unsent = new Map<number, string>();
  let isOpen = false;
  let isRetired = false;
  let lastId = 0;
  let receivedAtMs = monotonic();
  let openedAtMs = receivedAtMs;

  const retire = (): void => {
    isRetired = true;
    if (receivers.size === 0) socket.close();
  };
  const remove = (id: number): boolean => {
    const isRemoved = receivers.delete(id);
    if (receivers.size === 0) silence.stop();
    return isRemoved;
  };
  const stalledMs = options.stalledMs ?? STALLED_MS[socket.countBytes ? 'withBytes' : 'withoutBytes'];
  const silence = createSilenceTimer(socket, stalledMs, () => {
    if (!isOpen) return;
    retire();
    const mayBeSlowLink = !socket.countBytes && receivedAtMs - openedAtMs < YOUNG_MS;
    if (!replace(mayBeSlowLink ? 1.5 * stalledMs : undefined)) return;
    for (const id of receivers.keys()) finish(id, { type: 'stalled' });
  });
  const finish = (id: number, notice: Notice): void => {
    const receiver = receivers.get(id);
    if (!remove(id)) return;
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
    openedAtMs = receivedAtMs;
    silence.reset();
    for (const text of unsent.values()) socket.send(text);
    unsent.clear();
  });
  socket.addEventListener('message', ({ data }) => {
    silence.reset();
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
    isOpen: () => isOpen,
    countOpen: () => receivers.size,
    start: (request, inputText, receiver) => {
      lastId += 1;
      const id = lastId;
      const text = `${JSON.stringify({ id, ...request })}\n${inputText}`;
      if (receivers.size === 0) silence.start();
      receivers.set(id, receiver);
      if (isOpen) socket.send(text);
      else unsent.set(id, text);
      return () => {
        if (!remove(id)) return;
        if (!unsent.delete(id)) socket.send(JSON.stringify({ type: 'stop', id }));
        if (isRetired) retire();
      };
    },
  };
};

/** While it runs, the timer calls `onSilent` on each tick once nothing has arrived for `limitMs`. */
const createSilenceTimer = (socket: ClientSocket, limitMs: number, onSilent: () => void) => {
  let timer: ReturnType<typeof setInterval> | undefined;
  let silentMs = 0;
  let bytes = socket.countBytes?.();
  const tick = (): void => {
    const previousBytes = bytes;
    bytes = socket.countBytes?.();
    silentMs = bytes === previousBytes ? silentMs + TICK_MS : 0;
    if (silentMs >= limitMs) onSilent();
  };
  return {
    start: (): void => {
      timer = setInterval(tick, TICK_MS);
    },
    stop: (): void => clearInterval(timer),
    reset: (): void => {
      silentMs = 0;
    },
  };
};
