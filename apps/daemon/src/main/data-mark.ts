/** By which the data of etcd are known again: whether they have changed since somebody looked, or since etcd closed them. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdExit } from '@quorate/etcd/api';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';
import type { ReplicaPaths } from '../config/paths';

const ClosedSchema = z.object({ v: z.literal(1), mark: z.string(), atMs: z.number() });
type Paths = Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>;

/** Disks forget slowly: what lay there for longer is looked at again. */
const TRUSTED_MS = 10 * 60_000;

const closedFile = ({ dataDir }: Paths): string => join(dataDir, 'etcd-closed.json');

/** Changes when the data of etcd do: names, sizes and times of its log and its database. */
export const dataMark = async (etcdDir: string): Promise<string> => {
  const marks = ['wal', 'snap'].map(async (folder) => {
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
  return (await Promise.all(marks)).flat().join('\n');
};

/** Notes in which state etcd left its data, if it ended in good order. Never throws. */
export const noteClosed = async (paths: Paths, exit: EtcdExit | undefined): Promise<void> => {
  // It ends itself by the signal that it was asked with.
  if (exit?.signal !== 'SIGTERM') return;
  const closed = { v: 1, mark: await dataMark(paths.etcdDataDir), atMs: Date.now() } satisfies z.output<
    typeof ClosedSchema
  >;
  await writeFileAtomic(closedFile(paths), `${JSON.stringify(closed)}\n`).catch(() => undefined);
};

/** These are the data that etcd closed itself, minutes ago: nothing can have happened to them. */
export const isAsClosed = async (paths: Paths): Promise<boolean> => {
  const text = await readFileIfExists(closedFile(paths)).catch(() => null);
  try {
    const { mark, atMs } = ClosedSchema.parse(JSON.parse(text ?? ''));
    return Math.abs(Date.now() - atMs) < TRUSTED_MS && mark === (await dataMark(paths.etcdDataDir));
  } catch {
    return false;
  }
};
