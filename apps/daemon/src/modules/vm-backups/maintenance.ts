/** Moves backup records through their phases, applies retention, and cleans up after jobs that were interrupted. */

import { randomUUID } from 'node:crypto';
import type { Retention } from '@quorate/core/cluster-backups/snapshots/retention';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import type { Payload } from '@quorate/core/jobs/payload-secrets';
import { advice, step } from '@quorate/core/steps/advice';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import type { CommittingRun, JobRun } from '../jobs/job-kind';
import { hasSnapshot, type StoredVmBackup, type VmBackupRecord } from '../resources/definitions/vm-backup';
import { type BackupOwner, toSeries } from '../resources/definitions/vm-backup-index';
import { buildVmJob } from '../resources/vm-job';
import { findBackupUse, haveSameReaders, listActiveReaders } from './backup-users';
import { findManifestOwner, markDeleted, removeSnapshot, scheduleExpiry } from './deletion-markers';
import type { BackupsDeps } from './deps';
import { describeLocation, getBucket } from './locations';
import { encryptManifest, MANIFEST_PREFIX } from './manifest';
import { readRetentionCandidates } from './qualities';
import {
  getProjectKey,
  getRepository,
  isWritable,
  type OpenRepository,
  openRepository,
  updateRepository,
} from './repositories';
import { findExpiredBackups } from './retention';

/** The time for cleaning up after a job has failed or was canceled. */
export const CLEANUP_TIMEOUT_MS = 4_000;
/** A prune blocks backups, so it waits for the other backups of a policy, and runs at most once a day. */
const PRUNE_DELAY_MS = 3_600_000;
const PRUNE_INTERVAL_MS = 24 * 3_600_000;

export const backupNotFoundError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM backup ${id} does not exist`,
    hint: advice`Run ${step('show-vm-backups')} to list the VM backups. To recover a deleted backup, run ${step('undelete-vm-backup')}.`,
    data: { id },
  });

/** Builds the error for an attempt whose record another attempt has changed. */
export const supersededError = (): AppError =>
  new AppError('JOB_LEASE_LOST', {
    message: 'another job attempt has changed this VM backup',
    data: { isFinal: false },
  });

/** Returns the record of a complete backup (phase `kept`). Throws `NOT_FOUND`. */
export const findCompleteBackup = async (
  { store }: BackupsDeps,
  id: string,
  signal: AbortSignal,
): Promise<StoredVmBackup> => {
  const record = (await store.get(id, signal))?.value;
  if (record?.phase === 'kept' && hasSnapshot(record)) return record;
  throw backupNotFoundError(id);
};

/** Returns the current name of a backup's VM, and whether the VM is still in the backup's project. */
export const findOwner = async (
  { index }: BackupsDeps,
  { vm }: VmBackupRecord,
  signal: AbortSignal,
): Promise<BackupOwner> => (await index.readOwners(signal))({ ...toSeries(vm), vmName: vm.name });

/**
 * Updates a backup's record if it still belongs to the same attempt (the same `fence`). `change` returns the new
 * record, null to delete it, or undefined to leave it unchanged.
 *
 * @returns The result of `change`, or undefined if the record is gone or belongs to another attempt.
 */
export const updateBackupRecord = async <R extends VmBackupRecord | null>(
  deps: BackupsDeps,
  {
    record: { id, fence },
    change,
  }: { readonly record: VmBackupRecord; readonly change: (current: VmBackupRecord) => R | undefined },
  signal: AbortSignal,
): Promise<R | undefined> => {
  const { store } = deps;
  let next: R | undefined;
  const decide = (found: VmBackupRecord | null) => {
    next = found !== null && found.fence === fence ? change(found) : undefined;
    return next === undefined ? null : { value: next };
  };
  await store.modify(id, decide, { signal });
  return next;
};

const releaseBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const change = (current: VmBackupRecord) =>
    current.work?.jobId === record.work?.jobId ? { ...current, work: null } : undefined;
  await updateBackupRecord(deps, { record, change }, signal);
};

type BackupUse = {
  readonly record: VmBackupRecord;
  readonly run: Pick<JobRun, 'id' | 'signal'>;
  /** Keeps the mark until the job ends. */
  readonly keepsMark?: boolean;
};

/**
 * Marks a backup as in use while `use` runs, so that it is not deleted. After a failure, the mark stays for the job's
 * next attempt, and has no effect once the job has ended.
 *
 * @throws AppError `NOT_FOUND` if the backup has been deleted in the meantime.
 */
export const withBackupInUse = async <T>(
  deps: BackupsDeps,
  { record, run: { id: jobId, signal }, keepsMark = false }: BackupUse,
  use: () => Promise<T>,
): Promise<T> => {
  const active = await listActiveReaders(deps, record, signal);
  const isOtherReader = (id: string): boolean => id !== jobId && (active.includes(id) || !record.readers?.includes(id));
  const listOthers = ({ readers = [] }: VmBackupRecord): string[] => readers.filter(isOtherReader);
  const mark = (current: VmBackupRecord) =>
    current.phase === 'kept' ? { ...current, readers: [...listOthers(current), jobId] } : undefined;
  if ((await updateBackupRecord(deps, { record, change: mark }, signal)) === undefined)
    throw backupNotFoundError(record.id);
  const result = await use();
  const release = (current: VmBackupRecord) => ({ ...current, readers: current.readers?.filter((id) => id !== jobId) });
  if (!keepsMark) await updateBackupRecord(deps, { record, change: release }, signal);
  return result;
};

/**
 * Stores the manifest of a backup whose snapshot exists, and then lists the backup.
 * A readable manifest is never replaced.
 *
 * @throws AppError `JOB_LEASE_LOST`, or `CONFLICT` if the snapshot belongs to another backup.
 */
export const completeBackup = async (
  deps: BackupsDeps,
  { record, repository }: { readonly record: StoredVmBackup; readonly repository: OpenRepository },
  signal: AbortSignal,
): Promise<VmBackupRecord> => {
  const { id, node, destination } = repository;
  const name = MANIFEST_PREFIX + record.content.snapshotId;
  const text = encryptManifest(record, getProjectKey(deps, repository));
  const owner = await findManifestOwner(deps, { record, repository }, signal);
  if (owner === 'foreign')
    throw new AppError('CONFLICT', {
      message: `${describeLocation(record.place)} already contains this snapshot as another VM backup`,
      hint: advice`Run ${step('scan-backups')} to list that backup.`,
    });
  if (owner !== 'own')
    await deps.links.call({ node, call: repositoryCalls.writeSideFile }, { destination, name, text }, { signal });
  deps.failpoint('vm-backup.manifest-stored');
  const change = (current: VmBackupRecord) =>
    current.phase === 'creating' ? ({ ...current, phase: 'kept', work: null } as const) : undefined;
  const completed = await updateBackupRecord(deps, { record, change }, signal);
  if (completed === undefined) throw supersededError();
  deps.failpoint('vm-backup.completed');
  deps.events.record({
    type: 'vm.backed-up',
    ...toVmSubject(record.vm),
    detail: `Created VM backup ${record.id} in ${describeLocation(record.place)}`,
  });
  await updateRepository(
    deps,
    { id, change: ({ sizeBytes }) => ({ sizeBytes: sizeBytes + record.content.storedBytes }) },
    signal,
  );
  // A failure must not cost a complete backup. The replicas' own passes retry, and report through a health check.
  await extendObjectLocks(deps, repository, signal).catch((err: unknown) =>
    deps.logger.warn({ err, backup: record.id }, 'failed to extend the Object Locks of a VM backup'),
  );
  return completed;
};

/** A new backup also uses the files of earlier backups, whose locks may not have been extended in time. */
const extendObjectLocks = async (deps: BackupsDeps, { place, destination }: OpenRepository, signal: AbortSignal) => {
  if (place.kind !== 'object-store' || destination.kind !== 's3') return;
  const bucket = await getBucket(deps, place.bucket, signal);
  await bucket.lockObjects(`${destination.prefix}/`, deps.gate.pass(signal));
};

/** Returns false if a backup belongs to another lineage, or if its location is no longer part of the cluster. */
export const ownsData = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<boolean> =>
  isWritable(deps, await getRepository(deps, record.repository, signal), signal);

/** Schedules the prune that frees the space of removed snapshots. */
export const schedulePrune = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  const { prunedAt } = await getRepository(deps, id, signal);
  const untilDueMs = prunedAt === null ? 0 : Date.parse(prunedAt) + PRUNE_INTERVAL_MS - deps.clock.now();
  const delay = Math.round(Math.max(PRUNE_DELAY_MS, untilDueMs));
  const job = { ...buildVmJob('vm.backup-prune', { id }), uniqueKey: `automatic/${id}`, delay };
  await deps.queue.jobFactory.enqueue(job, { by: 'quorate', idempotencyKey: randomUUID(), signal });
};

type Discarded = {
  /** True if only the record was deleted. */
  readonly isDataKept: boolean;
  /** Until when the backup can be undeleted, in ISO 8601 format. Null if it cannot. */
  readonly recoverableUntil: string | null;
};

/** Deletes a backup's data and then its record. The data of another lineage is left in place. */
const removeBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<Discarded> => {
  const isOwned = await ownsData(deps, record, signal);
  if (isOwned) {
    if (hasSnapshot(record)) await removeSnapshot(deps, record, signal);
    await schedulePrune(deps, record.repository, signal);
  }
  await updateBackupRecord(deps, { record, change: () => null }, signal);
  return { isDataKept: !isOwned, recoverableUntil: null };
};

/** Finishes the phase `deleting`. A backup that has a manifest starts its recovery period, and any other is removed. */
const discardBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<Discarded> => {
  const isStored = hasSnapshot(record) && (await ownsData(deps, record, signal));
  const untilMs = isStored ? await markDeleted(deps, { record, isNew: true }, signal) : 0;
  if (untilMs === 0) return removeBackup(deps, record, signal);
  await scheduleExpiry(deps, { repository: record.repository, untilMs }, signal);
  const deleted = { phase: 'deleted', work: null, recoverableUntilMs: untilMs } as const;
  const change = (current: VmBackupRecord) => (current.phase === 'deleting' ? { ...current, ...deleted } : undefined);
  await updateBackupRecord(deps, { record, change }, signal);
  return { isDataKept: false, recoverableUntil: new Date(untilMs).toISOString() };
};

const markIncomplete = (current: VmBackupRecord) =>
  current.phase === 'kept' || current.phase === 'deleted' ? undefined : ({ ...current, phase: 'deleting' } as const);

/**
 * Deletes the backup that the calling attempt has started, unless it is complete, which it can be because of a write
 * whose response was lost. A copy can share its snapshot with a backup whose record was lost.
 */
export const rollBackBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const marked = await updateBackupRecord(deps, { record, change: markIncomplete }, signal);
  if (marked !== undefined) await (record.copyOf === undefined ? removeBackup : discardBackup)(deps, marked, signal);
};

/**
 * Completes the backup of an interrupted attempt if its snapshot was recorded, and deletes it otherwise.
 *
 * @returns The complete backup, or null if it was deleted.
 */
export const recoverBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal) => {
  if (record.phase === 'kept') return record;
  if (record.phase === 'creating' && hasSnapshot(record) && (await ownsData(deps, record, signal))) {
    const repository = await openRepository(deps, { id: record.repository }, signal);
    if ((await findManifestOwner(deps, { record, repository }, signal)) !== 'foreign')
      return completeBackup(deps, { record, repository }, signal);
  }
  const marked = await updateBackupRecord(deps, { record, change: markIncomplete }, signal);
  if (marked !== undefined) await discardBackup(deps, marked, signal);
  return null;
};

/**
 * Undoes the job `vm.backup` or `vm.backup-copy`. Once the record is marked, the backup can never be listed, so a later
 * cleanup can remove the data if the repository does not respond now.
 */
export const undoBackup = async (deps: BackupsDeps, { id, signal }: JobRun): Promise<void> => {
  const record = (await deps.store.get(id, signal))?.value;
  if (record?.work?.jobId !== id) return;
  const marked = await updateBackupRecord(deps, { record, change: markIncomplete }, signal);
  if (marked !== undefined)
    await discardBackup(deps, marked, withTimeout(signal, CLEANUP_TIMEOUT_MS)).catch(
      warnAndContinue(deps.logger, 'failed to clean up a VM backup', { backup: id }),
    );
};

/** Undoes the request of the job `vm.backup-delete`. A backup that an earlier deletion has changed stays unlisted. */
export const relistBackup = async (deps: BackupsDeps, { id, wasListed }: Payload, run: JobRun): Promise<void> => {
  const record = (await deps.store.get(String(id), run.signal))?.value;
  const change = (current: VmBackupRecord) =>
    current.work?.jobId === run.id ? ({ ...current, phase: 'kept', work: null } as const) : undefined;
  if (record !== undefined && wasListed === true) await updateBackupRecord(deps, { record, change }, run.signal);
};

/** Runs the job `vm.backup-delete`. If it fails after its commit, the next backup or prune continues the deletion. */
export const deleteBackup = async (deps: BackupsDeps, id: string, run: CommittingRun) => {
  const { signal } = run;
  const record = (await deps.store.get(id, signal))?.value;
  if (record?.phase !== 'deleting') {
    const untilMs = record?.recoverableUntilMs;
    return { id, isDataKept: false, recoverableUntil: untilMs ? new Date(untilMs).toISOString() : null };
  }
  const { name } = await findOwner(deps, record, signal);
  // A job that waits for the repository's node stays cancelable.
  if (await ownsData(deps, record, signal)) await openRepository(deps, { id: record.repository }, signal);
  await run.commit();
  const { isDataKept, recoverableUntil } = await discardBackup(deps, record, signal).catch((error: unknown) => {
    const { code, message, hint, steps, data } = toAppError(error);
    const outcome = `VM backup ${id} is no longer listed, and the next backup or prune continues its deletion`;
    throw new AppError(code, { message: `${outcome}: ${message}`, hint, steps, data });
  });
  const recovery = recoverableUntil === null ? '' : `. It can be undeleted until ${recoverableUntil}`;
  const location = describeLocation(record.place);
  deps.events.record({
    type: 'vm.backup-deleted',
    ...toVmSubject({ ...record.vm, name }),
    detail: isDataKept
      ? `Removed VM backup ${id} from the list, and left its data in ${location}`
      : `Deleted VM backup ${id} from ${location}${recovery}`,
  });
  return { id, isDataKept, recoverableUntil };
};

/** The backup job still succeeds, so an event reports that retention did not delete an expired backup. */
const reportRetentionFailure =
  ({ events }: BackupsDeps, { id, vm }: VmBackupRecord, { log, signal }: JobRun) =>
  (error: unknown): void => {
    const detail = `Retention failed to delete VM backup ${id}: ${toAppError(error).message}`;
    log(detail, 'err');
    if (!signal.aborted) events.record({ type: 'vm.backup-retention-failed', ...toVmSubject(vm), detail });
  };

/** Every backup job repeats the cleanup, so only the first failure records an event. */
const reportCleanupFailure =
  (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal) =>
  async (err: unknown): Promise<void> => {
    signal.throwIfAborted();
    // The backup can belong to another project, so the failure must not appear in the log of this job.
    deps.logger.warn({ err, backup: record.id }, 'failed to clean up a VM backup');
    const change = (current: VmBackupRecord) =>
      current.work === null || current.work.hasFailedCleanup
        ? undefined
        : { ...current, work: { ...current.work, hasFailedCleanup: true } };
    if ((await updateBackupRecord(deps, { record, change }, signal)) === undefined) return;
    const detail = `Failed to clean up the incomplete VM backup ${record.id}: ${toAppError(err).message}`;
    deps.events.record({ type: 'vm.backup-retention-failed', ...toVmSubject(record.vm), detail });
  };

/**
 * Deletes only the record of a backup that was being created or deleted in restored data. The job may since have
 * completed the backup or been canceled, so the scan that follows every restore decides whether the backup is listed.
 */
const dropRestoredRecord = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const change = (current: VmBackupRecord) => (current.work?.jobId === record.work?.jobId ? null : undefined);
  await updateBackupRecord(deps, { record, change }, signal);
  if (await ownsData(deps, record, signal)) await schedulePrune(deps, record.repository, signal);
};

/**
 * Cleans up after jobs that have ended, or that a restore has made obsolete. Failures are reported and left to the next
 * run.
 */
export const cleanUpBackups = async (deps: BackupsDeps, run: JobRun): Promise<void> => {
  const { signal } = run;
  for (const { id, work } of await deps.index.readInUse(signal)) {
    if (work === null) continue;
    const isRestored = work.generation !== deps.generation;
    if (!isRestored && !(await deps.queue.jobFactory.isFinished(work.jobId, signal))) continue;
    // The job may have changed the record before it ended.
    const record = (await deps.store.get(id, signal))?.value;
    if (record?.work?.jobId !== work.jobId) continue;
    const cleanUpIncomplete = isRestored ? dropRestoredRecord : recoverBackup;
    await (record.phase === 'kept' ? releaseBackup : cleanUpIncomplete)(deps, record, signal).catch(
      reportCleanupFailure(deps, record, signal),
    );
  }
};

/** Deletes the expired backups in the group of `latest`. Failures are reported, and the next backup retries them. */
export const applyRetention = async (
  deps: BackupsDeps,
  { latest, retention }: { readonly latest: VmBackupRecord; readonly retention: Retention },
  run: JobRun,
): Promise<void> => {
  const { id: jobId, signal } = run;
  const work = { jobId, generation: deps.generation };
  const expire = async (record: VmBackupRecord): Promise<void> => {
    if (!(await ownsData(deps, record, signal)) || (await findBackupUse(deps, record, signal)) !== null) return;
    const change = (current: VmBackupRecord) =>
      current.phase === 'kept' && current.work === null && haveSameReaders(current, record)
        ? ({ ...current, phase: 'deleting', work } as const)
        : undefined;
    const marked = await updateBackupRecord(deps, { record, change }, signal);
    if (marked === undefined) return;
    await discardBackup(deps, marked, signal);
    run.log(`deleted VM backup ${record.id} according to the retention policy`, 'note');
  };
  const candidates = await readRetentionCandidates(deps, latest, signal);
  if (candidates === null) return;
  const { backups, assess } = candidates;
  for (const record of findExpiredBackups(backups, { latest, retention, assess, nowMs: deps.clock.now() }))
    await expire(record).catch(reportRetentionFailure(deps, record, run));
};
