import type { Environment } from '@quorate/kit/environment';
import { runQuorate } from '../run';
import type { Terminal } from '../terminal';

export type CommandResult = {
  readonly status: number;
  readonly out: string;
  readonly err: string;
  readonly questions: readonly string[];
};
export type CommandOptions = {
  readonly env?: Environment;
  /** What the person at the terminal types; without it there is nobody. */
  readonly answer?: string;
  /** What standard input holds. */
  readonly input?: string;
  readonly raw?: Terminal['raw'];
  readonly secretOut?: Partial<Terminal['secretOut']>;
  readonly isOutTty?: boolean;
  readonly hasColor?: boolean;
  readonly columns?: number;
  readonly signal?: AbortSignal;
  /** How long the result of a change is checked, in milliseconds. Default: 0. */
  readonly checkOutcomeForMs?: number;
  /** Default: NOW_MS. */
  readonly now?: () => number;
  /** Told after each piece of output with all of it so far. */
  readonly onOut?: (all: string) => void;
};

/** Time of all tests: a second after what the hand-made services tell. */
const NOW_MS = Date.parse('2026-01-02T03:04:15.000Z');

/** Runs the command within this process, at a terminal of its own. */
export const runCommand = async (args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> => {
  let out = '';
  let err = '';
  const questions: string[] = [];
  const terminal: Terminal = {
    out: (text) => {
      out += text;
      options.onOut?.(out);
    },
    secretOut: {
      name: 'standard output',
      prepare: async () => undefined,
      write: async (text) => terminal.out(text),
      release: async () => undefined,
      ...options.secretOut,
    },
    err: (text) => {
      err += text;
    },
    isOutTty: options.isOutTty === true,
    canAsk: options.answer !== undefined,
    hasColor: options.hasColor === true,
    columns: options.columns ?? null,
    ask: async (question) => {
      questions.push(question);
      return options.answer ?? '';
    },
    askSecret: async (question) => {
      questions.push(question);
      return options.answer ?? '';
    },
    readInput: async () => options.input ?? '',
    ...(options.raw ? { raw: options.raw } : {}),
    now: options.now ?? (() => NOW_MS),
  };
  const { env = {}, signal = new AbortController().signal, checkOutcomeForMs = 0 } = options;
  const status = await runQuorate(args, { terminal, env, signal, checkOutcomeForMs, defaultSockets: [] });
  return { status, out, err, questions };
};
