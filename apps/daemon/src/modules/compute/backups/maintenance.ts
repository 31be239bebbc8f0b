/** Moves backup records through their phases, applies retention, and cleans up after jobs that were interrupted. */
import { randomUUID } from 'node:crypto';
import type { Retention } from '@quorate/core/backup/retention';
import { repositoryCalls } from '@quorate/core/compute/repository-calls';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import type { Payload } from '@quorate/core/jobs/payload-secrets';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import type { CommittingRun, JobRun } from '../../jobs/job-kind';
import { hasSnapshot, type StoredVmBackup, type VmBackupRecord } from '../definitions/vm-backup';
import { type BackupOwner, toSeries } from '../definitions/vm-backup-index';
import { buildVmJob } from '../vm-job';
import type { BackupsDeps } from './deps';
import { claimLocation, describeLocation } from './locations';
import { encryptManifest, MANIFEST_PREFIX } from './manifest';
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
    hint: 'Run "quorate vm backup list" to list the VM backups.',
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
  for (;;) {
    const found = await store.get(id, signal);
    const next = found?.value.fence === fence ? change(found.value) : undefined;
    if (found === null || next === undefined) return undefined;
    const then = [next === null ? store.remove(id) : store.put(id, next)];
    if ((await commit(deps, { compares: [store.unchanged(id, found.modRevision)], then }, { signal })).ok) return next;
  }
};

const releaseBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const change = (current: VmBackupRecord) =>
    current.work?.jobId === record.work?.jobId ? { ...current, work: null } : undefined;
  await updateBackupRecord(deps, { record, change }, signal);
};

/**
 * Marks a backup as in use while `use` runs, so that it is not deleted. After a failure, the mark stays for the job's
 * next attempt, and has no effect once the job has ended. If several jobs read a backup, only the first has the mark.
 */
export const withBackupInUse = async <T>(
  deps: BackupsDeps,
  { record, run }: { readonly record: VmBackupRecord; readonly run: JobRun },
  use: () => Promise<T>,
): Promise<T> => {
  const { id: jobId, signal } = run;
  if (record.work !== null && (await deps.queue.jobFactory.isFinished(record.work.jobId, signal)))
    await releaseBackup(deps, record, signal);
  const work = { jobId, generation: deps.generation };
  const change = (current: VmBackupRecord) => (current.work === null ? { ...current, work } : undefined);
  await updateBackupRecord(deps, { record, change }, signal);
  const result = await use();
  await releaseBackup(deps, { ...record, work }, signal);
  return result;
};

/** Stores the manifest of a backup whose snapshot exists, and then lists the backup. Throws `JOB_LEASE_LOST`. */
export const completeBackup = async (
  deps: BackupsDeps,
  { record, repository }: { readonly record: StoredVmBackup; readonly repository: OpenRepository },
  signal: AbortSignal,
): Promise<VmBackupRecord> => {
  const { id, node, destination } = repository;
  const name = MANIFEST_PREFIX + record.content.snapshotId;
  const text = encryptManifest(record, getProjectKey(deps, repository));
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
  return completed;
};

/** Returns false if a backup belongs to another lineage, or if its location is no longer part of the cluster. */
const ownsData = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<boolean> =>
  isWritable(deps, await getRepository(deps, record.repository, signal), signal);

const schedulePrune = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  const { prunedAt } = await getRepository(deps, id, signal);
  const untilDueMs = prunedAt === null ? 0 : Date.parse(prunedAt) + PRUNE_INTERVAL_MS - deps.clock.now();
  const delay = Math.round(Math.max(PRUNE_DELAY_MS, untilDueMs));
  const job = { ...buildVmJob('vm.backup-prune', { id }), uniqueKey: `automatic/${id}`, delay };
  await deps.queue.jobFactory.enqueue(job, { by: 'quorate', idempotencyKey: randomUUID(), signal });
};

const removeSnapshot = async (deps: BackupsDeps, record: StoredVmBackup, signal: AbortSignal): Promise<void> => {
  await claimLocation(deps, record.place, signal);
  const { node, destination, access } = await openRepository(deps, { id: record.repository }, signal);
  const { snapshotId } = record.content;
  try {
    const names = [MANIFEST_PREFIX + snapshotId];
    await deps.links.call({ node, call: repositoryCalls.removeSideFiles }, { destination, names }, { signal });
    deps.failpoint('vm-backup.manifest-removed');
    await deps.links.call(
      { node, call: repositoryCalls.forget },
      { repository: access, snapshotIds: [snapshotId] },
      { signal },
    );
  } catch (error) {
    if (!isAppError(error, 'REPOSITORY_MISSING')) throw error;
  }
};

/**
 * Deletes a backup's data and then its record. The data of another lineage is left in place.
 *
 * @returns False if only the record was deleted.
 */
const discardBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<boolean> => {
  const isOwned = await ownsData(deps, record, signal);
  if (isOwned) {
    if (hasSnapshot(record)) await removeSnapshot(deps, record, signal);
    await schedulePrune(deps, record.repository, signal);
  }
  await updateBackupRecord(deps, { record, change: () => null }, signal);
  return isOwned;
};

/** Deletes a backup unless it is complete, which it can be because of a write whose response was lost. */
export const rollBackBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const change = (current: VmBackupRecord) =>
    current.phase === 'kept' ? undefined : ({ ...current, phase: 'deleting' } as const);
  const marked = await updateBackupRecord(deps, { record, change }, signal);
  if (marked !== undefined) await discardBackup(deps, marked, signal);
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
    return completeBackup(deps, { record, repository }, signal);
  }
  await rollBackBackup(deps, record, signal);
  return null;
};

/**
 * Undoes the job `vm.backup` or `vm.backup-copy`. Once the record is marked, the backup can never be listed, so a later
 * cleanup can remove the data if the repository does not respond now.
 */
export const undoBackup = async (deps: BackupsDeps, { id, signal }: JobRun): Promise<void> => {
  const record = (await deps.store.get(id, signal))?.value;
  if (record?.work?.jobId !== id) return;
  const change = (current: VmBackupRecord) =>
    current.phase === 'kept' ? undefined : ({ ...current, phase: 'deleting' } as const);
  const marked = await updateBackupRecord(deps, { record, change }, signal);
  if (marked !== undefined)
    await discardBackup(deps, marked, withTimeout(signal, CLEANUP_TIMEOUT_MS)).catch(() => undefined);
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
  if (record?.phase !== 'deleting') return { id, isDataKept: false };
  const { name } = await findOwner(deps, record, signal);
  // A job that waits for the repository's node stays cancelable.
  if (await ownsData(deps, record, signal)) await openRepository(deps, { id: record.repository }, signal);
  await run.commit();
  const isDataKept = !(await discardBackup(deps, record, signal).catch((error: unknown) => {
    const { code, message, hint, data } = toAppError(error);
    const outcome = `VM backup ${id} is no longer listed, and the next backup or prune continues its deletion`;
    throw new AppError(code, { message: `${outcome}: ${message}`, hint, data });
  }));
  const location = describeLocation(record.place);
  deps.events.record({
    type: 'vm.backup-deleted',
    ...toVmSubject({ ...record.vm, name }),
    detail: isDataKept
      ? `Removed VM backup ${id} from the list, and left its data in ${location}`
      : `Deleted VM backup ${id} from ${location}`,
  });
  return { id, isDataKept };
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
  const change = (current: VmBackupRecord) =>
    current.work === null ? ({ ...current, phase: 'deleting', work } as const) : undefined;
  const expire = async (record: VmBackupRecord): Promise<void> => {
    if (!(await ownsData(deps, record, signal))) return;
    const marked = await updateBackupRecord(deps, { record, change }, signal);
    if (marked === undefined) return;
    await discardBackup(deps, marked, signal);
    run.log(`deleted VM backup ${record.id} according to the retention policy`, 'note');
  };
  const backups = await deps.index.readSeries(toSeries(latest.vm), signal);
  for (const record of findExpiredBackups(backups, { latest, retention, nowMs: deps.clock.now() }))
    await expire(record).catch(reportRetentionFailure(deps, record, run));
};
