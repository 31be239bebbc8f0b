/** The executables of etcd that an upgrade may go over to on this host. */
import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { FoundEtcd } from '@quorate/core/cluster/programs';
import { errorChain } from '@quorate/core/errors/app-error';

export type FindDeps = {
  /** `etcd.binary`. */
  readonly configured: string;
  /** Absolute path of what the configuration names. Throws ETCD_NOT_FOUND. */
  readonly locate: (name: string) => Promise<string>;
  /** Of an executable. Throws ETCD_NOT_FOUND, ETCD_VERSION_UNSUPPORTED. */
  readonly versionOf: (file: string, signal: AbortSignal) => Promise<string>;
  readonly keptDir: string;
};

export const findEtcds = async (
  deps: FindDeps,
  named: readonly string[],
  signal: AbortSignal,
): Promise<FoundEtcd[]> => {
  const kept = await readdir(deps.keptDir).catch(() => []);
  const isPinned = deps.configured.includes('/');
  const look = async (from: FoundEtcd['from'], file: string, check: () => Promise<string>): Promise<FoundEtcd> => {
    try {
      const found = await check();
      return { from, file: found, version: await deps.versionOf(found, signal), problem: null };
    } catch (error) {
      signal.throwIfAborted();
      return { from, file, version: null, problem: errorChain(error)[0] ?? 'the etcd binary is not usable' };
    }
  };
  return Promise.all([
    look('configured', deps.configured, () => deps.locate(deps.configured)),
    ...named.map((file) =>
      isPinned
        ? {
            from: 'named' as const,
            file,
            version: null,
            problem: `etcd.binary is set to ${deps.configured} on this host, which takes precedence`,
          }
        : look('named', file, () => trusted(file)),
    ),
    ...kept
      .filter((name) => !name.endsWith('.new'))
      .map((name) => look('kept', join(deps.keptDir, name), async () => join(deps.keptDir, name))),
  ]);
};

/** Whoever may call the API must not be able to start what others than the administrators of the host can write. Throws. */
const trusted = async (file: string): Promise<string> => {
  if (!basename(file).startsWith('etcd')) throw new Error('the file name does not start with "etcd"');
  const found = await stat(file).catch(() => {
    throw new Error('the file does not exist');
  });
  if (!found.isFile()) throw new Error('the path is not a regular file');
  if ((found.uid !== 0 && found.uid !== process.getuid?.()) || (found.mode & 0o022) !== 0)
    throw new Error('the file is writable by users other than root');
  return file;
};
