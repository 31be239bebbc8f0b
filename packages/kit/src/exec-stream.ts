/** Runs a command whose output is too large to buffer in memory. */
import { spawn } from 'node:child_process';
import { PassThrough, type Readable } from 'node:stream';

/**
 * Starts a command and returns its standard output as a stream. The stream fails if the command cannot be started or
 * exits with a nonzero status. Destroying the stream kills the command.
 */
export const execStream = (file: string, args: readonly string[]): Readable => {
  const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'ignore'], shell: false });
  const output = new PassThrough();
  const fail = (reason: string): void => void output.destroy(new Error(`${file}: ${reason}`));
  child.once('error', (error) => fail(error.message));
  child.stdout.once('error', (error) => fail(error.message));
  // The output can end before the exit status is known, so the stream ends only when both have arrived.
  child.stdout.pipe(output, { end: false });
  child.once('close', (code) => (code === 0 ? output.end() : fail(`status ${code}`)));
  output.once('close', () => {
    child.stdout.destroy();
    child.kill('SIGKILL');
  });
  return output;
};
