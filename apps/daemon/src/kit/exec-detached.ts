/** A command that is to outlive this process. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';

type Options = {
  readonly cwd: string;
  /** Its whole environment. */
  readonly env: Readonly<Record<string, string>>;
  /** What it prints is added to this file. */
  readonly logFile: string;
};

/** Starts it in a session of its own and tells its pid. Throws UNSUPPORTED when it cannot be started. */
export const execDetached = async (file: string, args: readonly string[], { cwd, env, logFile }: Options): Promise<number> => {
  const log = openSync(logFile, 'a', 0o600);
  try {
    const child = spawn(file, args, { cwd, env: env as NodeJS.ProcessEnv, detached: true, stdio: ['ignore', log, log] });
    child.unref();
    if (child.pid !== undefined) return child.pid;
    const [cause] = await once(child, 'error');
    throw new AppError('UNSUPPORTED', { message: `cannot run ${file}`, cause, data: { file } });
  } finally {
    closeSync(log);
  }
};
