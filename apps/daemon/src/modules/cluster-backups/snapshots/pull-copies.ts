/**
 * Copies snapshots from other replicas, so that losing one host does not lose a backup. Each copy is checked against
 * the recorded checksum and then verified with a test restore. An interrupted copy restarts from the beginning, and a
 * file gets its final name only when it is complete.
 */

import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { type CopySource, planCopies } from '@quorate/core/cluster-backups/snapshots/plan-copies';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import type { Retention } from '@quorate/core/cluster-backups/snapshots/retention';
import { manifestFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { rm } from '@quorate/kit/isolated-fs';
import type { Logger } from '@quorate/kit/logger';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { MountGuard } from './effective-policy';
import {
  isFileExistsError,
  listSnapshots,
  requireAvailableBytes,
  temporaryFileName,
  toDirFailure,
} from './snapshot-dir';
import type { BackupsStore } from './store';
import { commitSnapshotFile, writeSnapshotFile } from './write-snapshot';

export type PullDeps = MountGuard & {
  readonly store: Pick<BackupsStore, 'find' | 'deletions' | 'change'>;
  /** Returns all snapshots in the catalog, newest first. */
  readonly snapshots: (signal: AbortSignal) => Promise<readonly Snapshot[]>;
  /** Streams a snapshot file from the given location. A chunk is valid only until the next one is requested. */
  readonly fetch: (from: string, name: string, signal: AbortSignal) => AsyncIterable<Uint8Array>;
  /** Enqueues the verification of this replica's copy. */
  readonly verify: (name: string, signal: AbortSignal) => Promise<unknown>;
  /** The completed copies whose verification could not be enqueued yet. The set is kept between passes. */
  readonly pendingVerifications?: Set<string>;
  readonly dir: string;
  readonly replica: string;
  readonly retention: Retention;
  /** The rate limit. 0 means unlimited. */
  readonly bytesPerSecond: number;
  readonly clock: Pick<Clock, 'now' | 'monotonic' | 'sleep'>;
  readonly logger: Logger;
};

/** Copies all missing snapshots. A failure does not block the other copies; the first error is thrown at the end. */
export const pullCopies = async (deps: PullDeps, signal: AbortSignal): Promise<void> => {
  const unwanted = await listPendingDeletions(deps, signal);
  const snapshots = await deps.snapshots(signal);
  const present = await listSnapshots(deps.dir);
  const sources = planCopies(snapshots, {
    self: deps.replica,
    retention: deps.retention,
    present,
    unwanted,
    nowMs: deps.clock.now(),
  });
  for (const name of deps.pendingVerifications ?? []) {
    if (present.includes(name)) await deps.verify(name, signal);
    deps.pendingVerifications?.delete(name);
  }
  const failures: unknown[] = [];
  for (const source of sources) {
    try {
      await pullSnapshot(deps, source, signal);
    } catch (error) {
      signal.throwIfAborted();
      deps.logger.warn(
        { name: source.name, from: source.from, chain: errorChain(error) },
        'failed to copy a backup from another replica',
      );
      failures.push(error);
    }
  }
  if (failures.length > 0) throw failures[0];
};

const listPendingDeletions = async ({ store }: PullDeps, signal: AbortSignal): Promise<Set<string>> =>
  new Set((await store.deletions(signal)).map(({ name }) => name));

/**
 * Copies one snapshot from a replica or an object store, and adds it to the catalog.
 * @throws AppError `SNAPSHOT_CORRUPT` if the checksum does not match, `CONFLICT` if the snapshot is already being
 *   transferred to this replica, `DISK_FULL` or `BACKUP_DIR_UNUSABLE`.
 */
export const pullSnapshot = async (deps: PullDeps, source: CopySource, signal: AbortSignal): Promise<void> => {
  const { dir, replica } = deps;
  await deps.requireMounted(dir);
  await requireAvailableBytes(dir, source.sizeBytes, await deps.readGuestReserveBytes?.(dir));
  const temporary = join(dir, temporaryFileName(source.name, replica));
  const limit = createRateLimit(deps.bytesPerSecond, deps.clock);
  const throttle = createCpuThrottle(signal);
  let ownsTemporary = true;
  try {
    const pace = async (bytes: number): Promise<void> => void (await Promise.all([limit(bytes, signal), throttle()]));
    const file = await writeSnapshotFile(temporary, deps.fetch(source.from, source.name, signal), pace);
    if (file.sha256 !== source.sha256)
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: `the copy of backup ${source.name} received from ${source.from} is corrupt: SHA-256 checksum mismatch`,
        hint: `Verify the copy on ${source.from}: quorate cluster backup verify ${source.name} --replica ${source.from}.`,
      });
    await commitCopy(deps, { source, temporary }, signal);
  } catch (error) {
    ownsTemporary = !isFileExistsError(error);
    if (ownsTemporary) throw toDirFailure(error, dir);
    throw new AppError('CONFLICT', {
      message: `backup ${source.name} is already being transferred to host ${replica}`,
      cause: error,
    });
  } finally {
    // After a successful copy, the temporary file no longer exists.
    if (ownsTemporary) await rm(temporary, { force: true }).catch(() => undefined);
  }
};

const THROTTLE_MS = { least: 5, most: 50 };

/**
 * Creates a throttle that sleeps for as long as the event loop was busy since the last sleep. Without it, a copy over a
 * fast network would saturate the process and delay API requests. On a slow network, it rarely sleeps.
 */
const createCpuThrottle = (signal: AbortSignal): (() => Promise<void>) => {
  let since = performance.eventLoopUtilization();
  return async () => {
    const { active } = performance.eventLoopUtilization(since);
    if (active < THROTTLE_MS.least) return;
    await systemClock.sleep(Math.min(active, THROTTLE_MS.most), signal);
    since = performance.eventLoopUtilization();
  };
};

/** Gives the file its final name and adds it to the catalog, unless the snapshot was deleted meanwhile. */
const commitCopy = async (
  deps: PullDeps,
  { source, temporary }: { readonly source: CopySource; readonly temporary: string },
  signal: AbortSignal,
): Promise<void> => {
  const { store, dir, replica, logger } = deps;
  const { name, from } = source;
  const record = (await store.find(from, name, signal))?.record ?? null;
  if (
    record === null ||
    record.manifest.sha256 !== source.sha256 ||
    (await listPendingDeletions(deps, signal)).has(name)
  ) {
    logger.info({ name, from }, 'discarding a copied backup that is no longer needed');
    return;
  }
  const { manifest } = record;
  // Write the manifest first, or the catalog sync would treat the file as imported. Imported files have no manifest.
  if (manifest.cluster !== null)
    await writeFileAtomic(join(dir, manifestFileName(name)), `${JSON.stringify(manifest, null, 2)}\n`);
  if (!(await commitSnapshotFile(temporary, { dir, name }))) return;
  deps.pendingVerifications?.add(name);
  await store.change(
    { replica, name },
    (before) => ({ v: 1, manifest, verification: null, currentAtMs: record.currentAtMs, ...before, copiedFrom: from }),
    {
      signal,
    },
  );
  logger.info({ name, from, bytes: manifest.sizeBytes }, 'copied a backup from another replica');
  await deps.verify(name, signal);
  deps.pendingVerifications?.delete(name);
};
