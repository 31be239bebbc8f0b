/** Runs a long-lived command that exchanges lines of text with this process. */
import { spawn } from 'node:child_process';
import { createLineSplitter } from './line-splitter';

type Options = {
  /** The complete environment of the command. */
  readonly env: Readonly<Record<string, string>>;
  /** Called with each complete line of the standard output. */
  readonly onLine: (line: string) => void;
  /** Called with each complete line of the standard error. */
  readonly onErrorLine?: (line: string) => void;
  /** Called once, after the last line, with the end of the standard error, or with null if the command cannot start. */
  readonly onExit: (stderr: string | null) => void;
};

const MAX_STDERR_CHARS = 8_192;

/** Starts the command. Its standard input ends when this process exits. */
export const execLines = (file: string, args: readonly string[], { env, onLine, onErrorLine, onExit }: Options) => {
  const child = spawn(file, args, { env: env as NodeJS.ProcessEnv });
  let stderr = '';
  let rest = '';
  child.on('error', () => child.pid === undefined && onExit(null));
  child.on('close', () => child.pid !== undefined && onExit(stderr));
  // A write fails only if the command has exited, which `onExit` reports.
  child.stdin?.on('error', () => undefined);
  const errorLines = onErrorLine && createLineSplitter(onErrorLine);
  child.stderr?.on('data', (chunk: Buffer) => {
    stderr = `${stderr}${chunk}`.slice(-MAX_STDERR_CHARS);
    errorLines?.push(chunk);
  });
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    const lines = `${rest}${text}`.split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
  return {
    writeLine: (line: string): void => void child.stdin?.write(`${line}\n`),
    kill: (signal: NodeJS.Signals = 'SIGKILL'): void => void child.kill(signal),
  };
};
