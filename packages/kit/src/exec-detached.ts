/** A command that is to outlive this process. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { close, closeSync, openSync, write } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';

type Options = {
  readonly cwd: string;
  /** Its whole environment. */
  readonly env: Readonly<Record<string, string>>;
  /** What it prints is added to this file. */
  readonly logFile: string;
  /** Returns a line that is added to the log when the command exits, if this process is still running then. */
  readonly exitLine?: (status: number | null, signal: NodeJS.Signals | null) => string;
};

/** Starts it in a session of its own and tells its pid. Throws UNSUPPORTED when it cannot be started. */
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
