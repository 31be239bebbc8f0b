/**
 * Compares the Quorate release that this process runs with the release that is now installed on disk, so that a rolling
 * upgrade can tell whether a restart would start a new version.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import { readFileStamp } from '@quorate/kit/file-stamp';
import { hashFile } from '@quorate/kit/hash-file';

type Environment = Readonly<Record<string, string | undefined>>;

/** The release that this process runs, and its state on disk. */
export type RunningRelease = {
  /** How this process is restarted: by systemd (`supervisor`) or by re-executing (`exec`). */
  readonly restarts: 'exec' | 'supervisor';
  /** The path to execute to start the release that is installed now. */
  readonly executable: string;
  /**
   * Returns the version of the installed build, or null if this process runs that build.
   * @throws AppError `NOT_SAFE` if the installed build is missing or does not run.
   */
  readonly readNewVersion: (signal: AbortSignal) => Promise<string | null>;
};

/** A check of the file on disk. It outlasts its caller, because a busy host needs longer for it than a request waits. */
type Check = { readonly stamp: string | null; readonly version: Promise<string | null> };

const VERSION_TIMEOUT_MS = 20_000;

/**
 * Records the hash of the running binary. Call this at startup, while the file on disk is still the running one.
 *
 * @param options - `file` is a file that differs between any two builds, and `executable` is the entry script that starts it.
 */
export const inspectRunningRelease = async (options: {
  readonly file: string;
  readonly executable: string;
  readonly env: Environment;
}): Promise<RunningRelease> => {
  const { file, executable } = options;
  const runningDigest = await hashFile(file).catch(() => null);
  let check: Check | null = { stamp: await readFileStamp(file), version: Promise.resolve(null) };
  const startCheck = (stamp: string | null): Check => {
    const version = hashFile(file)
      .catch(() => null)
      .then((digest) => (digest === runningDigest ? null : readVersion(executable)));
    version.catch(() => {
      if (check?.version === version) check = null;
    });
    return { stamp, version };
  };
  return {
    // systemd restarts the daemon through launch.sh, which selects the Node.js of quorate-runtime. A re-executed daemon
    // would keep the path of its current Node.js.
    restarts: isSystemdService(options.env) ? 'supervisor' : 'exec',
    executable,
    readNewVersion: async (signal) => {
      const stamp = await readFileStamp(file);
      // If the file is still being replaced, its stamp changes again and the next call reads it again.
      if (check?.stamp !== stamp) check = startCheck(stamp);
      return raceAbort(check.version, signal);
    },
  };
};

/** systemd sets SYSTEMD_EXEC_PID to the PID of the process that it started, so child processes do not match. */
const isSystemdService = (env: Environment): boolean => env.SYSTEMD_EXEC_PID === String(process.pid);

const readVersion = async (executable: string): Promise<string> => {
  const result = await exec(process.execPath, [executable, '--version'], {
    env: {},
    timeoutMs: VERSION_TIMEOUT_MS,
  }).catch(() => null);
  const version = /^\d+\.\d+\.\d+\S*$/m.exec(result?.stdout ?? '')?.[0];
  if (version !== undefined) return version;
  throw new AppError('NOT_SAFE', { message: `the installed ${executable} does not run` });
};
