import { access, constants } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { succeeds } from '@quorate/core/errors/attempt';

export type ChildCommand = { readonly file: string; readonly args: readonly string[] };

/** At this nice value, a process gets about a tenth of a CPU when it competes with a normal one. See sched(7). */
const NICENESS = 10;

/**
 * Wraps a command with `setpriv` so that the kernel sends it the signal `by` when this process dies for any reason.
 * With `isBackground`, the command also runs under `nice`, so that it yields the CPU to the replica's etcd and daemon.
 * A wrapper that is not found in `path` is skipped. Both wrappers exec the command, so the PID does not change.
 */
export const withParentDeathSignal = async (
  command: ChildCommand,
  options: { readonly path: string; readonly by: 'SIGTERM' | 'SIGKILL'; readonly isBackground?: boolean | undefined },
): Promise<ChildCommand> => {
  const nice = options.isBackground ? await findExecutable('nice', options.path) : null;
  const setpriv = process.platform === 'linux' ? await findExecutable('setpriv', options.path) : null;
  return wrapCommand(setpriv, ['--pdeathsig', options.by, '--'], wrapCommand(nice, ['-n', String(NICENESS)], command));
};

const wrapCommand = (file: string | null, args: readonly string[], command: ChildCommand): ChildCommand =>
  file === null ? command : { file, args: [...args, command.file, ...command.args] };

const findExecutable = async (name: string, path: string): Promise<string | null> => {
  for (const directory of path.split(delimiter)) {
    const file = join(directory, name);
    const found = await succeeds(access(file, constants.X_OK));
    if (found) return file;
  }
  return null;
};
