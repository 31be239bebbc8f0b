// Runs a command whose standard input and output are open files, so that the command needs no access to their paths.
import { spawn } from 'node:child_process';
import { once } from 'node:events';

const MAX_STDERR_CHARS = 4_096;

export type ExecFiles = {
  /** The file descriptor for standard input. */
  readonly input: number;
  /** The file descriptor for standard output, or a function that consumes the output. */
  readonly output: number | ((content: AsyncIterable<Buffer>) => Promise<void>);
};
/** `code` is null if a signal terminated the command. `stderr` is the start of its error output. */
export type ExecFilesResult = { readonly code: number | null; readonly stderr: string };

/**
 * Runs a command without a shell in the root directory, and waits for it to exit. `env` is its complete environment.
 * The command is killed if the signal aborts or `output` throws.
 *
 * @throws An `AbortError`, the error of `output`, or the system error if the command cannot be started.
 */
export const execWithFiles = async (
  [file = '', ...args]: readonly string[],
  { input, output, env }: ExecFiles & { readonly env: Readonly<Record<string, string>> },
  signal: AbortSignal,
): Promise<ExecFilesResult> => {
  signal.throwIfAborted();
  const child = spawn(file, args, {
    stdio: [input, typeof output === 'number' ? output : 'pipe', 'pipe'],
    cwd: '/',
    env: env as NodeJS.ProcessEnv,
  });
  let stderr = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    stderr = `${stderr}${chunk}`.slice(0, MAX_STDERR_CHARS);
  });
  try {
    const consumed = typeof output === 'number' || child.stdout === null ? undefined : output(child.stdout);
    await Promise.all([once(child, 'close', { signal }), consumed]);
    return { code: child.exitCode, stderr };
  } catch (error) {
    child.kill('SIGKILL');
    child.stdout?.destroy();
    throw error;
  }
};
