/**
 * A client for the QEMU guest agent (`qemu-ga`), which runs inside the guest. The guest is untrusted, so every response
 * is limited in size and time, and is validated. Protocol: https://www.qemu.org/docs/master/interop/qemu-ga-ref.html
 */
import { randomInt } from 'node:crypto';
import type { Socket } from 'node:net';
import { basename } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import * as z from 'zod';
import type { Qmp } from './qmp';
import { connectSocket } from './sockets';

/** The limit for all responses of one session. A host with 1,000 containers lists about 500 KiB of interfaces. */
const MAX_SESSION_BYTES = 2 ** 20;
/** Earlier sessions leave a few responses behind. Each one costs a parse, which is slow if it fails. */
const MAX_STALE_RESPONSES = 1_000;
const RESPONSE_TIMEOUT_MS = 10_000;
const MAX_ERROR_LENGTH = 200;
/** This byte is invalid in JSON. It resets the agent's parser, and it precedes the response to a synchronization. */
const DELIMITER = '\xff';

const ResponseSchema = z.union([
  z.object({ error: z.object({ desc: z.string() }) }),
  z.object({ return: z.unknown() }),
]);
const ChardevsSchema = z.array(z.object({ filename: z.string(), 'frontend-open': z.boolean() }));

type CommandOptions = { readonly args?: Readonly<Record<string, unknown>>; readonly timeoutMs?: number };

/**
 * Runs one command and returns its validated result. Commands must not overlap. A command that timed out may still be
 * executed, and the session cannot be used afterward.
 *
 * @throws AppError `UNSUPPORTED` if the agent rejects the command, `QEMU_FAILED` if its response is invalid, or a
 *   `TimeoutError`.
 */
export type RunGuestCommand = <S extends z.ZodType>(
  command: string,
  result: S,
  options?: CommandOptions,
) => Promise<z.output<S>>;

/**
 * Asks QEMU whether a process in the guest has opened the channel on this socket. The guest is not involved, so a guest
 * without an agent causes no waiting. `missing` means that the VM has no such channel.
 */
export const queryGuestAgentChannel = async (qmp: Qmp, socketPath: string): Promise<'open' | 'closed' | 'missing'> => {
  const chardevs = ChardevsSchema.parse(await qmp.run('query-chardev'));
  const channel = chardevs.find(({ filename }) => filename.includes(`unix:${basename(socketPath)}`));
  if (channel === undefined) return 'missing';
  return channel['frontend-open'] ? 'open' : 'closed';
};

/**
 * Connects to the guest agent, runs `work` and disconnects. The channel serves one client at a time. It may hold parts
 * of an earlier session, which are discarded first.
 *
 * @throws The errors of {@link RunGuestCommand}, or the system error of the connection.
 */
export const withGuestAgent = async <T>(
  socketPath: string,
  signal: AbortSignal,
  work: (run: RunGuestCommand) => Promise<T>,
): Promise<T> => {
  const socket = await connectSocket(socketPath);
  try {
    const readUntil = createReader(socket);
    const wait = <R>(response: Promise<R>, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<R> =>
      raceAbort(response, withTimeout(signal, timeoutMs)).catch((error: unknown) => {
        // A late response would be mistaken for the response to the next command.
        socket.destroy();
        throw error;
      });
    const send = (execute: string, args?: CommandOptions['args']): void =>
      void socket.write(`${JSON.stringify({ execute, arguments: args })}\n`);

    const id = randomInt(2 ** 31);
    const synchronize = async (): Promise<void> => {
      for (let count = 0; count < MAX_STALE_RESPONSES; count += 1) {
        await readUntil(DELIMITER);
        const line = (await readUntil('\n')).split(DELIMITER).at(-1) ?? '';
        const response = parseResponse(line);
        if (response !== undefined && 'return' in response && response.return === id) return;
      }
      throw guestAgentError('sent too much data');
    };
    socket.write(DELIMITER, 'latin1');
    send('guest-sync-delimited', { id });
    await wait(synchronize());

    return await work(async (command, result, { args, timeoutMs } = {}) => {
      send(command, args);
      const response = parseResponse(await wait(readUntil('\n'), timeoutMs));
      if (response !== undefined && 'error' in response)
        throw new AppError('UNSUPPORTED', {
          message: `the guest agent rejected the command "${command}": ${toPrintable(response.error.desc)}`,
        });
      // Unlike `parse`, `validate` stops at the first of what can be a million invalid values.
      if (response === undefined || !z.validate(result, response.return))
        throw guestAgentError(`sent an invalid response to the command "${command}"`);
      return result.parse(response.return);
    });
  } finally {
    socket.destroy();
  }
};

const guestAgentError = (problem: string): AppError =>
  new AppError('QEMU_FAILED', { message: `the guest agent ${problem}` });

const toPrintable = (text: string): string => text.slice(0, MAX_ERROR_LENGTH).replace(/[^ -~]/g, '?');

const parseResponse = (line: string): z.infer<typeof ResponseSchema> | undefined => {
  try {
    return ResponseSchema.safeParse(JSON.parse(line)).data;
  } catch {
    return undefined;
  }
};

/** Returns a function that reads up to the next occurrence of a character, which is consumed and not returned. */
const createReader = (socket: Socket) => {
  // The agent escapes all characters outside ASCII, so one byte is one character.
  const chunks: AsyncIterator<string> = socket.setEncoding('latin1')[Symbol.asyncIterator]();
  let unread = '';
  let totalBytes = 0;
  return async (character: string): Promise<string> => {
    let text = '';
    while (!unread.includes(character)) {
      const chunk = await chunks.next();
      if (chunk.done) throw guestAgentError('closed the connection');
      totalBytes += chunk.value.length;
      if (totalBytes > MAX_SESSION_BYTES) throw guestAgentError('sent too much data');
      text += unread;
      unread = chunk.value;
    }
    const end = unread.indexOf(character);
    text += unread.slice(0, end);
    unread = unread.slice(end + 1);
    return text;
  };
};
