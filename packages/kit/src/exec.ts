// Runs short-lived external commands with a timeout and bounded output.

import { spawn } from 'node:child_process';
import { AppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { withTimeout } from './abort';

const DEFAULT_TIMEOUT_MS = 10_000;
/** How long to wait for a killed command to exit. A process that waits for an unresponsive disk cannot exit. */
const KILL_WAIT_MS = 5_000;
const DEFAULT_MAX_BYTES = 256 * 1024;

export type ExecOptions = {
  readonly signal?: AbortSignal;
  /** Default: 10,000. */
  readonly timeoutMs?: number;
  /** The complete environment of the command. Default: the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** The text to write to the command's standard input. Default: no input. */
  readonly input?: string;
  /**
   * Keeps standard input open, so that a command that reads it runs until an abort, a timeout or this process's exit.
   */
  readonly keepsInputOpen?: boolean;
  /** Runs the command in its own process group, so that an abort or a timeout also kills its child processes. */
  readonly killsGroup?: boolean;
  /** The number of bytes to keep from the start of each output stream. The rest is discarded. Default: 256 KiB. */
  readonly maxBytes?: number;
  /** Called with each chunk of output as it arrives, including output beyond `maxBytes`. */
  readonly onOutput?: (stream: 'out' | 'err', chunk: Buffer) => void;
};
export type ExecResult = {
  /** The exit status, or null if the command was terminated by a signal. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
};

/**
 * Runs a command without a shell and waits for it to exit. A nonzero exit status is a result, not an error. The command
 * is killed on a timeout or an abort.
 *
 * @throws AppError `UNSUPPORTED` if the command cannot be started, `TIMEOUT` if it takes too long, or `signal.reason`
 *   if the signal aborts.
 */
export const exec = async (file: string, args: readonly string[], options: ExecOptions = {}): Promise<ExecResult> => {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, maxBytes = DEFAULT_MAX_BYTES } = options;
  options.signal?.throwIfAborted();
  const deadline = withTimeout(options.signal, timeoutMs);
  const child = spawn(file, args, {
    stdio: 'pipe',
    shell: false,
    detached: options.killsGroup === true,
    ...(options.env === undefined ? {} : { env: options.env as NodeJS.ProcessEnv }),
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  // A command that does not read its input closes the pipe. The resulting write error is harmless.
  child.stdin?.on('error', () => undefined);
  if (options.keepsInputOpen === true) child.stdin?.write(options.input ?? '');
  else child.stdin?.end(options.input);
  const stdout = collectOutput(child.stdout, maxBytes);
  const stderr = collectOutput(child.stderr, maxBytes);
  const { onOutput } = options;
  if (onOutput !== undefined) {
    child.stdout.on('data', (chunk: Buffer) => onOutput('out', chunk));
    child.stderr.on('data', (chunk: Buffer) => onOutput('err', chunk));
  }
  let stopWaiting = (): void => undefined;
  const kill = () => {
    if (options.killsGroup === true && child.pid !== undefined) killGroup(child.pid);
    child.kill('SIGKILL');
    setTimeout(() => stopWaiting(), KILL_WAIT_MS).unref();
    // A grandchild process could keep the pipes open, which would delay the `close` event.
    child.stdout.destroy();
    child.stderr.destroy();
  };
  deadline.addEventListener('abort', kill, { once: true });
  try {
    const code = await new Promise<number | null>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', resolve);
      stopWaiting = () => {
        child.unref();
        resolve(null);
      };
    });
    if (!deadline.aborted) return { code, stdout: stdout(), stderr: stderr() };
  } catch (error) {
    throw new AppError('UNSUPPORTED', { message: `cannot run ${file}`, cause: error, data: { file } });
  } finally {
    deadline.removeEventListener('abort', kill);
  }
  options.signal?.throwIfAborted();
  throw new AppError('TIMEOUT', {
    message: `${file} did not exit within ${formatDuration(timeoutMs)}`,
    cause: deadline.reason,
    data: { file, timeoutMs },
  });
};

const killGroup = (leaderPid: number): void => {
  try {
    process.kill(-leaderPid, 'SIGKILL');
  } catch {
    // All of the group's processes have already exited.
  }
};

const collectOutput = (stream: NodeJS.ReadableStream, maxBytes: number): (() => string) => {
  const chunks: Buffer[] = [];
  let size = 0;
  stream.on('data', (chunk: Buffer) => {
    const remainingBytes = maxBytes - size;
    if (remainingBytes > 0) chunks.push(chunk.subarray(0, remainingBytes));
    size += chunk.length;
  });
  return () => Buffer.concat(chunks).toString('utf8');
};
