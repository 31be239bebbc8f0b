// Defines the `Terminal` interface through which commands do all input and output, and implements it for the real
// process. Tests substitute a fake terminal.

import type { Readable } from 'node:stream';
import { decodeText } from '@quorate/core/text/user-text';
import type { Environment } from '@quorate/kit/environment';
import { SECRET_STDOUT, type SecretOutput } from '@quorate/kit/terminal/secret-output';
import { readUserStream } from '@quorate/kit/user-file';
import { promptUser } from './prompt';

/** The standard streams, prompts and clock that are available to a command. */
export type Terminal = {
  /** Writes to standard output, which carries only the command's result. */
  readonly out: (text: string) => void;
  /** Standard output for a secret that is shown only once. */
  readonly secretOut: SecretOutput;
  /** Writes to standard error, which carries prompts, notices and errors. */
  readonly err: (text: string) => void;
  readonly isOutTty: boolean;
  /** True if the terminal is interactive, so that the command can prompt the user. */
  readonly isInteractive: boolean;
  /** True if standard error is a terminal that can overwrite its last line, as a progress bar requires. */
  readonly canRedraw?: boolean;
  readonly hasColor: boolean;
  /** The width of standard output in characters, or null if it is unlimited. */
  readonly columns: number | null;
  /** Set by `--output wide`: tables show all of their columns, whatever the width of the terminal. */
  readonly isWide?: boolean;
  /** Prompts on standard error and returns the typed line. Rejects with `signal.reason` if the signal aborts. */
  readonly prompt: (question: string, signal: AbortSignal) => Promise<string>;
  /** Prompts without echoing the typed text. */
  readonly promptSecret: (question: string, signal: AbortSignal) => Promise<string>;
  /** Reads all of standard input with `decodeText`. Throws `INVALID_INPUT` if it exceeds `maxBytes`, by default 64 KiB. */
  readonly readInput: (maxBytes?: number) => Promise<string>;
  /** Like `readInput`, but does not decode the input. */
  readonly readInputBytes: (maxBytes?: number) => Promise<Buffer>;
  /** Returns standard input as bytes. Undefined if standard input is a terminal. */
  readonly openInput?: (() => Readable) | undefined;
  /**
   * Switches to raw mode for a VM console, so that `onKeys` receives every key, including Ctrl-C. Undefined if raw mode
   * is not supported.
   */
  readonly raw?: (onKeys: (bytes: Buffer) => void) => RawTerminal;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
};

/** A terminal in raw mode. `release` restores the normal mode and closes standard input. */
export type RawTerminal = { readonly write: (bytes: Uint8Array) => Promise<void>; readonly release: () => void };

const PROCESS_STREAMS = {
  input: process.stdin,
  output: process.stderr,
  interrupt: () => void process.kill(process.pid, 'SIGINT'),
};

/**
 * Returns the terminal of this process. Color is used only on a TTY, and only if NO_COLOR is not set (no-color.org).
 */
export const processTerminal = (env: Environment): Terminal => ({
  out: (text) => void process.stdout.write(text),
  secretOut: SECRET_STDOUT,
  err: (text) => void process.stderr.write(text),
  isOutTty: process.stdout.isTTY === true,
  isInteractive: process.stdin.isTTY === true && process.stderr.isTTY === true,
  canRedraw: process.stderr.isTTY === true && env.TERM !== 'dumb',
  hasColor: process.stdout.isTTY === true && (env.NO_COLOR ?? '') === '' && env.TERM !== 'dumb',
  columns: process.stdout.isTTY === true && process.stdout.columns > 0 ? process.stdout.columns : null,
  prompt: (question, signal) => promptUser(PROCESS_STREAMS, question, { signal, echo: true }),
  promptSecret: (question, signal) => promptUser(PROCESS_STREAMS, question, { signal, echo: false }),
  readInput: async (maxBytes) => decodeText(await readInputBytes(maxBytes), 'standard input'),
  readInputBytes,
  openInput: process.stdin.isTTY ? undefined : () => process.stdin,
  raw,
  now: () => Date.now(),
});

const raw = (onKeys: (bytes: Buffer) => void): RawTerminal => {
  const { stdin, stdout } = process;
  if (stdin.isTTY) stdin.setRawMode(true);
  stdin.on('data', onKeys);
  return {
    write: (bytes) => new Promise((resolve) => stdout.write(bytes, () => resolve())),
    release: () => {
      if (stdin.isTTY) stdin.setRawMode(false);
      stdin.off('data', onKeys).destroy();
    },
  };
};

/** The default input limit, which is far longer than any password or token. */
const MAX_INPUT_BYTES = 64 * 1024;

const readInputBytes = (maxBytes = MAX_INPUT_BYTES): Promise<Buffer> =>
  readUserStream(process.stdin, { source: 'standard input', maxBytes });

const STYLES = { bold: 1, red: 31, yellow: 33, green: 32 } as const;

/** Applies an ANSI style if color is enabled. The text must be understandable without the style. */
export const colorize = (terminal: Pick<Terminal, 'hasColor'>, style: keyof typeof STYLES, text: string): string =>
  terminal.hasColor ? `\u001b[${STYLES[style]}m${text}\u001b[0m` : text;
