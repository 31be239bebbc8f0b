/**
 * Maintains VM backups: updates their records, applies the retention policy, and scans storage for backups without a
 * record. It also cleans up after failed attempts, interrupted deletions and verifications.
 */
import { planPrune } from '@quorate/core/backup/retention';
import { formatSnapshotName } from '@quorate/core/backup/snapshot-name';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import type { BackupsDeps } from './deps';
import { readManifest, requireClusterKey } from './manifest';
import { type BackupLocation, describeLocation, getBackupStorage } from './storage';
import { listBackupFiles, manifestFileName, type VmBackupRecord } from './store';

/** Builds the `NOT_FOUND` error for a VM backup. */
export const backupNotFoundError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM backup ${id} does not exist`,
    hint: 'Run "quorate vm backup list" to list the VM backups.',
    data: { id },
  });

/** Returns the record of a complete backup (phase `kept`). Throws `NOT_FOUND`. */
export const findCompleteBackup = async (
  { store }: BackupsDeps,
  id: string,
  signal: AbortSignal,
): Promise<VmBackupRecord> => {
  const record = (await store.get(id, signal))?.value;
  return record?.phase === 'kept' ? record : Promise.reject(backupNotFoundError(id));
};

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

const removeScratch = async (
  { links, nodes }: BackupsDeps,
  { work }: VmBackupRecord,
  signal: AbortSignal,
): Promise<void> => {
  const { node, volumes = [] } = work?.scratch ?? {};
  if (node === undefined || !(await nodes(signal)).some(({ name }) => name === node)) return;
  for (const volume of volumes) await links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
};

/** Deletes the temporary volumes of the job that the record names, and releases the backup for other jobs. */
export const releaseBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  await removeScratch(deps, record, signal);
  await updateBackupRecord(
    deps,
    {
      record,
      change: (current) =>
        JSON.stringify(current.work) === JSON.stringify(record.work) ? { ...current, work: null } : undefined,
    },
    signal,
  );
};

/**
 * Deletes an incomplete or deleted backup: first its files, then its record. If one of the two nodes involved is
 * unreachable, the files on the other node are still deleted.
 */
export const discardBackup = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const results = await Promise.allSettled([
    removeScratch(deps, record, signal),
    getBackupStorage(deps, record.place).remove(listBackupFiles(record), signal),
  ]);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  await updateBackupRecord(deps, { record, change: () => null }, signal);
};

/**
 * Completes a record in the phase `taking` if its manifest exists. Such a record can be outdated, for example after a
 * cluster restore. The manifest is written last, so it proves that the backup is complete. Throws if the backup's
 * location does not respond.
 *
 * @returns The resulting record.
 */
export const completeFromManifest = async (
  deps: BackupsDeps,
  record: VmBackupRecord,
  signal: AbortSignal,
): Promise<VmBackupRecord> => {
  if (record.phase !== 'taking') return record;
  const text = await getBackupStorage(deps, record.place)
    .getText(manifestFileName(record), signal)
    .catch((error: unknown) =>
      ['NOT_FOUND', 'NODE_UNSCHEDULABLE'].includes(toAppError(error).code) ? null : Promise.reject(error),
    );
  const parsed = readManifest(text, { key: requireClusterKey(deps), place: record.place });
  // The signed manifest of another backup may have been copied to this name.
  if (parsed === null || manifestFileName(parsed.manifest) !== manifestFileName(record)) return record;
  const { wasRunning, wasFrozen, disks } = parsed.manifest;
  const isUnauthenticated = !parsed.isAuthenticated;
  const change = (current: VmBackupRecord) =>
    current.phase === 'taking'
      ? ({ ...current, phase: 'kept', wasRunning, wasFrozen, disks, isUnauthenticated } as const)
      : current;
  return (await updateBackupRecord(deps, { record, change }, signal)) ?? record;
};

/** Runs the job `vm.backup-delete`. */
export const deleteBackup = async (deps: BackupsDeps, id: string, { signal }: JobRun) => {
  const record = (await deps.store.get(id, signal))?.value;
  if (record?.phase !== 'deleting') return { id };
  await discardBackup(deps, record, signal);
  deps.events.record({
    type: 'vm.backup-deleted',
    subject: record.vm.name,
    detail: `Deleted VM backup ${id} from ${describeLocation(record.place)}`,
  });
  return { id };
};

/** Returns the schedule that created a backup, or null for a backup that was requested directly. */
const getSchedule = ({ takenBy }: VmBackupRecord): string | null => (takenBy.startsWith('schedule:') ? takenBy : null);

/**
 * Returns the backups of one VM that the retention policy of cluster backups no longer keeps. Nodes and the object
 * store are counted separately. So is each schedule, so that a frequent schedule cannot displace other backups. The
 * newest verified backup of each group is always kept.
 */
const findExpiredBackups = async (
  { clock, index, policy }: BackupsDeps,
  latest: VmBackupRecord,
  signal: AbortSignal,
) => {
  const getBucket = ({ place }: VmBackupRecord): string => (place.kind === 'node' ? '' : place.bucket);
  const toSnapshotName = ({ takenAtMs }: VmBackupRecord): string =>
    formatSnapshotName(takenAtMs, String(takenAtMs % 1_000).padStart(8, '0'));
  const group = (await index.readByVmId(latest.vm.id, signal))
    .filter((record) => record.phase === 'kept' && !record.isUnauthenticated)
    .filter((record) => getBucket(record) === getBucket(latest) && getSchedule(record) === getSchedule(latest))
    .sort((a, b) => b.takenAtMs - a.takenAtMs);
  // If no backup has passed verification and the newest one has failed it, an unverified backup may be the last good
  // one.
  const newestVerified = group.find(({ proof }) => proof?.isGood);
  const unverified =
    newestVerified === undefined && group[0]?.proof?.isGood === false
      ? group.filter(({ proof }) => proof === null)
      : [];
  const protectedNames = new Set([newestVerified ?? latest, latest, ...unverified].map(toSnapshotName));
  const expiredNames = new Set(
    planPrune(group.map(toSnapshotName), (await policy.rules(signal)).retention, {
      nowMs: clock.now(),
      held: protectedNames,
    }),
  );
  return group.filter((record) => expiredNames.has(toSnapshotName(record)));
};

/**
 * Cleans up after jobs that have ended, and prunes the group of `latest`, the backup that was just created. Failures
 * are written to the job's log and left to the next run.
 */
export const cleanUpBackups = async (
  deps: BackupsDeps,
  latest: VmBackupRecord | null,
  { id: jobId, log, signal }: JobRun,
): Promise<void> => {
  const logFailure = ({ id }: VmBackupRecord, step: Promise<unknown>) =>
    step.catch((error: unknown) => log(`failed to clean up VM backup ${id}: ${toAppError(error).message}`, 'err'));
  const prune = async (record: VmBackupRecord): Promise<void> => {
    const change = (current: VmBackupRecord) =>
      current.work === null ? ({ ...current, phase: 'deleting', work: { jobId, scratch: null } } as const) : undefined;
    const marked = await updateBackupRecord(deps, { record, change }, signal);
    if (marked !== undefined)
      await discardBackup(deps, marked, signal).then(() =>
        log(`deleted VM backup ${record.id} according to the retention policy`, 'note'),
      );
  };
  for (const record of await deps.index.readInUse(signal))
    if (record.work !== null && (await deps.queue.jobFactory.isOver(record.work.jobId, signal)))
      await logFailure(
        record,
        completeFromManifest(deps, record, signal).then((current) =>
          (current.phase === 'kept' ? releaseBackup : discardBackup)(deps, current, signal),
        ),
      );
  if (latest !== null)
    for (const record of await findExpiredBackups(deps, latest, signal)) await logFailure(record, prune(record));
};

/**
 * Creates the record for a manifest that a scan found. Returns the counter to increment, or null if nothing changed.
 */
const recordManifest = async (
  deps: BackupsDeps,
  { place, name }: { readonly place: BackupLocation; readonly name: string },
  signal: AbortSignal,
) => {
  const { store } = deps;
  const parsed = readManifest(await getBackupStorage(deps, place).getText(name, signal), {
    key: requireClusterKey(deps),
    place,
  });
  if (parsed === null || manifestFileName(parsed.manifest) !== name) return null;
  const { manifest, isAuthenticated } = parsed;
  const known = await store.get(manifest.id, signal);
  // A forged manifest with the same ID must not hide the real backup.
  const replacesKnown = isAuthenticated && known?.value.isUnauthenticated === true && known.value.work === null;
  if (known !== null && !replacesKnown) return null;
  const then = [
    store.put(manifest.id, {
      ...manifest,
      phase: 'kept',
      place,
      proof: null,
      work: null,
      isUnauthenticated: !isAuthenticated,
    }),
  ];
  if (
    !(await commit(deps, { compares: [store.unchanged(manifest.id, known?.modRevision ?? 0n)], then }, { signal })).ok
  )
    return null;
  return isAuthenticated ? 'found' : 'unauthenticated';
};

const scanLocation = async (
  deps: BackupsDeps,
  {
    place,
    isSameLocation,
  }: { readonly place: BackupLocation; readonly isSameLocation: (other: BackupLocation) => boolean },
  signal: AbortSignal,
) => {
  const { store } = deps;
  const storage = getBackupStorage(deps, place);
  // Read the records before listing the files, so that a backup created in between is not considered gone.
  const records = (await store.all(signal)).map(({ value }) => value);
  const { names, isComplete } = await storage.list(signal);
  const known = new Set(records.filter((record) => !record.isUnauthenticated).map(manifestFileName));
  const existingNames = new Set(names);
  const tally = { found: 0, unauthenticated: 0, gone: 0 };
  for (const name of names.filter(
    (entry) => /^backup-[0-9a-z]{8,48}-\d{1,20}-manifest\.json$/.test(entry) && !known.has(entry),
  )) {
    const outcome = await recordManifest(deps, { place, name }, signal);
    if (outcome !== null) tally[outcome] += 1;
  }
  for (const record of records.filter(
    (entry) =>
      isComplete &&
      entry.phase === 'kept' &&
      isSameLocation(entry.place) &&
      !listBackupFiles(entry).some((name) => existingNames.has(name)),
  ))
    if (
      (await updateBackupRecord(
        deps,
        { record, change: (current) => (current.work === null ? null : undefined) },
        signal,
      )) === null
    )
      tally.gone += 1;
  return tally;
};

/**
 * Runs the job `vm.backup-scan`, which updates the records to match the backups in all pools and in the object store,
 * for example after a cluster restore.
 */
export const scanBackups = async (deps: BackupsDeps, run: JobRun) => {
  const { signal } = run;
  const pools = await deps.pools.usable(signal);
  const bucket = await deps.policy.bucket(signal);
  const linked = deps.links.connectedNodes();
  const locations = [
    ...pools.flatMap(({ place: pool, isShared, nodes }) =>
      (isShared
        ? [nodes.find(({ node }) => linked.includes(node)) ?? nodes[0]].flatMap((entry) => entry ?? [])
        : nodes
      ).map(({ node }) => ({
        place: { kind: 'node', node, pool } as const,
        isSameLocation: (other: BackupLocation) =>
          other.kind === 'node' && other.pool.name === pool.name && (isShared || other.node === node),
      })),
    ),
    ...(bucket === null ? [] : [bucket.current, ...bucket.former]).map(({ place }) => ({
      place: { kind: 'object-store', bucket: place } as const,
      isSameLocation: (other: BackupLocation) => other.kind === 'object-store' && other.bucket === place,
    })),
  ];
  const result = { found: 0, unauthenticated: 0, gone: 0, unanswered: [] as string[] };
  for (const entry of locations) {
    run.progress({ percent: null, words: `scanning ${describeLocation(entry.place)}` });
    const { found, unauthenticated, gone } = await scanLocation(deps, entry, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      result.unanswered.push(`${describeLocation(entry.place)}: ${toAppError(error).message}`);
      return { found: 0, unauthenticated: 0, gone: 0 };
    });
    result.found += found;
    result.unauthenticated += unauthenticated;
    result.gone += gone;
  }
  await cleanUpBackups(deps, null, run);
  return result;
};
