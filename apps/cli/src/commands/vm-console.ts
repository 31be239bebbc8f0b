// Implements `quorate vm console` and `quorate vm logs`, which give access to a VM's serial console. Both commands
// reconnect automatically when the connection is lost.

import { StringDecoder } from 'node:string_decoder';
import { REPLAY_MS, stripTerminalResponses } from '@quorate/client/console-socket';
import { createSameVmCheck, VmConsoleSchema } from '@quorate/core/api/vm-console';
import { NamedVmSchema, VmConsoleLogSchema } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { RawTerminal } from '../terminal';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, isRetryableQueryError, printResult, validateInput } from './command';
import type { LocalOption } from './local-read';
import { attachLocalConsole, LOCAL_AGENT_OPTION, usesLocalAgent } from './vm-local';
import { VM_ARGUMENT } from './vm-task';

/** The byte that Ctrl-] sends, which disconnects from the console. */
const ESCAPE = 0x1d;
const INITIAL_RETRY_DELAY_MS = 250;
const MAX_RETRY_DELAY_MS = 8_000;
/**
 * Resets the terminal modes that a guest may have changed: colors, cursor visibility, mouse reporting and bracketed
 * paste.
 */
const RESET_TERMINAL_MODES = '\u001b[0m\u001b[?25h\u001b[?1000l\u001b[?2004l';

export const consoleCommand: CommandFactory = (run) =>
  defineCommand(
    'console',
    'Connect to the serial console of a VM. Press Ctrl-] to disconnect. The console reconnects automatically after a migration or a replica failure.',
    ['quorate vm console web1'],
  )
    .argument(...VM_ARGUMENT)
    .option(...LOCAL_AGENT_OPTION)
    .action(
      run(async (session, { local }: LocalOption, [name = '']) => {
        validateInput(NamedVmSchema, { name }, 'vm console');
        if (session.isJson) {
          throw new AppError('INVALID_INPUT', {
            message: 'the interactive console does not support JSON or YAML output',
            hint: `To read the console log in these formats, use "quorate vm logs ${name}".`,
          });
        }
        if (await usesLocalAgent(session, `vm console ${name}`, { local }))
          return attachConsole(session, name, (handlers) => attachLocalConsole(session, name, handlers));
        const client = await session.connect();
        await attachConsole(session, name, (handlers) => stayConnected(client, name, handlers));
      }),
    );

export const logsCommand: CommandFactory = (run) =>
  defineCommand(
    'logs',
    'Print the latest serial console output of a VM. The log includes the output of earlier boots.',
    ['quorate vm logs web1', 'quorate vm logs web1 -f'],
  )
    .argument(...VM_ARGUMENT)
    .option('--follow', 'keep printing new output until you press Ctrl-C')
    .action(
      run(async (session, { follow }: { readonly follow?: boolean }, [name = '']) => {
        validateInput(NamedVmSchema, { name }, 'vm logs');
        const client = await session.connect();
        if (follow) return followLog(session, client, name);
        const log = await client.request(VmConsoleLogSchema, (api, callOptions) =>
          api.vms.consoleLog.query({ name }, callOptions),
        );
        return printResult(session, log, () => log.text);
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
  const state = { isOpen: false, hasBeenOpen: false, retryDelayMs: INITIAL_RETRY_DELAY_MS };
  const handlers: Omit<ConsoleHandlers, 'onLost'> = {
    signal,
    onOpen: (send) => {
      state.isOpen = true;
      state.hasBeenOpen = true;
      onOpen(send);
    },
    onBytes: (bytes) => {
      state.retryDelayMs = INITIAL_RETRY_DELAY_MS;
      return onBytes(bytes);
    },
  };
  const requireSameVm = createSameVmCheck(name);
  for (;;) {
    const error = await client
      .request(VmConsoleSchema, (api) => api.vms.console.mutate({ name }, { signal }))
      .then((ticket) => client.attachConsole(requireSameVm(ticket), handlers))
      .then(() => null, toAppError);
    signal.throwIfAborted();
    if (error !== null && !(state.hasBeenOpen && (isRetryableQueryError(error) || error.code === 'NODE_UNREACHABLE')))
      throw error;
    if (state.isOpen) onLost(error?.message ?? 'the host closed the console');
    state.isOpen = false;
    await systemClock.sleep(state.retryDelayMs, signal);
    state.retryDelayMs = Math.min(MAX_RETRY_DELAY_MS, state.retryDelayMs * 2);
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
      printResult(session, { text }, () => text);
    },
    onLost: (reason) => {
      if (!session.isJson)
        session.terminal.err(`\n[Reconnecting, so recent output may be repeated. Cause: ${reason}]\n`);
    },
  });
};

/**
 * Attaches the terminal to the console until the user presses Ctrl-]. Input is dropped while the console is
 * disconnected, because the user cannot see which prompt would receive it.
 */
const attachConsole = async (
  { terminal, signal: interrupted }: Session,
  name: string,
  connect: (handlers: ConsoleHandlers) => Promise<never>,
): Promise<void> => {
  const detach = new AbortController();
  const signal = AbortSignal.any([interrupted, detach.signal]);
  const connection: { send: ((bytes: Buffer) => void) | null; raw: RawTerminal | null } = { send: null, raw: null };
  const printNotice = (message: string): void => terminal.err(`\r\n[${message}]\r\n`);
  const onKeys = (bytes: Buffer): void => {
    const escapeIndex = bytes.indexOf(ESCAPE);
    connection.send?.(escapeIndex < 0 ? bytes : bytes.subarray(0, escapeIndex));
    if (escapeIndex >= 0) detach.abort();
  };
  const onOpen = (send: (bytes: Uint8Array) => void): void => {
    printNotice(`Connected to the console of VM ${name}. Press Ctrl-] to disconnect.`);
    // The replayed log can contain terminal queries. The terminal's responses to them must not reach the guest.
    const replayEndMs = terminal.now() + REPLAY_MS;
    connection.send = (bytes) =>
      send(
        terminal.now() < replayEndMs ? Buffer.from(stripTerminalResponses(bytes.toString('latin1')), 'latin1') : bytes,
      );
    connection.raw ??= terminal.raw?.(onKeys) ?? null;
  };
  const decoder = new TextDecoder();
  const onBytes = async (bytes: Buffer): Promise<void> => {
    await (connection.raw?.write(bytes) ?? terminal.out(decoder.decode(bytes, { stream: true })));
  };
  const onLost = (reason: string): void => {
    connection.send = null;
    printNotice(`Reconnecting to the console. Cause: ${reason}`);
  };
  try {
    await connect({ signal, onOpen, onBytes, onLost });
  } catch (error) {
    if (!detach.signal.aborted) throw error;
  } finally {
    if (connection.raw !== null && terminal.isOutTty) terminal.out(`${RESET_TERMINAL_MODES}\r\n`);
    connection.raw?.release();
  }
};
