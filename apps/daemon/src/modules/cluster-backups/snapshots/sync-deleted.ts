/** Executes the undelete requests for this replica, removes its expired snapshots, and lists the others in etcd. */
import { join } from 'node:path';
import { FETCHED_RETENTION_MS } from '@quorate/core/cluster-backups/snapshots/protected-snapshots';
import { manifestFileName, verificationFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { errorChain } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type DeletedFile, type DeletedFiles, removeDeletedFile } from './deleted-files';
import { copySnapshot } from './move-snapshots';
import { readSnapshot, requireAvailableBytes, temporaryFileName } from './snapshot-dir';
import type { BackupsStore } from './store';
import { reconcileRecord } from './sync-catalog';
import { commitSnapshotFile } from './write-snapshot';

type SyncDeps = {
  readonly store: Pick<BackupsStore, 'change' | 'listDeleted' | 'publishDeleted' | 'writeDeleted'>;
  readonly deletedFiles: Pick<DeletedFiles, 'list'>;
  readonly dir: string;
  readonly replica: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
};

/** Returns false if the name is taken. The metadata comes first, or the snapshot would count as imported. */
const moveBack = async ({ dir, replica }: SyncDeps, { path, copy }: DeletedFile): Promise<boolean> => {
  const { name } = copy;
  if ((await readSnapshot(dir, name)) !== null) return false;
  for (const sidecar of [manifestFileName(name), verificationFileName(name)]) {
    const text = await readFileIfExists(join(path, sidecar));
    if (text !== null) await writeFileAtomic(join(dir, sidecar), text);
  }
  try {
    return await commitSnapshotFile(join(path, name), { dir, name });
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'EXDEV')) throw error;
    await requireAvailableBytes(dir, copy.sizeBytes);
    return copySnapshot({ from: path, to: dir, name, temporary: join(dir, temporaryFileName(name, replica)) });
  }
};

/** A file with a manifest is preferred, so that an imported file cannot take the place of a backup with its name. */
const undelete = async (deps: SyncDeps, entries: readonly DeletedFile[], signal: AbortSignal): Promise<void> => {
  const { store, dir, replica, clock } = deps;
  const files = await Promise.all(entries.map(({ path, copy }) => readSnapshot(path, copy.name)));
  const entry = entries.find((_, index) => files[index]?.manifest) ?? entries[0];
  if (entry === undefined || !(await moveBack(deps, entry))) return;
  await removeDeletedFile(entry);
  const { name } = entry.copy;
  deps.logger.info({ name }, 'undeleted a backup');
  const file = await readSnapshot(dir, name);
  if (file?.manifest == null) return;
  const record = reconcileRecord(null, { file, manifest: file.manifest, replica });
  const keptUntilMs = clock.now() + FETCHED_RETENTION_MS;
  await store.change({ replica, name }, () => record && { ...record, keptUntilMs }, { signal });
};

/** Runs one pass. A request that fails stays pending, and the next pass repeats it. */
export const syncDeleted = async (deps: SyncDeps, signal: AbortSignal): Promise<void> => {
  const { store, deletedFiles, dir, replica, clock, logger } = deps;
  const listPresent = async () => (await deletedFiles.list(dir)).filter(({ copy }) => copy.sizeBytes > 0);
  const failedNames = new Set<string>();
  for (const found of await store.listDeleted(signal)) {
    const { record } = found;
    if (found.replica !== replica || record?.isUndeleteRequested !== true) continue;
    const { name } = record;
    try {
      const entries = (await listPresent()).filter(({ copy }) => copy.name === name);
      await undelete(deps, entries, signal);
      await store.writeDeleted({ ...found, record: { ...record, isUndeleteRequested: false } }, signal);
    } catch (error) {
      signal.throwIfAborted();
      failedNames.add(name);
      logger.warn({ name, chain: errorChain(error) }, 'failed to undelete a backup');
    }
  }
  const remaining: DeletedFile[] = [];
  for (const entry of await deletedFiles.list(dir)) {
    const { name, untilMs, sizeBytes } = entry.copy;
    if (untilMs <= clock.now() && !failedNames.has(name)) await removeDeletedFile(entry);
    else if (sizeBytes > 0) remaining.push(entry);
  }
  await store.publishDeleted(replica, new Map(remaining.map(({ id, copy }) => [id, copy])), signal);
};
