import { type ChildProcess, spawn } from 'node:child_process';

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
