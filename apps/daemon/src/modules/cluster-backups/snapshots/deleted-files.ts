/**
 * Keeps a replica's deleted snapshots until their recovery period ends. Each one is stored with its metadata in
 * `DIR/.deleted/UNTIL_MS-REASON-NAME/`, so its deadline does not depend on etcd. See "Deleted backups" in DESIGN.md.
 */
import { join } from 'node:path';
import {
  type DeletedCopy,
  type DeletionReason,
  DeletionReasonSchema,
  findRotatedSnapshot,
} from '@quorate/core/cluster-backups/snapshots/deleted';
import {
  manifestFileName,
  parseSnapshotTime,
  verificationFileName,
} from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { type BackupConfig, DELETED_DIR } from '@quorate/core/config/backup-schema';
import { tryParseJson } from '@quorate/core/text/json';
import { ignoreMissing, readFileIfExists, syncDirectory, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { mkdir, readdir, rename, rm, stat } from '@quorate/kit/isolated-fs';
import { createMutex } from '@quorate/kit/mutex';
import * as z from 'zod';
import { isolateBackupDir } from './backup-disk';
import { removeSnapshot, toDirFailure } from './snapshot-dir';

type DeletedFilesDeps = {
  /** The settings of the configuration file. The cluster-wide policy must have no influence here. */
  readonly file: Pick<BackupConfig, 'recovery_period' | 'interval' | 'retention'>;
  readonly isRetentionExplicit: boolean;
  readonly dataDir: string;
  readonly clock: Pick<Clock, 'now'>;
};
/** A deleted snapshot. `path` is the directory that contains its files, and `id` is the name of that directory. */
export type DeletedFile = { readonly id: string; readonly path: string; readonly copy: DeletedCopy };

const ENTRY = /^(\d{1,16})-([a-z]+)-(.+)$/;

/** An entry without a snapshot is left by an interrupted operation, and has the size 0. */
const readEntries = async (dir: string): Promise<DeletedFile[]> => {
  const entries: DeletedFile[] = [];
  for (const id of (await readdir(join(dir, DELETED_DIR)).catch(ignoreMissing)) ?? []) {
    const [, until, reasonText, name = ''] = ENTRY.exec(id) ?? [];
    const reason = DeletionReasonSchema.safeParse(reasonText).data;
    if (reason === undefined || parseSnapshotTime(name) === null) continue;
    const path = join(dir, DELETED_DIR, id);
    const sizeBytes = (await stat(join(path, name)).catch(ignoreMissing))?.size ?? 0;
    entries.push({ id, path, copy: { v: 1, name, sizeBytes, reason, untilMs: Number(until) } });
  }
  return entries;
};

/** Removes a deleted snapshot permanently. */
export const removeDeletedFile = ({ path }: Pick<DeletedFile, 'path'>): Promise<void> =>
  rm(path, { recursive: true, force: true });

const moveToEntry = async (dir: string, { name, id }: { readonly name: string; readonly id: string }) => {
  const path = join(dir, DELETED_DIR, id);
  await mkdir(path, { recursive: true, mode: 0o700 });
  // The snapshot moves first, because retention never deletes a snapshot that has no manifest.
  for (const file of [name, verificationFileName(name), manifestFileName(name)])
    await rename(join(dir, file), join(path, file)).catch(ignoreMissing);
  for (const changed of [path, join(dir, DELETED_DIR), dir]) await syncDirectory(changed);
};

// @stored data/deleted-backup-dirs.json
export const DirectoryListSchema = z.object({ v: z.literal(1), dirs: z.array(z.string()) });

/** The list is in the data directory, so a change of the backup directory cannot hide the deleted snapshots. */
const createDirectoryList = (dataDir: string) => {
  const file = join(dataDir, 'deleted-backup-dirs.json');
  const runExclusively = createMutex();
  const read = async (): Promise<string[]> =>
    DirectoryListSchema.safeParse(tryParseJson(await readFileIfExists(file))).data?.dirs ?? [];
  const add = async (dir: string): Promise<void> => {
    const dirs = await read();
    if (!dirs.includes(dir)) await writeFileAtomic(file, `${JSON.stringify({ v: 1, dirs: [...dirs, dir] })}\n`);
  };
  return { read, add: (dir: string) => runExclusively(() => add(dir), new AbortController().signal) };
};

/** Creates the operations on this replica's deleted snapshots. They throw `BACKUP_DIR_UNUSABLE` or `DISK_FULL`. */
export const createDeletedFiles = (deps: DeletedFilesDeps) => {
  const { file, dataDir, clock } = deps;
  const dirs = createDirectoryList(dataDir);
  const discard = async (dir: string, name: string, reason: DeletionReason): Promise<void> => {
    if (file.recovery_period === 0) return removeSnapshot(dir, name);
    const id = `${Math.ceil(clock.now() + file.recovery_period)}-${reason}-${name}`;
    try {
      await dirs.add(dir);
      await moveToEntry(dir, { name, id });
    } catch (error) {
      throw toDirFailure(error, dir);
    }
  };
  return {
    hasRecoveryPeriod: file.recovery_period > 0,
    /** Deletes a snapshot, which stays recoverable. */
    discard,
    /** Deletes a snapshot for retention. `names` lists the snapshots that retention has counted, oldest first. */
    expire: (dir: string, name: string, names: readonly string[]): Promise<void> => {
      const schedule = { newest: file.retention, intervalMs: file.interval };
      const isRotated = deps.isRetentionExplicit && findRotatedSnapshot(names, schedule) === name;
      return isRotated ? removeSnapshot(dir, name) : discard(dir, name, 'retention');
    },
    /** Lists the deleted snapshots in `dir` and in the former backup directories that are readable. */
    list: async (dir: string): Promise<DeletedFile[]> => {
      const entries = await readEntries(dir).catch((error: unknown) => Promise.reject(toDirFailure(error, dir)));
      for (const former of (await dirs.read()).filter((other) => other !== dir)) {
        isolateBackupDir(former, dataDir);
        entries.push(...(await readEntries(former).catch(() => [])));
      }
      return entries;
    },
  };
};
export type DeletedFiles = ReturnType<typeof createDeletedFiles>;
