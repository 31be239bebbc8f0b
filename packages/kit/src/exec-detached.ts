/** Starts a command that keeps running after this process exits. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { close, closeSync, openSync, write } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';

type Options = {
  readonly cwd: string;
  /** The complete environment of the command. Nothing is inherited. */
  readonly env: Readonly<Record<string, string>>;
  /** The file to which the command's standard output and standard error are appended. */
  readonly logFile: string;
  /** Returns a line that is added to the log when the command exits, if this process is still running then. */
  readonly exitLine?: (status: number | null, signal: NodeJS.Signals | null) => string;
};

/**
 * Starts a command in a new session and returns its PID.
 *
 * @throws AppError `UNSUPPORTED` if the command cannot be started.
 */
export const execDetached = async (
  file: string,
  args: readonly string[],
  { cwd, env, logFile, exitLine }: Options,
): Promise<number> => {
  const log = openSync(logFile, 'a', 0o600);
  try {
    const child = spawn(file, args, {
      cwd,
      env: env as NodeJS.ProcessEnv,
      detached: true,
      stdio: ['ignore', log, log],
    });
    child.unref();
    if (child.pid !== undefined && exitLine !== undefined) appendAtExit(child, logFile, exitLine);
    if (child.pid !== undefined) return child.pid;
    const [cause] = await once(child, 'error');
    throw new AppError('UNSUPPORTED', { message: `cannot run ${file}`, cause, data: { file } });
  } finally {
    closeSync(log);
  }
};

/** Opens the file now, so that the line never recreates a log that was deleted in the meantime. */
const appendAtExit = (child: ChildProcess, logFile: string, exitLine: NonNullable<Options['exitLine']>): void => {
  const log = openSync(logFile, 'a');
  child.once('exit', (status, signal) => {
    // The line is only a diagnostic, so a full disk is not an error here.
    write(log, `${exitLine(status, signal)}\n`, () => close(log, () => undefined));
  });
};
