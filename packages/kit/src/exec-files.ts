// Runs a command whose standard input and output are open files, so that the command needs no access to their paths.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { Socket } from 'node:net';
import { Readable } from 'node:stream';

const MAX_STDERR_CHARS = 4_096;

export type ExecFiles = {
  /** The path of the file for standard input, a socket, or the content itself. */
  readonly input: string | Socket | AsyncIterable<Uint8Array>;
  /** The path of an existing file for standard output, or a function that consumes the output. */
  readonly output: string | ((content: AsyncIterable<Buffer>) => Promise<void>);
};
/** `code` is null if a signal terminated the command. `stderr` is the start of its error output. */
export type ExecFilesResult = { readonly code: number | null; readonly stderr: string };

/**
 * Runs a command in the root directory, and waits for it to exit. `env` is its complete environment.
 * The command is killed if the signal aborts or `output` throws. A shell opens the files and then replaces itself with
 * the command, so that this process holds no descriptor on a file system that may hang. If the shell fails, the exit
 * status is not 0.
 *
 * @throws An `AbortError`, or the error of `input` or `output`.
 */
export const execWithFiles = async (
  command: readonly string[],
  { input, output, env }: ExecFiles & { readonly env: Readonly<Record<string, string>> },
  signal: AbortSignal,
): Promise<ExecFilesResult> => {
  signal.throwIfAborted();
  const [inputPath = '', outputPath = ''] = [input, output].map((file) => (typeof file === 'string' ? file : ''));
  const script = `exec ${inputPath && '< "$1"'} ${outputPath && '1<> "$2"'}; shift 2; exec "$@"`;
  const child = spawn('/bin/sh', ['-c', script, 'sh', inputPath, outputPath, ...command], {
    stdio: [toStdin(input), typeof output === 'string' ? 'ignore' : 'pipe', 'pipe'],
    cwd: '/',
    env: env as NodeJS.ProcessEnv,
  });
  let stderr = '';
  child.stderr?.on('data', (chunk: Buffer) => {
    stderr = `${stderr}${chunk}`.slice(0, MAX_STDERR_CHARS);
  });
  const content = typeof input === 'string' || input instanceof Socket ? null : Readable.from(input);
  content?.on('error', (error) => child.emit('error', error));
  // If the command stops reading, its exit status gives the reason.
  if (child.stdin !== null) content?.pipe(child.stdin.on('error', () => undefined));
  try {
    const consumed = typeof output === 'string' || child.stdout === null ? undefined : output(child.stdout);
    await Promise.all([once(child, 'close', { signal }), consumed]);
    return { code: child.exitCode, stderr };
  } catch (error) {
    child.kill('SIGKILL');
    child.stdout?.destroy();
    child.stderr?.destroy();
    child.unref();
    throw error;
  } finally {
    content?.removeAllListeners('error').on('error', () => undefined);
    content?.destroy();
    child.stdin?.destroy();
  }
};

const toStdin = (input: ExecFiles['input']): Socket | 'ignore' | 'pipe' => {
  if (typeof input === 'string') return 'ignore';
  return input instanceof Socket ? input : 'pipe';
};
