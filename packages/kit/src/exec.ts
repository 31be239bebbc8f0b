import { spawn } from 'node:child_process';
import { formatDuration } from '@quorate/core/config/duration';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from './abort';

const DEFAULT_TIMEOUT_MS = 10_000;
/** How long to wait for a killed command to exit. A process that waits for an unresponsive disk cannot exit. */
const KILLED_EXIT_MS = 5_000;
const DEFAULT_MAX_BYTES = 256 * 1024;

export type ExecOptions = {
  readonly signal?: AbortSignal;
  /** Default 10,000. */
  readonly timeoutMs?: number;
  /** The whole environment of the command. Default: that of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** What it reads. Default: nothing. */
  readonly input?: string;
  /** Its input stays open: it goes on until it is cancelled, its time is up, or this process ends. */
  readonly keepsInputOpen?: boolean;
  /** Runs the command in its own process group, so that an abort or a timeout also kills the processes that it started. */
  readonly killsGroup?: boolean;
  /** Kept of each stream, from its beginning; the rest is read and dropped. Default 256 KiB. */
  readonly maxBytes?: number;
  /** Hears all output as it comes, also what is not kept. */
  readonly onOutput?: (stream: 'out' | 'err', chunk: Buffer) => void;
};
export type ExecResult = {
  /** Exit status; null when a signal ended the command. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
};

/**
 * Runs a short command to its end: no shell, bounded output. Any exit status is a result, not an error.
 * Throws UNSUPPORTED when the command cannot be started, TIMEOUT when it takes too long (it is killed), and rejects with
 * `signal.reason` when cancelled (it is killed).
 */
export const exec = async (file: string, args: readonly string[], options: ExecOptions = {}): Promise<ExecResult> => {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, maxBytes = DEFAULT_MAX_BYTES } = options;
  options.signal?.throwIfAborted();
  const limit = withTimeout(options.signal, timeoutMs);
  const child = spawn(file, args, {
    stdio: 'pipe',
    shell: false,
    detached: options.killsGroup === true,
    ...(options.env === undefined ? {} : { env: options.env as NodeJS.ProcessEnv }),
    ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
  });
  // One that does not read closes it.
  child.stdin?.on('error', () => undefined);
  if (options.keepsInputOpen === true) child.stdin?.write(options.input ?? '');
  else child.stdin?.end(options.input);
  const stdout = collect(child.stdout, maxBytes);
  const stderr = collect(child.stderr, maxBytes);
  const { onOutput } = options;
  if (onOutput !== undefined) {
    child.stdout.on('data', (chunk: Buffer) => onOutput('out', chunk));
    child.stderr.on('data', (chunk: Buffer) => onOutput('err', chunk));
  }
  let abandon = (): void => undefined;
  const kill = () => {
    if (options.killsGroup === true && child.pid !== undefined) killGroup(child.pid);
    child.kill('SIGKILL');
    setTimeout(() => abandon(), KILLED_EXIT_MS).unref();
    // A grandchild may hold the pipes open; nobody waits for it.
    child.stdout.destroy();
    child.stderr.destroy();
  };
  limit.addEventListener('abort', kill, { once: true });
  try {
    const code = await new Promise<number | null>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', resolve);
      abandon = () => {
        child.unref();
        resolve(null);
      };
    });
    if (!limit.aborted) return { code, stdout: stdout(), stderr: stderr() };
  } catch (error) {
    throw new AppError('UNSUPPORTED', { message: `cannot run ${file}`, cause: error, data: { file } });
  } finally {
    limit.removeEventListener('abort', kill);
  }
  options.signal?.throwIfAborted();
  throw new AppError('TIMEOUT', {
    message: `${file} did not exit within ${formatDuration(timeoutMs)}`,
    cause: limit.reason,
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

const collect = (stream: NodeJS.ReadableStream, maxBytes: number): (() => string) => {
  const chunks: Buffer[] = [];
  let size = 0;
  stream.on('data', (chunk: Buffer) => {
    const room = maxBytes - size;
    if (room > 0) chunks.push(chunk.subarray(0, room));
    size += chunk.length;
  });
  return () => Buffer.concat(chunks).toString('utf8');
};
