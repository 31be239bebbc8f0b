import { StringDecoder } from 'node:string_decoder';
import { REPLAY_MS, withoutAnswers } from '@quorate/client/console-socket';
import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { NamedVmSchema, VmConsoleLogSchema } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { RawTerminal } from '../terminal';
import { type AddCommand, checkInput, isRetryableQueryError, show, verb } from './command';
import { VM } from './vm-task';

/** Ctrl-]. */
const ESCAPE = 0x1d;
const FIRST_PAUSE_MS = 250;
const LONGEST_PAUSE_MS = 8_000;
/** Takes back what a guest may have left: colours, a hidden cursor, mouse reports, bracketed paste. */
const AS_BEFORE = '\u001b[0m\u001b[?25h\u001b[?1000l\u001b[?2004l';

/** `quorate vm console`. */
export const consoleCommand: AddCommand = (run) =>
  verb(
    'console',
    'Connect to the serial console of a VM. Press Ctrl-] to disconnect. The console reconnects automatically after a migration or a replica failure.',
    ['quorate vm console web1'],
  )
    .argument(...VM)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedVmSchema, { name }, 'vm console');
        if (session.isJson) {
          throw new AppError('INVALID_INPUT', {
            message: 'the interactive console does not support JSON or YAML output',
            hint: `To read the console log in these formats, use "quorate vm logs ${name}".`,
          });
        }
        await attend(session, await session.connect(), name);
      }),
    );

/** `quorate vm logs`. */
export const logsCommand: AddCommand = (run) =>
  verb('logs', 'Print the latest serial console output of a VM. The log includes the output of earlier boots.', [
    'quorate vm logs web1',
    'quorate vm logs web1 -f',
  ])
    .argument(...VM)
    .option('--follow', 'keep printing new output until you press Ctrl-C')
    .action(
      run(async (session, { follow }: { readonly follow?: boolean }, [name = '']) => {
        checkInput(NamedVmSchema, { name }, 'vm logs');
        const client = await session.connect();
        if (follow) return followLog(session, client, name);
        const log = await client.ask(VmConsoleLogSchema, (api, at) => api.vms.consoleLog.query({ name }, at));
        return show(session, log, () => log.text);
      }),
    );

type ConsoleHandlers = {
  readonly signal: AbortSignal;
  readonly onOpen: (send: (bytes: Uint8Array) => void) => void;
  readonly onBytes: (bytes: Buffer) => Promise<void>;
  /** Runs when an open connection ends, before the next attempt. */
  readonly onLost: (reason: string) => void;
};

/**
 * Keeps a serial console connected until `signal` aborts. Every connection starts with the end of the console log.
 * Throws if the first connection fails, or if a later one fails permanently.
 */
const stayConnected = async (
  client: QuorateClient,
  name: string,
  { signal, onOpen, onBytes, onLost }: ConsoleHandlers,
): Promise<never> => {
  const state = { isOpen: false, hasBeenOpen: false, pauseMs: FIRST_PAUSE_MS };
  const handlers: Omit<ConsoleHandlers, 'onLost'> = {
    signal,
    onOpen: (send) => {
      state.isOpen = true;
      state.hasBeenOpen = true;
      onOpen(send);
    },
    onBytes: (bytes) => {
      state.pauseMs = FIRST_PAUSE_MS;
      return onBytes(bytes);
    },
  };
  for (;;) {
    const lost = await client
      .ask(VmConsoleSchema, (api) => api.vms.console.mutate({ name }, { signal }))
      .then((ticket) => client.holdConsole(ticket, handlers))
      .then(() => null, toAppError);
    signal.throwIfAborted();
    if (lost !== null && !(state.hasBeenOpen && (isRetryableQueryError(lost) || lost.code === 'NODE_UNREACHABLE')))
      throw lost;
    if (state.isOpen) onLost(lost?.message ?? 'the node closed the console');
    state.isOpen = false;
    await systemClock.sleep(state.pauseMs, signal);
    state.pauseMs = Math.min(LONGEST_PAUSE_MS, state.pauseMs * 2);
  }
};

/** Streams the console's output without ever sending input to the guest. */
const followLog = (session: Session, client: QuorateClient, name: string): Promise<never> => {
  // A multi-byte character can be split between two chunks.
  const decoder = new StringDecoder();
  return stayConnected(client, name, {
    signal: session.signal,
    onOpen: () => undefined,
    onBytes: async (bytes) => {
      const text = decoder.write(bytes);
      show(session, { text }, () => text);
    },
    onLost: (reason) => {
      if (!session.isJson)
        session.terminal.err(`\n[Reconnecting, so recent output may be repeated. Cause: ${reason}]\n`);
    },
  });
};

/** Until the escape key. What is typed while there is no console is dropped: nobody saw what it answers to. */
const attend = async (
  { terminal, signal: interrupted }: Session,
  client: QuorateClient,
  name: string,
): Promise<void> => {
  const left = new AbortController();
  const signal = AbortSignal.any([interrupted, left.signal]);
  const now: { send: ((bytes: Buffer) => void) | null; raw: RawTerminal | null } = { send: null, raw: null };
  const tell = (words: string): void => terminal.err(`\r\n[${words}]\r\n`);
  const onKeys = (bytes: Buffer): void => {
    const at = bytes.indexOf(ESCAPE);
    now.send?.(at < 0 ? bytes : bytes.subarray(0, at));
    if (at >= 0) left.abort();
  };
  const onOpen = (send: (bytes: Uint8Array) => void): void => {
    tell(`Connected to the console of VM ${name}. Press Ctrl-] to disconnect.`);
    const untilMs = terminal.now() + REPLAY_MS;
    now.send = (bytes) =>
      send(terminal.now() < untilMs ? Buffer.from(withoutAnswers(bytes.toString('latin1')), 'latin1') : bytes);
    now.raw ??= terminal.raw?.(onKeys) ?? null;
  };
  const onBytes = async (bytes: Buffer): Promise<void> => {
    await (now.raw?.write(bytes) ?? terminal.out(bytes.toString()));
  };
  const onLost = (reason: string): void => {
    now.send = null;
    tell(`Reconnecting to the console. Cause: ${reason}`);
  };
  try {
    await stayConnected(client, name, { signal, onOpen, onBytes, onLost });
  } catch (error) {
    if (!left.signal.aborted) throw error;
  } finally {
    if (now.raw !== null && terminal.isOutTty) terminal.out(`${AS_BEFORE}\r\n`);
    now.raw?.release();
  }
};
