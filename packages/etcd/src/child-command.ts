import { access, constants } from 'node:fs/promises';
import { delimiter, join } from 'node:path';

export type ChildCommand = { readonly file: string; readonly args: readonly string[] };

/** Beside a process of the usual priority it has a tenth of a processor (sched(7)). */
const NICENESS = 10;

/**
 * The command run so that the kernel ends it when this process dies, whatever the cause. `isBackground`: it gives way to the replica's own etcd and daemon where they want
 * the same processor. Each as far as the system has setpriv and nice. Its pid stays the same.
 */
export const endingWithUs = async (
  command: ChildCommand,
  options: { readonly path: string; readonly by: 'SIGTERM' | 'SIGKILL'; readonly isBackground?: boolean | undefined },
): Promise<ChildCommand> => {
  const nice = options.isBackground ? await findExecutable('nice', options.path) : null;
  const setpriv = process.platform === 'linux' ? await findExecutable('setpriv', options.path) : null;
  return through(setpriv, ['--pdeathsig', options.by, '--'], through(nice, ['-n', String(NICENESS)], command));
};

const through = (file: string | null, args: readonly string[], command: ChildCommand): ChildCommand =>
  file === null ? command : { file, args: [...args, command.file, ...command.args] };

const findExecutable = async (name: string, path: string): Promise<string | null> => {
  for (const directory of path.split(delimiter)) {
    const file = join(directory, name);
    const found = await access(file, constants.X_OK).then(
      () => true,
      () => false,
    );
    if (found) return file;
  }
  return null;
};
