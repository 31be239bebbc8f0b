/**
 * Updates this replica's catalog records to match its backup directory. It adds files that were copied in manually,
 * drops the records of missing files, and executes pending deletion requests. All steps are idempotent, and no record
 * is dropped if the directory cannot be read.
 */

import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { SnapshotEncoding } from '@quorate/core/cluster-backups/snapshots/encoding';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { createRemovedReplicaPredicate } from './backups';
import type { BackupReplica } from './choose-replica';
import type { DeletedFiles } from './deleted-files';
import { listSnapshots, readSnapshot, type SnapshotOnDisk } from './snapshot-dir';
import type { BackupsStore, FoundSnapshot } from './store';

type FileInfo = { readonly sizeBytes: number; readonly sha256: string; readonly encoding?: SnapshotEncoding | null };

type CatalogSyncDeps = {
  readonly store: Pick<BackupsStore, 'listByReplica' | 'change' | 'deletions' | 'removeRecord'>;
  /** This replica's backup directory. */
  readonly dir: string;
  /** Reads a file and returns its size, its SHA-256 and, if known, its encoding. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<FileInfo>;
  readonly discard: DeletedFiles['discard'];
  readonly replica: string;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Logger;
  /**
   * The files that are known to match their records, least recently checked first. The caller removes a name when its
   * file changes. If absent, all files are read.
   */
  readonly synced?: Set<string>;
};

/** A file without a manifest is ignored for this long after a change, because it may still be incomplete. */
const SETTLED_MS = 5_000;
/** The number of synced files that each pass rechecks, so that changes without a notification are found eventually. */
const RECHECKS_PER_PASS = 32;
/** The number of files that are added concurrently when many are new, so that etcd can batch the commits. */
const BATCH_SIZE = 16;

/** Runs one sync pass. Returns false if a recently modified file was skipped and another pass is needed. */
export const syncCatalog = async (deps: CatalogSyncDeps, signal: AbortSignal): Promise<boolean> => {
  await executeDeletions(deps, signal);
  // Read the records first, so that a snapshot that is created in between is not treated as missing.
  const records = new Map((await deps.store.listByReplica(deps.replica, signal)).map((found) => [found.name, found]));
  const { synced = new Set() } = deps;
  for (const name of [...synced].slice(0, RECHECKS_PER_PASS)) synced.delete(name);
  const present = new Set(await listSnapshots(deps.dir));
  let isDone = true;
  const checkFile = async (name: string): Promise<void> => {
    // Add the name before reading the file, so that a concurrent change removes the name again.
    synced.add(name);
    let isSynced = false;
    try {
      const file = await readSnapshot(deps.dir, name);
      if (file === null) present.delete(name);
      else isSynced = await syncFile(deps, { file, found: records.get(name) ?? null }, signal);
      isDone &&= isSynced || file === null;
    } finally {
      if (!isSynced) synced.delete(name);
    }
  };
  const due = [...present].filter((name) => records.get(name)?.record == null || !synced.has(name));
  const batchSize = due.length > RECHECKS_PER_PASS ? BATCH_SIZE : 1;
  for (let offset = 0; offset < due.length; offset += batchSize) {
    const failed = (await Promise.allSettled(due.slice(offset, offset + batchSize).map(checkFile))).find(
      (result) => result.status === 'rejected',
    );
    if (failed !== undefined) throw failed.reason;
  }
  for (const { name } of records.values()) if (!present.has(name)) await dropRecord(deps, name, signal);
  return isDone;
};

const executeDeletions = async (
  { store, dir, discard, replica, logger }: CatalogSyncDeps,
  signal: AbortSignal,
): Promise<void> => {
  const requests = (await store.deletions(signal)).filter((request) => request.replica === replica);
  for (const { name, deletion } of requests) {
    // Delete only files with a valid snapshot name, whatever the request contains.
    if (parseSnapshotTime(name) !== null && (await readSnapshot(dir, name)) !== null) {
      await discard(dir, name, 'request');
      logger.info({ name, by: deletion?.by ?? null }, 'deleted a backup on request');
    }
    await store.removeRecord({ replica, name }, { signal });
  }
};

const dropRecord = async (
  { store, dir, replica, logger }: CatalogSyncDeps,
  name: string,
  signal: AbortSignal,
): Promise<void> => {
  if ((await readSnapshot(dir, name)) !== null) return;
  await store.change({ replica, name }, () => null, { signal });
  logger.info({ name }, 'a backup file is missing from the backup directory');
};

type FileAndRecord = { readonly file: SnapshotOnDisk; readonly found: FoundSnapshot | null };

/** Creates or updates the record of one file. Returns false if the file is too new to be added. */
const syncFile = async (
  deps: CatalogSyncDeps,
  { file, found }: FileAndRecord,
  signal: AbortSignal,
): Promise<boolean> => {
  const { store, replica, clock, logger } = deps;
  const key = { replica, name: file.name };
  const existingRecord = found?.record ?? null;
  const manifest =
    file.manifest ?? (existingRecord?.manifest.sizeBytes === file.sizeBytes ? existingRecord.manifest : null);
  if (manifest === null) {
    if (clock.now() - file.modifiedAtMs < SETTLED_MS) return false;
    const placeholder = createPlaceholderManifest(file, await deps.inspect(join(deps.dir, file.name), signal));
    await store.change(key, (previous) => reconcileRecord(previous, { file, manifest: placeholder, replica }), {
      signal,
    });
    logger.info({ name: file.name }, 'discovered an etcd snapshot without a manifest in the backup directory');
    return true;
  }
  const updated = reconcileRecord(existingRecord, { file, manifest, replica });
  if (updated !== undefined)
    await store.change(key, (previous) => reconcileRecord(previous, { file, manifest, replica }), { signal });
  return true;
};

type ReconcileInput = { readonly file: SnapshotOnDisk; readonly manifest: Manifest; readonly replica: string };

/**
 * Returns the record that matches the file, or undefined if `previous` already matches. Preserves the fields that other
 * tasks of this replica have written.
 */
export const reconcileRecord = (
  previous: CatalogRecord | null,
  { file, manifest, replica }: ReconcileInput,
): CatalogRecord | undefined => {
  const isSameFile = previous?.manifest.sha256 === manifest.sha256;
  const verification = newerVerification(file.verification, isSameFile ? (previous?.verification ?? null) : null);
  const creator = manifest.cluster?.replica ?? null;
  const next: CatalogRecord = {
    v: 1,
    manifest,
    verification,
    // Only an existing record knows the source of a copy. Without one, assume the creator named in the manifest.
    copiedFrom:
      isSameFile && previous !== null
        ? previous.copiedFrom
        : creator === null || creator === replica || manifest.origin === 'imported'
          ? null
          : creator,
    currentAtMs: Math.max(manifest.takenAtMs, isSameFile && previous !== null ? previous.currentAtMs : 0),
    ...(isSameFile && previous?.keptUntilMs !== undefined ? { keptUntilMs: previous.keptUntilMs } : {}),
    ...(isSameFile && previous?.isFromClone === true ? { isFromClone: true } : {}),
  };
  return isDeepStrictEqual(previous, next) ? undefined : next;
};

const newerVerification = (a: Verification | null, b: Verification | null): Verification | null =>
  a === null || (b !== null && b.atMs > a.atMs) ? b : a;

type CleanupDeps = {
  readonly store: Pick<BackupsStore, 'list' | 'states' | 'removeRecord' | 'forgetReplica' | 'publishDeleted'>;
  readonly replicas: () => readonly BackupReplica[];
};

/**
 * Deletes the records of removed replicas. Their backup states are deleted immediately, and their catalog records once
 * the cluster has a newer verified snapshot. A replica that rejoins adds its files again.
 */
export const cleanUpRemovedReplicas = async (
  { store, replicas }: CleanupDeps,
  snapshots: readonly Snapshot[],
  signal: AbortSignal,
): Promise<void> => {
  const isReplicaRemoved = createRemovedReplicaPredicate(replicas());
  for (const { replica } of await store.states(signal))
    if (isReplicaRemoved(replica)) {
      await store.publishDeleted(replica, new Map(), signal);
      await store.forgetReplica(replica, { signal });
    }
  const newest = snapshots.findIndex(({ isOfThisCluster, state }) => isOfThisCluster && state === 'verified');
  if (newest < 0) return;
  const needed = new Set(snapshots.slice(0, newest + 1).map(({ name }) => name));
  for (const { replica, name } of await store.list(signal))
    if (isReplicaRemoved(replica) && !needed.has(name)) await store.removeRecord({ replica, name }, { signal });
};

/** Builds a placeholder manifest for a snapshot file that has none. */
export const createPlaceholderManifest = (
  file: Pick<SnapshotOnDisk, 'name'>,
  { sizeBytes, sha256, encoding }: FileInfo,
): Manifest => ({
  v: 1,
  name: file.name,
  takenAtMs: parseSnapshotTime(file.name) ?? 0,
  origin: 'imported',
  sizeBytes,
  sha256,
  ...(encoding == null ? {} : { encoding }),
  revision: null,
  keys: null,
  cluster: null,
  versions: { quorate: 'unknown', etcd: 'unknown' },
  durationMs: 0,
  signature: null,
});
