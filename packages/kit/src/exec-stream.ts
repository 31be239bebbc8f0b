/** A command whose output is too much to keep. */
import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';

/**
 * What a command writes to its standard output, as it comes. The stream fails when the command ends with another status than 0, or cannot be started; the
 * command is killed when the stream is destroyed.
 */
export const execStream = (file: string, args: readonly string[]): Readable => {
  const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'ignore'], shell: false });
  const { stdout } = child;
  let status: number | null = null;
  const fail = (why: string): void => void stdout.destroy(new Error(`${file}: ${why}`));
  child.once('error', (error) => fail(error.message));
  // Known before the end of the output is told.
  child.once('exit', (code) => {
    status = code;
    if (code !== 0) fail(`status ${code}`);
  });
  stdout.once('close', () => status === null && child.kill('SIGKILL'));
  return stdout;
};
