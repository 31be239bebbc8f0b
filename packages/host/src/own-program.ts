/** The program that this process runs, and what lies in its place on the disk now. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Programs } from '@quorate/core/cluster/programs';
import { exec } from '@quorate/kit/exec';
import { markOf } from '@quorate/kit/file-mark';

type OnDisk = Pick<Programs['quorate'], 'onDisk' | 'isNew'>;

type Environment = Readonly<Record<string, string | undefined>>;

/** Where packages and `install.sh` put the program. */
const INSTALLED_DIR = '/usr/lib/quorate';
/** Versions that came later, each in a directory of its own; `current` leads to the one that `launch.sh` starts. */
export const UPGRADES_DIR = '/usr/lib/quorate-upgrades';

/** Whether a program in this directory is one that `launch.sh` starts. */
export const isLaunched = (directory: string): boolean =>
  directory === INSTALLED_DIR || dirname(directory) === UPGRADES_DIR;

/** What would be started now in the place of this file. */
const placeNow = (file: string): string => {
  if (!isLaunched(dirname(file))) return file;
  const current = join(UPGRADES_DIR, 'current');
  return join(existsSync(current) ? current : INSTALLED_DIR, basename(file));
};

export type OwnProgram = {
  /** How this process becomes what lies there. */
  readonly restarts: Programs['quorate']['restarts'];
  /** This process is the service of its host, and another program can be put in its place there. */
  readonly isReplaceable: boolean;
  /** What to start for the program that lies there now. */
  readonly executable: () => string;
  /** As of the last look. */
  readonly onDisk: () => OnDisk;
  /** Reads the file only when it has changed. Never throws but the signal's reason. */
  readonly look: (signal: AbortSignal) => Promise<OnDisk>;
};

const VERSION_MS = 20_000;

/** To be called when the process starts: what lies there then is what runs. `file`: the program; `executable`: what is started to run it. */
export const openOwnProgram = async (given: {
  readonly file: string;
  readonly executable: string;
  readonly env: Environment;
}): Promise<OwnProgram> => {
  const running = await digestOf(given.file);
  const executable = (): string => placeNow(given.executable);
  let seen = { mark: await markOf(placeNow(given.file)), onDisk: { onDisk: null, isNew: false } as OnDisk };
  return {
    restarts: howToRestart(given.env),
    isReplaceable: isService(given.env) && isLaunched(dirname(given.file)),
    executable,
    onDisk: () => seen.onDisk,
    look: async (signal) => {
      const file = placeNow(given.file);
      const mark = await markOf(file);
      if (mark === seen.mark) return seen.onDisk;
      // A file that is being replaced is looked at again.
      const found = mark === null ? null : await digestOf(file);
      const isNew = found !== null && running !== null && found !== running;
      seen = { mark, onDisk: { isNew, onDisk: isNew ? await versionOf(executable(), signal) : null } };
      return seen.onDisk;
    },
  };
};

type Execve = (file: string, args: readonly string[], env: Readonly<Record<string, string>>) => void;

/** Replaces this process by another program, and never returns. Null before Node.js 22.15. */
export const findExecve = (): Execve | null => {
  const found: unknown = Reflect.get(process, 'execve');
  return typeof found === 'function' ? (...given) => Reflect.apply(found, process, given) : null;
};

const howToRestart = (env: Environment): OwnProgram['restarts'] => {
  // systemd restarts the daemon through launch.sh, which selects the Node.js of quorate-runtime. A re-executed daemon
  // would keep the path of its current Node.js.
  if (isService(env)) return 'supervisor';
  return findExecve() === null ? 'person' : 'itself';
};

/** systemd tells the process that it started, and nobody below it, its own id. */
const isService = (env: Environment): boolean => env.SYSTEMD_EXEC_PID === String(process.pid);

const digestOf = (file: string): Promise<string | null> =>
  readFile(file).then(
    (text) => createHash('sha256').update(text).digest('hex'),
    () => null,
  );

/** Null: what lies there does not say. */
const versionOf = async (executable: string, signal: AbortSignal): Promise<string | null> => {
  const answer = await exec(process.execPath, [executable, '--version'], {
    env: {},
    signal,
    timeoutMs: VERSION_MS,
  }).catch(() => null);
  signal.throwIfAborted();
  return /^\d+\.\d+\.\d+\S*$/m.exec(answer?.stdout ?? '')?.[0] ?? null;
};
