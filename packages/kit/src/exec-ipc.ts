import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';

type IpcOptions = {
  readonly env: Readonly<Record<string, string>>;
  readonly signal: AbortSignal;
  /** With `advanced`, messages can contain buffers, dates and bigints. Default: JSON. */
  readonly serialization?: 'advanced';
};

/**
 * Starts a command with only a Node.js IPC channel, which can carry messages and sockets. `env` is its complete
 * environment. The command is killed when the signal aborts. The caller must handle the `error` event.
 */
export const execWithIpc = (
  file: string,
  args: readonly string[],
  { env, signal, serialization }: IpcOptions,
): ChildProcess =>
  spawn(file, args, {
    env: env as NodeJS.ProcessEnv,
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    signal,
    serialization,
  });

/**
 * Starts a command that does not keep this process alive, and returns its standard input. The input is no longer
 * writable once the command has exited or has failed to start. `env` is the command's complete environment.
 */
export const execWithInput = (file: string, args: readonly string[], env: IpcOptions['env']): Socket => {
  const child = spawn(file, args, { env: env as NodeJS.ProcessEnv, stdio: ['pipe', 'ignore', 'ignore'] });
  child.on('error', () => child.stdin?.destroy()).unref();
  return (child.stdin as Socket).on('error', () => undefined).unref();
};
