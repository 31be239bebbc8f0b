/** Runs a command whose output is too large to buffer in memory. */
import { spawn } from 'node:child_process';
import { PassThrough, type Readable } from 'node:stream';

type StreamOptions = {
  /** The complete environment of the command. Default: the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly onStderr?: (chunk: Buffer) => void;
};

/**
 * Starts a command and returns its standard output as a stream. The stream fails if the command cannot be started or
 * exits with a nonzero status, which the error has as `exitCode`. Destroying the stream kills the command.
 */
export const execStream = (file: string, args: readonly string[], { env, onStderr }: StreamOptions = {}): Readable => {
  const child = spawn(file, args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    shell: false,
    env: env as NodeJS.ProcessEnv | undefined,
  });
  child.stderr.on('data', (chunk: Buffer) => onStderr?.(chunk));
  const output = new PassThrough();
  const fail = (reason: string): void =>
    void output.destroy(Object.assign(new Error(`${file}: ${reason}`), { exitCode: child.exitCode }));
  child.once('error', (error) => fail(error.message));
  child.stdout.once('error', (error) => fail(error.message));
  // The output can end before the exit status is known, so the stream ends only when both have arrived.
  child.stdout.pipe(output, { end: false });
  child.once('close', (code) => (code === 0 ? output.end() : fail(`status ${code}`)));
  output.once('close', () => {
    child.stdout.destroy();
    child.stderr.destroy();
    child.kill('SIGKILL');
  });
  return output;
};
