/**
 * Compares the Quorate release that this process runs with the release that is now installed on disk, so that a rolling
 * upgrade can tell whether a restart would start a new version.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Programs } from '@quorate/core/cluster/programs';
import { exec } from '@quorate/kit/exec';
import { readFileStamp } from '@quorate/kit/file-stamp';
import { hashFile } from '@quorate/kit/hash-file';

type OnDisk = Pick<Programs['quorate'], 'onDisk' | 'isNew'>;

type Environment = Readonly<Record<string, string | undefined>>;

/** The directory in which packages and `install.sh` install Quorate. */
const INSTALLED_DIR = '/usr/lib/quorate';
/**
 * Contains one directory for each release installed by an upgrade. `current` links to the one that `launch.sh` starts.
 */
export const UPGRADES_DIR = '/usr/lib/quorate-upgrades';

/** Returns true if the directory is one from which `launch.sh` starts Quorate. */
export const isLauncherDirectory = (directory: string): boolean =>
  directory === INSTALLED_DIR || dirname(directory) === UPGRADES_DIR;

/** Returns the path that a restart would use in place of this file. */
const resolveInstalledPath = (file: string): string => {
  if (!isLauncherDirectory(dirname(file))) return file;
  const current = join(UPGRADES_DIR, 'current');
  return join(existsSync(current) ? current : INSTALLED_DIR, basename(file));
};

/** The release that this process runs, and its state on disk. */
export type RunningRelease = {
  /** How this process is restarted: by systemd (`supervisor`), by re-executing (`exec`) or manually (`manual`). */
  readonly restarts: Programs['quorate']['restarts'];
  /** True if this process is the systemd service and runs from a standard directory, so an upgrade can replace it. */
  readonly isReplaceable: boolean;
  /** Returns the path to execute to start the release that is installed now. */
  readonly executable: () => string;
  /**
   * Returns the result of the last `refresh`: whether the installed binary differs (`isNew`), and if so its version.
   */
  readonly onDisk: () => OnDisk;
  /** Checks the binary on disk, and hashes it only if it has changed. Throws only the abort reason of the signal. */
  readonly refresh: (signal: AbortSignal) => Promise<OnDisk>;
};

const VERSION_TIMEOUT_MS = 20_000;

/**
 * Records the hash of the running binary. Call this at startup, while the file on disk is still the running one.
 *
 * @param options - `file` is the program's bundle, and `executable` is the entry script that starts it.
 */
export const inspectRunningRelease = async (options: {
  readonly file: string;
  readonly executable: string;
  readonly env: Environment;
}): Promise<RunningRelease> => {
  const runningDigest = await hashFile(options.file).catch(() => null);
  const executable = (): string => resolveInstalledPath(options.executable);
  let lastCheck = {
    stamp: await readFileStamp(resolveInstalledPath(options.file)),
    onDisk: { onDisk: null, isNew: false } as OnDisk,
  };
  return {
    restarts: chooseRestartMethod(options.env),
    isReplaceable: isSystemdService(options.env) && isLauncherDirectory(dirname(options.file)),
    executable,
    onDisk: () => lastCheck.onDisk,
    refresh: async (signal) => {
      const file = resolveInstalledPath(options.file);
      const stamp = await readFileStamp(file);
      if (stamp === lastCheck.stamp) return lastCheck.onDisk;
      // If the file is still being replaced, its stamp changes again and the next call reads it again.
      const installedDigest = stamp === null ? null : await hashFile(file).catch(() => null);
      const isNew = installedDigest !== null && runningDigest !== null && installedDigest !== runningDigest;
      lastCheck = { stamp, onDisk: { isNew, onDisk: isNew ? await readVersion(executable(), signal) : null } };
      return lastCheck.onDisk;
    },
  };
};

type Execve = (file: string, args: readonly string[], env: Readonly<Record<string, string>>) => void;

/** Returns `process.execve`, which replaces this process and never returns. Returns null before Node.js 22.15. */
export const findExecve = (): Execve | null => {
  const execve: unknown = Reflect.get(process, 'execve');
  return typeof execve === 'function' ? (...args) => Reflect.apply(execve, process, args) : null;
};

const chooseRestartMethod = (env: Environment): RunningRelease['restarts'] => {
  // systemd restarts the daemon through launch.sh, which selects the Node.js of quorate-runtime. A re-executed daemon
  // would keep the path of its current Node.js.
  if (isSystemdService(env)) return 'supervisor';
  return findExecve() === null ? 'manual' : 'exec';
};

/** systemd sets SYSTEMD_EXEC_PID to the PID of the process that it started, so child processes do not match. */
const isSystemdService = (env: Environment): boolean => env.SYSTEMD_EXEC_PID === String(process.pid);

/** Runs the executable with `--version`. Returns null if it fails or prints no version. */
const readVersion = async (executable: string, signal: AbortSignal): Promise<string | null> => {
  const result = await exec(process.execPath, [executable, '--version'], {
    env: {},
    signal,
    timeoutMs: VERSION_TIMEOUT_MS,
  }).catch(() => null);
  signal.throwIfAborted();
  return /^\d+\.\d+\.\d+\S*$/m.exec(result?.stdout ?? '')?.[0] ?? null;
};
