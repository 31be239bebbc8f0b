/**
 * Reads and writes the side files that mark backups as deleted, and removes snapshots. Only a marker can end a recovery
 * period, because a restored cluster can have any records. See "Deleted backups" in DESIGN.md.
 */

import { randomUUID } from 'node:crypto';
import { isAppError } from '@quorate/core/errors/app-error';
import { DAY_MS } from '@quorate/core/units';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import type { StoredVmBackup } from '../resources/definitions/vm-backup';
import { buildVmJob } from '../resources/vm-job';
import type { BackupsDeps } from './deps';
import { claimLocation } from './locations';
import { DELETION_PREFIX, decryptDeletion, decryptManifest, encryptDeletion, MANIFEST_PREFIX } from './manifest';
import {
  getProjectKey,
  type LocatedRepository,
  type OpenRepository,
  openRepository,
  readSideFiles,
} from './repositories';

/** A prune schedules the next one, so a longer period needs no longer delay. */
const MAX_DELAY_MS = 28 * DAY_MS;

/** Opens the repository of a backup in order to change it. Throws the errors of `claimLocation` and `openRepository`. */
const openForChange = async (deps: BackupsDeps, record: StoredVmBackup, signal: AbortSignal) => {
  await claimLocation(deps, record.place, signal);
  return openRepository(deps, { id: record.repository }, signal);
};

/**
 * Returns the deletion markers of a repository by the ID of their restic snapshot. An unreadable marker is null.
 * `snapshotId` selects one marker.
 */
export const readDeletions = async (
  deps: BackupsDeps,
  { repository, snapshotId = '' }: { readonly repository: LocatedRepository; readonly snapshotId?: string },
  signal: AbortSignal,
) => {
  const key = getProjectKey(deps, repository);
  const markers = await readSideFiles(deps, repository, {
    prefix: DELETION_PREFIX + snapshotId,
    decode: ({ name, text }) => [name.slice(DELETION_PREFIX.length), decryptDeletion(text, key)] as const,
    signal,
  });
  return new Map(markers);
};

/**
 * Reports whose manifest the snapshot of a record has. A snapshot with a `foreign` manifest belongs to another backup,
 * and must stay as it is. A restored record, a node or a copy can name such a snapshot.
 */
export const findManifestOwner = async (
  deps: BackupsDeps,
  { record, repository }: { readonly record: StoredVmBackup; readonly repository: OpenRepository },
  signal: AbortSignal,
): Promise<'none' | 'unreadable' | 'own' | 'foreign'> => {
  const key = getProjectKey(deps, repository);
  const prefix = MANIFEST_PREFIX + record.content.snapshotId;
  const decode = ({ text }: { readonly text: string }) => decryptManifest(text, key);
  const [manifest] = await readSideFiles(deps, repository, { prefix, decode, signal });
  if (manifest === undefined) return 'none';
  if (manifest === null || manifest === 'unsupported') return 'unreadable';
  return manifest.id === record.id ? 'own' : 'foreign';
};

const hasManifest = async (...args: Parameters<typeof findManifestOwner>): Promise<boolean> =>
  ['own', 'unreadable'].includes(await findManifestOwner(...args));

/**
 * Ensures that a deleted backup has a marker, and returns the end of its recovery period in Unix milliseconds. The
 * result is 0 if the repository has no complete backup to recover.
 *
 * @param options.isNew - True for a new deletion, whose period starts now even if an older marker exists.
 */
export const markDeleted = async (
  deps: BackupsDeps,
  { record, isNew }: { readonly record: StoredVmBackup; readonly isNew: boolean },
  signal: AbortSignal,
): Promise<number> => {
  const repository = await openForChange(deps, record, signal);
  if (!(await hasManifest(deps, { record, repository }, signal))) return 0;
  const { snapshotId } = record.content;
  const existing = (await readDeletions(deps, { repository, snapshotId }, signal)).get(snapshotId);
  if (!isNew && existing?.id === record.id) return existing.untilMs;
  const nowMs = Math.floor(deps.clock.now());
  const untilMs = Math.max(nowMs + deps.policy.recoveryPeriodMs, existing?.untilMs ?? 0);
  if (untilMs <= nowMs) return 0;
  const { node, destination } = repository;
  const text = encryptDeletion({ id: record.id, untilMs }, getProjectKey(deps, repository));
  const file = { destination, name: DELETION_PREFIX + snapshotId, text };
  await deps.links.call({ node, call: repositoryCalls.writeSideFile }, file, { signal });
  return untilMs;
};

/** Removes the marker of a backup. Returns false if the repository no longer has the backup. */
export const unmarkDeleted = async (deps: BackupsDeps, record: StoredVmBackup, signal: AbortSignal) => {
  const repository = await openForChange(deps, record, signal);
  if (!(await hasManifest(deps, { record, repository }, signal))) return false;
  const { node, destination } = repository;
  const names = [DELETION_PREFIX + record.content.snapshotId];
  await deps.links.call({ node, call: repositoryCalls.removeSideFiles }, { destination, names }, { signal });
  return true;
};

/** Permanently removes a backup's manifest, snapshot and marker. The next prune frees the data. */
export const removeSnapshot = async (deps: BackupsDeps, record: StoredVmBackup, signal: AbortSignal): Promise<void> => {
  const repository = await openForChange(deps, record, signal);
  const { node, destination, access } = repository;
  const { snapshotId } = record.content;
  const removeSideFile = (prefix: string) => {
    const names = [prefix + snapshotId];
    return deps.links.call({ node, call: repositoryCalls.removeSideFiles }, { destination, names }, { signal });
  };
  try {
    if ((await findManifestOwner(deps, { record, repository }, signal)) === 'foreign') return;
    await removeSideFile(MANIFEST_PREFIX);
    deps.failpoint('vm-backup.manifest-removed');
    await deps.links.call(
      { node, call: repositoryCalls.forget },
      { repository: access, snapshotIds: [snapshotId] },
      { signal },
    );
    await removeSideFile(DELETION_PREFIX);
  } catch (error) {
    if (!isAppError(error, 'REPOSITORY_MISSING')) throw error;
  }
};

/**
 * Schedules the prune that follows the end of a recovery period. A prune blocks backups, so a repository has at most one
 * such prune a day, at a time of day that its ID determines.
 */
export const scheduleExpiry = async (
  { clock, queue }: BackupsDeps,
  { repository: id, untilMs }: { readonly repository: string; readonly untilMs: number },
  signal: AbortSignal,
): Promise<void> => {
  const nowMs = clock.now();
  const offsetMs = Number.parseInt(id, 16) % DAY_MS;
  const day = Math.floor((Math.min(Math.max(untilMs, nowMs), nowMs + MAX_DELAY_MS) - offsetMs) / DAY_MS) + 1;
  const delay = Math.ceil(day * DAY_MS + offsetMs - nowMs);
  const job = { ...buildVmJob('vm.backup-prune', { id }), uniqueKey: `expiry/${id}/${day}`, delay };
  await queue.jobFactory.enqueue(job, { by: 'quorate', idempotencyKey: randomUUID(), signal });
};
