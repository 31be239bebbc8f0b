/** Runs a command whose output is too large to buffer in memory. */
import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';

/**
 * Starts a command and returns its standard output as a stream. The stream fails if the command cannot be started or
 * exits with a nonzero status. Destroying the stream kills the command.
 */
export const execStream = (file: string, args: readonly string[]): Readable => {
  const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'ignore'], shell: false });
  const { stdout } = child;
  let status: number | null = null;
  const fail = (reason: string): void => void stdout.destroy(new Error(`${file}: ${reason}`));
  child.once('error', (error) => fail(error.message));
  // This relies on the exit status arriving before the stream reports the end of the output.
  child.once('exit', (code) => {
    status = code;
    if (code !== 0) fail(`status ${code}`);
  });
  stdout.once('close', () => status === null && child.kill('SIGKILL'));
  return stdout;
};
