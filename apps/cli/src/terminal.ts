import { AppError } from '@quorate/core/errors/app-error';
import type { Environment } from '@quorate/kit/environment';
import { SECRET_STDOUT, type SecretOutput } from '@quorate/kit/terminal/secret-output';
import { askPerson } from './ask-person';

/** What a command may do with the outside: write, ask, and know whether a person reads it. */
export type Terminal = {
  /** Standard output: the answer, and nothing but the answer. */
  readonly out: (text: string) => void;
  /** Standard output for a secret that is shown only once. */
  readonly secretOut: SecretOutput;
  /** Standard error: questions, notices, errors. */
  readonly err: (text: string) => void;
  /** True when standard output is read by a person. */
  readonly isOutTty: boolean;
  /** True when there is somebody to answer a question. */
  readonly canAsk: boolean;
  readonly hasColor: boolean;
  /** Letters that a line of standard output has room for; null: as many as there are. */
  readonly columns: number | null;
  /** Set by `--output wide`: tables show all of their columns, whatever the width of the terminal. */
  readonly isWide?: boolean;
  /** Asks on standard error; the answer without its line end. Rejects with `signal.reason`. */
  readonly ask: (question: string, signal: AbortSignal) => Promise<string>;
  /** The same, and what is typed is not shown. */
  readonly askSecret: (question: string, signal: AbortSignal) => Promise<string>;
  /** All of standard input, as text. Throws INVALID_INPUT for more than `maxChars`; default: more than a secret or two can be. */
  readonly readInput: (maxChars?: number) => Promise<string>;
  /** Hands standard input and output over byte by byte, for a console: a terminal then acts on no key itself, Ctrl-C neither. Absent: it cannot. */
  readonly raw?: (onKeys: (bytes: Buffer) => void) => RawTerminal;
  /** Milliseconds since the epoch. */
  readonly now: () => number;
};

export type RawTerminal = { readonly write: (bytes: Uint8Array) => Promise<void>; readonly release: () => void };

const PROCESS = {
  input: process.stdin,
  output: process.stderr,
  interrupt: () => void process.kill(process.pid, 'SIGINT'),
};

/** The terminal of this process. Colours only for people, and not when NO_COLOR is set (no-color.org). */
export const processTerminal = (env: Environment): Terminal => ({
  out: (text) => void process.stdout.write(text),
  secretOut: SECRET_STDOUT,
  err: (text) => void process.stderr.write(text),
  isOutTty: process.stdout.isTTY === true,
  canAsk: process.stdin.isTTY === true && process.stderr.isTTY === true,
  hasColor: process.stdout.isTTY === true && (env.NO_COLOR ?? '') === '' && env.TERM !== 'dumb',
  columns: process.stdout.isTTY === true && process.stdout.columns > 0 ? process.stdout.columns : null,
  ask: (question, signal) => askPerson(PROCESS, question, { signal, isShown: true }),
  askSecret: (question, signal) => askPerson(PROCESS, question, { signal, isShown: false }),
  readInput,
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

/** Far more than a password or a token has. */
const MAX_INPUT_CHARS = 64 * 1024;

const readInput = async (maxChars = MAX_INPUT_CHARS): Promise<string> => {
  let text = '';
  // A character may be cut between two pieces.
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > maxChars)
      throw new AppError('INVALID_INPUT', { message: `standard input exceeds the limit of ${maxChars} characters` });
  }
  return text;
};

const STYLES = { bold: 1, red: 31, yellow: 33, green: 32 } as const;

/** The text in a style, where that is wanted. The words must say the same without it. */
export const paint = (terminal: Pick<Terminal, 'hasColor'>, style: keyof typeof STYLES, text: string): string =>
  terminal.hasColor ? `\u001b[${STYLES[style]}m${text}\u001b[0m` : text;
