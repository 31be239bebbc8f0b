/**
 * Opens snapshots for reading. Each snapshot is restored into a temporary directory and served by a private etcd, which
 * exits when this process does. If this process is killed, the next one removes the leftover directory.
 */

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { tryParseJson } from '@quorate/core/text/json';
import { ignoreMissing, readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { mkdir, readdir, rm, stat } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import { isProcessAlive, processStartTime } from '@quorate/kit/process-info';
import * as z from 'zod';
import type { Etcdutl, RestoreTarget } from './etcdutl';
import { reapOrphan } from './orphan';
import { startPrivateEtcd } from './private-etcd';
import type { OpenedSnapshot, OpenSnapshot } from './snapshot-api';
import { restoreAndCheckVersion } from './snapshot-version';
import { restoreStoredSnapshot, type SnapshotDecodeDeps } from './stored-snapshot';

/** The space that etcd preallocates for its write-ahead log during restore and startup, plus a margin. */
const WAL_RESERVE_BYTES = 160 * 1024 * 1024;
const MEMBER_NAME = 'opened';
const OwnerSchema = z.object({ pid: z.number().int().positive(), startTime: z.string().nullable() });

export type OpenerDeps = {
  /** The parent of the temporary directories. It is created if necessary. */
  readonly directory: string;
  /** Locates the binaries or throws ETCD_NOT_FOUND. Called on each use, so that missing tools affect nothing else. */
  readonly tools: () => Promise<{ readonly etcd: string; readonly etcdutl: string }>;
  /** The PATH variable for child processes. */
  readonly path: string;
  readonly freeBytes: SnapshotDecodeDeps['freeBytes'];
  /** Provides the keys of encrypted snapshots. */
  readonly keys: SnapshotDecodeDeps['keys'];
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
};

export type SnapshotOpener = {
  /** Opens a snapshot and lets etcdutl verify its checksum. */
  readonly open: OpenSnapshot;
  /** Opens a snapshot whose checksum the caller has already verified, which saves one read of the file. */
  readonly openVerified: OpenSnapshot;
  /** Like `openVerified`, but with a lower CPU priority so that the replica's requests are not slowed down. */
  readonly openInBackground: OpenSnapshot;
};

/** Creates a `SnapshotOpener` that restores snapshots under `deps.directory`. */
export const createSnapshotOpener = (deps: OpenerDeps): SnapshotOpener => ({
  open: (file, signal) => openInTempDir(deps, { file, skipHashCheck: false }, signal),
  openVerified: (file, signal) => openInTempDir(deps, { file, skipHashCheck: true }, signal),
  openInBackground: (file, signal) => openInTempDir(deps, { file, skipHashCheck: true, isBackground: true }, signal),
});

type OpenOptions = Pick<RestoreTarget, 'file' | 'skipHashCheck'> & { readonly isBackground?: boolean };

const openInTempDir = async (
  deps: OpenerDeps,
  { file, skipHashCheck, isBackground = false }: OpenOptions,
  signal: AbortSignal,
): Promise<OpenedSnapshot> => {
  signal.throwIfAborted();
  const tools = await deps.tools();
  await mkdir(deps.directory, { recursive: true, mode: 0o700 });
  await checkSpace(deps, file);
  const directory = await createTempDir(deps.directory);
  const remove = () => rm(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  const dataDir = join(directory, 'etcd');
  try {
    const startedAt = performance.now();
    const etcdutl: Etcdutl = { binary: tools.etcdutl, path: deps.path, isBackground };
    // The unique cluster token ensures that no other member can join.
    const singleMember = {
      name: MEMBER_NAME,
      peerUrl: 'http://localhost:2380',
      clusterToken: `opened-${randomBytes(8).toString('hex')}`,
    };
    const target = { file, dataDir, skipHashCheck, ...singleMember };
    await restoreAndCheckVersion({ dataDir, file, binary: tools.etcd }, () =>
      restoreStoredSnapshot({ ...deps, etcdutl }, target, signal),
    );
    const etcdOptions = { dataDir, directory, name: MEMBER_NAME, isTemporary: true, isBackground };
    const etcd = await startPrivateEtcd(
      { binary: tools.etcd, path: deps.path, ...etcdOptions, logger: deps.logger },
      signal,
    );
    const restoreMs = performance.now() - startedAt;
    let closed: Promise<void> | null = null;
    const close = () => {
      closed ??= etcd
        .stop()
        .then(remove)
        .catch((error: unknown) =>
          deps.logger.warn(
            { directory, error: String(error) },
            'failed to delete the temporary copy of an etcd snapshot',
          ),
        );
      return closed;
    };
    return { client: etcd.client, restoreMs, close };
  } catch (error) {
    await remove().catch(
      warnAndContinue(deps.logger, 'failed to delete the temporary copy of an etcd snapshot', { directory }),
    );
    throw error instanceof AppError && error.code === 'DATA_DIR_CORRUPT'
      ? new AppError('SNAPSHOT_CORRUPT', {
          message: `etcd failed to start from ${file}: ${error.message}`,
          cause: error,
          data: { file },
        })
      : error;
  }
};

const checkSpace = async ({ directory, freeBytes }: OpenerDeps, file: string): Promise<void> => {
  const needed = (await stat(file)).size + WAL_RESERVE_BYTES;
  const free = await freeBytes(directory);
  if (free >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `restoring ${file} requires ${formatBytes(needed)} in ${directory}, but only ${formatBytes(free)} is available (excluding reserved space)`,
    hint: 'Free up space on that disk.',
    data: { file, needed, free },
  });
};

const TEMP_DIR_PREFIX = 'open-';
const ownerFile = (directory: string): string => join(directory, 'owner.json');

const createTempDir = async (parent: string): Promise<string> => {
  const directory = join(parent, `${TEMP_DIR_PREFIX}${randomBytes(4).toString('hex')}`);
  await mkdir(directory, { mode: 0o700 });
  await writeFileAtomic(
    ownerFile(directory),
    JSON.stringify({ pid: process.pid, startTime: await processStartTime(process.pid) }),
  );
  return directory;
};

/**
 * Stops the etcd processes and removes the temporary directories that dead processes left behind. Failures are logged
 * and never thrown.
 */
export const removeLeftoverSnapshotDirs = async ({
  directory,
  logger,
}: Pick<OpenerDeps, 'directory' | 'logger'>): Promise<void> => {
  const names = await readdir(directory)
    .catch(ignoreMissing)
    .catch(warnAndContinue(logger, 'failed to list the temporary copies of etcd snapshots', { directory }));
  for (const name of names ?? []) {
    if (!name.startsWith(TEMP_DIR_PREFIX)) continue;
    const tempDir = join(directory, name);
    try {
      if (await isOwnerAlive(tempDir)) continue;
      await reapOrphan(join(tempDir, 'etcd'));
      await rm(tempDir, { recursive: true, force: true });
      logger.debug({ directory: tempDir }, 'deleted a leftover temporary copy of an etcd snapshot');
    } catch (error) {
      logger.warn(
        { directory: tempDir, error: String(error) },
        'failed to delete a leftover temporary copy of an etcd snapshot',
      );
    }
  }
};

const isOwnerAlive = async (directory: string): Promise<boolean> => {
  const text = await readFileIfExists(ownerFile(directory));
  const owner = OwnerSchema.safeParse(tryParseJson(text));
  return owner.success && (await isProcessAlive(owner.data.pid, owner.data.startTime));
};
