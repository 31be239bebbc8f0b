/** One conversation with a QEMU over its machine protocol: JSON, a line for each message. */
import type { Socket } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { z } from 'zod';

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

const LONGEST_LINE = 8 * 2 ** 20;
const ANSWER_MS = 20_000;

/** `timeoutMs`: 20 s unless given; null for what may keep QEMU from answering for any length of time. */
type How = { readonly signal?: AbortSignal; readonly timeoutMs?: number | null };

export type Qmp = {
  /** Throws QEMU_FAILED with its words, or because it has ended, and TIMEOUT. What was sent may still be done after that. */
  readonly run: (command: string, args?: Readonly<Record<string, unknown>>, how?: How) => Promise<unknown>;
  /** Events come before the answer to what caused them: listen first. Returns how to stop listening. */
  readonly listen: (listener: Listener) => () => void;
  /** Asks `look` now, after each event and every `everyMs`, until it answers something else than null. */
  readonly until: <T>(
    look: () => Promise<T | null>,
    how: { readonly signal?: AbortSignal; readonly everyMs: number },
  ) => Promise<T>;
  /** Resolves when the conversation is over. */
  readonly closed: Promise<void>;
  readonly close: () => void;
};

const ended = (): AppError => new AppError('QEMU_FAILED', { message: 'QEMU has exited' });

/**
 * Nothing is written before the greeting: a monitor that somebody else holds would carry it out when that one leaves, whenever that is. So a command that gives
 * up before then was never sent, and the connection may wait for a frozen QEMU for as long as it takes.
 */
export const openQmp = (socket: Socket): Qmp => {
  const listeners = new Set<Listener>();
  const waiting = new Map<number, { line: string; readonly settle: (answer: Message | null) => void }>();
  let lastId = 0;
  let isGreeted = false;

  readMessages(socket, (message) => {
    if (message.event !== undefined) for (const listener of [...listeners]) listener(message.event, message.data);
    else if (message.id !== undefined) waiting.get(message.id)?.settle(message);
    else if (message.QMP !== undefined) {
      isGreeted = true;
      socket.write(['{"execute":"qmp_capabilities"}\n', ...[...waiting.values()].map(({ line }) => line)].join(''));
    }
  });
  const closed = new Promise<void>((resolve) =>
    socket.once('close', () => {
      for (const { settle } of [...waiting.values()]) settle(null);
      for (const listener of [...listeners]) listener('CLOSED', {});
      resolve();
    }),
  );

  const run: Qmp['run'] = async (command, args = {}, { signal, timeoutMs = ANSWER_MS } = {}) => {
    signal?.throwIfAborted();
    if (socket.destroyed) throw ended();
    lastId += 1;
    const id = lastId;
    const line = `${JSON.stringify({ execute: command, arguments: args, id })}\n`;
    let timer: NodeJS.Timeout | undefined;
    const answered = new Promise<Message | null>((settle, reject) => {
      waiting.set(id, { line, settle });
      if (timeoutMs !== null)
        timer = setTimeout(
          () => reject(new AppError('TIMEOUT', { message: `QEMU did not respond to the command "${command}"` })),
          timeoutMs,
        );
    });
    if (isGreeted) socket.write(line);
    try {
      const answer = await (signal === undefined ? answered : raceAbort(answered, signal));
      if (answer === null) throw ended();
      if (answer.error !== undefined)
        throw new AppError('QEMU_FAILED', { message: `QEMU rejected the command "${command}": ${answer.error.desc}` });
      return answer.return;
    } finally {
      clearTimeout(timer);
      waiting.delete(id);
    }
  };

  const listen: Qmp['listen'] = (listener) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };

  const until: Qmp['until'] = async (look, { signal, everyMs }) => {
    for (;;) {
      let wake = (): void => undefined;
      const woken = new Promise<void>((resolve) => {
        wake = resolve;
      });
      const stop = listen(wake);
      const timer = setTimeout(wake, everyMs);
      try {
        const found = await look();
        if (found !== null) return found;
        if (socket.destroyed) throw ended();
        await (signal === undefined ? woken : raceAbort(woken, signal));
      } finally {
        stop();
        clearTimeout(timer);
      }
    }
  };

  return { run, listen, until, closed, close: () => void socket.destroy() };
};

/** What is not the protocol ends the conversation. */
const readMessages = (socket: Socket, take: (message: Message) => void): void => {
  let rest = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    const lines = (rest + chunk).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > LONGEST_LINE) socket.destroy();
    for (const line of lines) {
      const message = parse(line);
      if (message === null) socket.destroy();
      else take(message);
    }
  });
};

const parse = (line: string): Message | null => {
  try {
    return MessageSchema.parse(JSON.parse(line));
  } catch {
    return null;
  }
};
