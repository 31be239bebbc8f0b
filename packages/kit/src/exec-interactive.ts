import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import type { Environment } from './environment';

/**
 * Runs a command without a shell on the standard streams of this process. `env` is its complete environment.
 *
 * @returns The exit status, or 128 plus the number of the signal that terminated the command, as shells report it.
 * @throws The system error if the command cannot be started, or an `AbortError` after sending it SIGTERM.
 */
export const execInteractive = async (
  file: string,
  args: readonly string[],
  { env, signal }: { readonly env: Environment; readonly signal: AbortSignal },
): Promise<number> => {
  const child = spawn(file, args, { stdio: 'inherit', env: env as NodeJS.ProcessEnv, signal });
  await once(child, 'exit');
  return child.exitCode ?? 128 + constants.signals[child.signalCode ?? 'SIGKILL'];
};

/**
 * Runs a service on the standard output and error of this process, and resolves when it has exited. When the signal
 * aborts, the service gets SIGTERM, and SIGKILL after `graceMs`.
 *
 * @throws The system error if the command cannot be started.
 */
export const execService = async (
  file: string,
  args: readonly string[],
  { env, signal, graceMs }: { readonly env: Environment; readonly signal: AbortSignal; readonly graceMs: number },
): Promise<void> => {
  signal.throwIfAborted();
  // In its own session, the child gets no Ctrl-C from the terminal, and therefore only one signal.
  const child = spawn(file, args, {
    env: env as NodeJS.ProcessEnv,
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  const terminate = (): void => {
    child.kill('SIGTERM');
    setTimeout(() => child.kill('SIGKILL'), graceMs).unref();
  };
  signal.addEventListener('abort', terminate, { once: true });
  try {
    await once(child, 'exit');
  } finally {
    signal.removeEventListener('abort', terminate);
  }
};
