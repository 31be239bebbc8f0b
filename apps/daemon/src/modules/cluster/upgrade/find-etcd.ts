/** Finds the etcd binaries on this host that an upgrade can switch to. */
import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { FoundEtcd } from '@quorate/core/cluster/programs';
import { errorChain } from '@quorate/core/errors/app-error';

export type FindDeps = {
  /** The value of `etcd.binary`. */
  readonly configured: string;
  /**
   * Resolves the configured name to an absolute path.
   * @throws AppError `ETCD_NOT_FOUND`.
   */
  readonly locate: (name: string) => Promise<string>;
  /**
   * Returns the version of a binary.
   * @throws AppError `ETCD_NOT_FOUND` or `ETCD_VERSION_UNSUPPORTED`.
   */
  readonly readVersion: (file: string, signal: AbortSignal) => Promise<string>;
  readonly savedBinariesDir: string;
};

/**
 * Inspects the configured binary, the paths in `named` and the saved copies. Returns each one's version, or why it is
 * unusable.
 */
export const findEtcdBinaries = async (
  deps: FindDeps,
  named: readonly string[],
  signal: AbortSignal,
): Promise<FoundEtcd[]> => {
  const savedFiles = await readdir(deps.savedBinariesDir).catch(() => []);
  const isPinned = deps.configured.includes('/');
  const inspect = async (
    from: FoundEtcd['from'],
    file: string,
    resolveFile: () => Promise<string>,
  ): Promise<FoundEtcd> => {
    try {
      const path = await resolveFile();
      return { from, file: path, version: await deps.readVersion(path, signal), problem: null };
    } catch (error) {
      signal.throwIfAborted();
      return { from, file, version: null, problem: errorChain(error)[0] ?? 'the etcd binary is not usable' };
    }
  };
  return Promise.all([
    inspect('configured', deps.configured, () => deps.locate(deps.configured)),
    ...named.map((file) =>
      isPinned
        ? {
            from: 'requested' as const,
            file,
            version: null,
            problem: `etcd.binary is set to ${deps.configured} on this host, which takes precedence`,
          }
        : inspect('requested', file, () => requireTrustedFile(file)),
    ),
    ...savedFiles
      .filter((name) => !name.endsWith('.new'))
      .map((name) =>
        inspect('saved', join(deps.savedBinariesDir, name), async () => join(deps.savedBinariesDir, name)),
      ),
  ]);
};

/**
 * Throws unless the file is an etcd binary that only the host's administrators can write. Otherwise an API caller could
 * run a file that an unprivileged user controls.
 */
const requireTrustedFile = async (file: string): Promise<string> => {
  if (!basename(file).startsWith('etcd')) throw new Error('the file name does not start with "etcd"');
  const stats = await stat(file).catch(() => {
    throw new Error('the file does not exist');
  });
  if (!stats.isFile()) throw new Error('the path is not a regular file');
  if ((stats.uid !== 0 && stats.uid !== process.getuid?.()) || (stats.mode & 0o022) !== 0)
    throw new Error('the file is writable by users other than root');
  return file;
};
