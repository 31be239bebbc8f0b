/**
 * Opens snapshots: each is restored into a throwaway directory of this process and served by an etcd of its own. Whatever way the process ends, its
 * etcd ends with it; a directory that a killed process left behind is removed by the next one.
 */

import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { isProcessAlive, processStartTime } from '@quorate/kit/process-info';
import { z } from 'zod';
import type { Etcdutl, RestoreTarget } from './etcdutl';
import { reapOrphan } from './orphan';
import { startPrivateEtcd } from './private-etcd';
import type { OpenedSnapshot, OpenSnapshot } from './snapshot-api';
import { makeServable } from './snapshot-version';
import { type PlainDeps, restoreStored } from './stored-snapshot';

/** What etcd reserves for its write-ahead log when it restores and when it starts, and some more. */
const LOG_BYTES = 160 * 1024 * 1024;
const NAME = 'opened';
const OwnerSchema = z.object({ pid: z.number().int().positive(), startTime: z.string().nullable() });

export type OpenerDeps = {
  /** Where the throwaway directories are made; made itself when it is not there. */
  readonly directory: string;
  /** Asked each time: without them everything else goes on. Throws ETCD_NOT_FOUND. */
  readonly tools: () => Promise<{ readonly etcd: string; readonly etcdutl: string }>;
  /** PATH for children. */
  readonly path: string;
  readonly freeBytes: PlainDeps['freeBytes'];
  /** For those that are encrypted. */
  readonly keys: PlainDeps['keys'];
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
};

export type SnapshotOpener = {
  /** etcdutl compares the footer. */
  readonly open: OpenSnapshot;
  /** The same for a file whose footer was compared already: it is not read once more for that. */
  readonly openWhole: OpenSnapshot;
  /** As `openWhole`, beside a replica that serves: its callers have the processor first. */
  readonly openInBackground: OpenSnapshot;
};

export const createSnapshotOpener = (deps: OpenerDeps): SnapshotOpener => ({
  open: (file, signal) => openIn(deps, { file, skipHashCheck: false }, signal),
  openWhole: (file, signal) => openIn(deps, { file, skipHashCheck: true }, signal),
  openInBackground: (file, signal) => openIn(deps, { file, skipHashCheck: true, isBackground: true }, signal),
});

type Opening = Pick<RestoreTarget, 'file' | 'skipHashCheck'> & { readonly isBackground?: boolean };

const openIn = async (
  deps: OpenerDeps,
  { file, skipHashCheck, isBackground = false }: Opening,
  signal: AbortSignal,
): Promise<OpenedSnapshot> => {
  signal.throwIfAborted();
  const tools = await deps.tools();
  await mkdir(deps.directory, { recursive: true, mode: 0o700 });
  await checkSpace(deps, file);
  const directory = await makeThrowaway(deps.directory);
  const remove = () => rm(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  const dataDir = join(directory, 'etcd');
  try {
    const startedAt = performance.now();
    const etcdutl: Etcdutl = { binary: tools.etcdutl, path: deps.path, isBackground };
    // Of its own kind: nothing ever joins it.
    const alone = {
      name: NAME,
      peerUrl: 'http://localhost:2380',
      clusterToken: `opened-${randomBytes(8).toString('hex')}`,
    };
    const target = { file, dataDir, skipHashCheck, ...alone };
    await makeServable({ dataDir, file, binary: tools.etcd }, () =>
      restoreStored({ ...deps, etcdutl }, target, signal),
    );
    const here = { dataDir, directory, name: NAME, isThrownAway: true, isBackground };
    const etcd = await startPrivateEtcd({ binary: tools.etcd, path: deps.path, ...here, logger: deps.logger }, signal);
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
    await remove().catch(() => undefined);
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
  const needed = (await stat(file)).size + LOG_BYTES;
  const free = await freeBytes(directory);
  if (free >= needed) return;
  throw new AppError('NO_SPACE', {
    message: `restoring ${file} requires ${formatBytes(needed)} in ${directory}, but only ${formatBytes(free)} is free`,
    hint: 'Free up space on that disk.',
    data: { file, needed, free },
  });
};

const PREFIX = 'open-';
const ownerFile = (directory: string): string => join(directory, 'owner.json');

const makeThrowaway = async (parent: string): Promise<string> => {
  const directory = join(parent, `${PREFIX}${randomBytes(4).toString('hex')}`);
  await mkdir(directory, { mode: 0o700 });
  await writeFileAtomic(
    ownerFile(directory),
    JSON.stringify({ pid: process.pid, startTime: await processStartTime(process.pid) }),
  );
  return directory;
};

/** Ends and removes what processes that are gone have left in the directory. Never throws: what cannot be removed is told. */
export const removeLeftOpen = async ({
  directory,
  logger,
}: Pick<OpenerDeps, 'directory' | 'logger'>): Promise<void> => {
  for (const name of await readdir(directory).catch(() => [])) {
    if (!name.startsWith(PREFIX)) continue;
    const left = join(directory, name);
    try {
      if (await isOwned(left)) continue;
      await reapOrphan(join(left, 'etcd'));
      await rm(left, { recursive: true, force: true });
      logger.debug({ directory: left }, 'deleted a leftover temporary copy of an etcd snapshot');
    } catch (error) {
      logger.warn(
        { directory: left, error: String(error) },
        'failed to delete a leftover temporary copy of an etcd snapshot',
      );
    }
  }
};

const isOwned = async (directory: string): Promise<boolean> => {
  const text = await readFileIfExists(ownerFile(directory));
  const owner = OwnerSchema.safeParse(text === null ? null : parseJson(text));
  return owner.success && (await isProcessAlive(owner.data.pid, owner.data.startTime));
};

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
