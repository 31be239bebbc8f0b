/** Runs a long-lived command that exchanges lines of text with this process. */
import { spawn } from 'node:child_process';

type Options = {
  /** The complete environment of the command. */
  readonly env: Readonly<Record<string, string>>;
  /** Called with each complete line of the standard output. */
  readonly onLine: (line: string) => void;
  /** Called once, after the last line, with the end of the standard error, or with null if the command cannot start. */
  readonly onExit: (stderr: string | null) => void;
};

const MAX_STDERR_CHARS = 8_192;

/** Starts the command. Its standard input ends when this process exits. */
export const execLines = (file: string, args: readonly string[], { env, onLine, onExit }: Options) => {
  const child = spawn(file, args, { env: env as NodeJS.ProcessEnv });
  let stderr = '';
  let rest = '';
  child.on('error', () => child.pid === undefined && onExit(null));
  child.on('close', () => child.pid !== undefined && onExit(stderr));
  // A write fails only if the command has exited, which `onExit` reports.
  child.stdin?.on('error', () => undefined);
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr = `${stderr}${text}`.slice(-MAX_STDERR_CHARS);
  });
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    const lines = `${rest}${text}`.split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
  return {
    writeLine: (line: string): void => void child.stdin?.write(`${line}\n`),
    kill: (): void => void child.kill('SIGKILL'),
  };
};
