/** A client for the QEMU Machine Protocol (QMP), which exchanges one JSON message per line. */

import type { Socket } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { toQemuError } from '@quorate/core/vms/qemu-error';
import { raceAbort } from '@quorate/kit/abort';
import * as z from 'zod';

const MessageSchema = z.object({
  QMP: z.unknown().optional(),
  id: z.number().optional(),
  return: z.unknown().optional(),
  error: z.object({ desc: z.string() }).optional(),
  event: z.string().optional(),
  data: z.record(z.string(), z.unknown()).default({}),
});
type Message = z.infer<typeof MessageSchema>;
type Listener = (event: string, data: Message['data']) => void;

const MAX_LINE_LENGTH = 8 * 2 ** 20;
const RESPONSE_TIMEOUT_MS = 20_000;

/** `timeoutMs` defaults to 20 s. Use null for commands that can block QEMU indefinitely. */
type CommandOptions = {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number | null;
  /** Runs the command even while QEMU's main loop is blocked. The client must be opened with `allowsOutOfBand`. */
  readonly isOutOfBand?: boolean;
};

export type Qmp = {
  /**
   * Runs a command and returns its result. A command that timed out may still be executed.
   * @throws AppError `QEMU_FAILED` if QEMU rejects the command or has exited, or `TIMEOUT`.
   */
  readonly run: (
    command: string,
    args?: Readonly<Record<string, unknown>>,
    options?: CommandOptions,
  ) => Promise<unknown>;
  /**
   * Subscribes to events and returns an unsubscribe function. Subscribe before running a command, because its events
   * arrive before its response.
   */
  readonly listen: (listener: Listener) => () => void;
  /** Calls `check` immediately, after each event and every `everyMs`, until it returns a value other than null. */
  readonly until: <T>(
    check: () => Promise<T | null>,
    options: { readonly signal?: AbortSignal; readonly everyMs: number },
  ) => Promise<T>;
  /** Returns the number of messages that QEMU has sent, including responses that came too late. */
  readonly countMessages: () => number;
  /** Resolves when the connection is closed. */
  readonly closed: Promise<void>;
  readonly close: () => void;
};

const exitedError = (): AppError => new AppError('QEMU_FAILED', { message: 'QEMU has exited' });

/**
 * Creates a QMP client on a connected socket. Commands are queued until QEMU's greeting arrives, because a monitor that
 * is busy with another client would execute them at an arbitrary later time. A command that times out before the
 * greeting is therefore never sent, and the connection can safely wait for a frozen QEMU.
 */
export const openQmp = (socket: Socket, { allowsOutOfBand = false } = {}): Qmp => {
  const listeners = new Set<Listener>();
  const pending = new Map<number, { line: string; readonly settle: (response: Message | null) => void }>();
  let lastId = 0;
  let hasGreeting = false;
  let messageCount = 0;

  readMessages(socket, (message) => {
    messageCount += 1;
    if (message.event !== undefined) for (const listener of [...listeners]) listener(message.event, message.data);
    else if (message.id !== undefined) pending.get(message.id)?.settle(message);
    else if (message.QMP !== undefined) {
      hasGreeting = true;
      const negotiation = { execute: 'qmp_capabilities', ...(allowsOutOfBand && { arguments: { enable: ['oob'] } }) };
      socket.write([`${JSON.stringify(negotiation)}\n`, ...[...pending.values()].map(({ line }) => line)].join(''));
    }
  });
  const closed = new Promise<void>((resolve) =>
    socket.once('close', () => {
      for (const { settle } of [...pending.values()]) settle(null);
      for (const listener of [...listeners]) listener('CLOSED', {});
      resolve();
    }),
  );

  const run: Qmp['run'] = async (command, args = {}, { signal, timeoutMs = RESPONSE_TIMEOUT_MS, isOutOfBand } = {}) => {
    signal?.throwIfAborted();
    if (socket.destroyed) throw exitedError();
    lastId += 1;
    const id = lastId;
    const line = `${JSON.stringify({ [isOutOfBand ? 'exec-oob' : 'execute']: command, arguments: args, id })}\n`;
    let timer: NodeJS.Timeout | undefined;
    const responsePromise = new Promise<Message | null>((settle, reject) => {
      pending.set(id, { line, settle });
      if (timeoutMs !== null)
        timer = setTimeout(
          () => reject(new AppError('TIMEOUT', { message: `QEMU did not respond to the command "${command}"` })),
          timeoutMs,
        );
    });
    if (hasGreeting) socket.write(line);
    try {
      const response = await (signal === undefined ? responsePromise : raceAbort(responsePromise, signal));
      if (response === null) throw exitedError();
      if (response.error !== undefined)
        throw toQemuError(`QEMU rejected the command "${command}": ${response.error.desc}`);
      return response.return;
    } finally {
      clearTimeout(timer);
      pending.delete(id);
    }
  };

  const listen: Qmp['listen'] = (listener) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };

  const until: Qmp['until'] = async (check, { signal, everyMs }) => {
    for (;;) {
      let wake = (): void => undefined;
      const woken = new Promise<void>((resolve) => {
        wake = resolve;
      });
      const stop = listen(wake);
      const timer = setTimeout(wake, everyMs);
      try {
        const result = await check();
        if (result !== null) return result;
        if (socket.destroyed) throw exitedError();
        await (signal === undefined ? woken : raceAbort(woken, signal));
      } finally {
        stop();
        clearTimeout(timer);
      }
    }
  };

  return { run, listen, until, countMessages: () => messageCount, closed, close: () => void socket.destroy() };
};

/** Parses messages from the socket, and closes the socket on invalid input. */
const readMessages = (socket: Socket, onMessage: (message: Message) => void): void => {
  let rest = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_LENGTH) socket.destroy();
    for (const line of lines) {
      const message = parse(line);
      if (message === null) socket.destroy();
      else onMessage(message);
    }
  });
};

const parse = (line: string): Message | null => tryOrNull(() => MessageSchema.parse(JSON.parse(line)));
