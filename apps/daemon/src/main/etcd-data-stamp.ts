/**
 * Detects whether etcd's data files have changed. A replica uses this to retry corrupt data only after a change, and to
 * skip etcd's initial corruption check after a clean shutdown.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdExit } from '@quorate/etcd/api';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import type { ReplicaPaths } from '../config/paths';

/** The content of `etcd-closed.json`. `mark` is the result of `readEtcdDataStamp`. */
// @stored data/etcd-closed.json
export const CleanShutdownSchema = z.object({ v: z.literal(1), mark: z.string(), atMs: z.number() });
type Paths = Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>;

/** How long a clean shutdown is trusted. Data at rest can decay, so older data is checked again. */
const MAX_AGE_MS = 10 * 60_000;

const getShutdownFile = ({ dataDir }: Paths): string => join(dataDir, 'etcd-closed.json');

/**
 * Returns a string that changes whenever etcd's data does. It contains the name, size, modification time and inode of
 * each WAL, snapshot and database file.
 */
export const readEtcdDataStamp = async (etcdDir: string): Promise<string> => {
  const stamps = ['wal', 'snap'].map(async (folder) => {
    const directory = join(etcdDir, 'member', folder);
    const files = (await readdir(directory).catch(() => []))
      .filter((file) => /\.(wal|snap|db)$|^db$/.test(file))
      .sort();
    return Promise.all(
      files.map((file) =>
        stat(join(directory, file)).then(
          ({ size, mtimeMs, ino }) => `${file} ${size} ${mtimeMs} ${ino}`,
          () => file,
        ),
      ),
    );
  });
  return (await Promise.all(stamps)).flat().join('\n');
};

/** Records the state of etcd's data files if etcd shut down cleanly. Never throws. */
export const recordCleanShutdown = async (paths: Paths, exit: EtcdExit | undefined): Promise<void> => {
  // After a clean shutdown, etcd terminates itself with the signal that it received.
  if (exit?.signal !== 'SIGTERM') return;
  const record = { v: 1, mark: await readEtcdDataStamp(paths.etcdDataDir), atMs: Date.now() } satisfies z.output<
    typeof CleanShutdownSchema
  >;
  await writeFileAtomic(getShutdownFile(paths), `${JSON.stringify(record)}\n`).catch(() => undefined);
};

/** Returns true if etcd shut down cleanly within the last ten minutes and its data files have not changed since. */
export const isUnchangedSinceCleanShutdown = async (paths: Paths): Promise<boolean> => {
  const text = await readFileIfExists(getShutdownFile(paths)).catch(() => null);
  try {
    const { mark, atMs } = CleanShutdownSchema.parse(JSON.parse(text ?? ''));
    return Math.abs(Date.now() - atMs) < MAX_AGE_MS && mark === (await readEtcdDataStamp(paths.etcdDataDir));
  } catch {
    return false;
  }
};
