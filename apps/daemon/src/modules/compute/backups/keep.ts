/** Which backups stay, and that nothing else does: of an attempt that failed, of a deletion that was cut off, of a proof. */
import { planPrune } from '@quorate/core/backup/retention';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import type { BackupsDeps } from './deps';
import { readManifest, requireClusterKey } from './manifest';
import { inWords, type Place, shelfAt } from './shelf';
import { filesOf, manifestFileOf, type VmBackupRow } from './store';

export const unknownBackup = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM backup ${id} does not exist`,
    hint: 'Run "quorate vm backup list" to list the VM backups.',
    data: { id },
  });

/** Throws NOT_FOUND. */
export const findKept = async ({ store }: BackupsDeps, id: string, signal: AbortSignal): Promise<VmBackupRow> => {
  const row = (await store.get(id, signal))?.value;
  return row?.phase === 'kept' ? row : Promise.reject(unknownBackup(id));
};

/** Changes the record of this very taking; null takes it out. Resolves to what was written; undefined: it is gone, or `change` has left it alone. */
export const changeRow = async <R extends VmBackupRow | null>(
  deps: BackupsDeps,
  { row: { id, fence }, change }: { readonly row: VmBackupRow; readonly change: (now: VmBackupRow) => R | undefined },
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
  { work }: VmBackupRow,
  signal: AbortSignal,
): Promise<void> => {
  const { node, volumes = [] } = work?.scratch ?? {};
  if (node === undefined || !(await nodes(signal)).some(({ name }) => name === node)) return;
  for (const volume of volumes) await links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
};

/** The work that this row names is at an end. */
export const endWork = async (deps: BackupsDeps, row: VmBackupRow, signal: AbortSignal): Promise<void> => {
  await removeScratch(deps, row, signal);
  await changeRow(
    deps,
    {
      row,
      change: (now) => (JSON.stringify(now.work) === JSON.stringify(row.work) ? { ...now, work: null } : undefined),
    },
    signal,
  );
};

/** Of one that is not kept: its files, and then its record. Either node may be away; what the other has goes all the same. */
export const discard = async (deps: BackupsDeps, row: VmBackupRow, signal: AbortSignal): Promise<void> => {
  const ends = await Promise.allSettled([
    removeScratch(deps, row, signal),
    shelfAt(deps, row.place).remove(filesOf(row), signal),
  ]);
  for (const end of ends) if (end.status === 'rejected') throw end.reason;
  await changeRow(deps, { row, change: () => null }, signal);
};

/**
 * A record that says `taking` may be older than the truth, as after a restore of the cluster. The manifest is written last: where it lies, the backup is whole,
 * and is kept. Resolves to the record as it is then. Throws when its place does not answer.
 */
export const rescue = async (deps: BackupsDeps, row: VmBackupRow, signal: AbortSignal): Promise<VmBackupRow> => {
  if (row.phase !== 'taking') return row;
  const text = await shelfAt(deps, row.place)
    .getText(manifestFileOf(row), signal)
    .catch((error: unknown) =>
      ['NOT_FOUND', 'NODE_UNSCHEDULABLE'].includes(toAppError(error).code) ? null : Promise.reject(error),
    );
  const read = readManifest(text, { key: requireClusterKey(deps), place: row.place });
  // The signed manifest of another backup can have been copied to this name.
  if (read === null || manifestFileOf(read.manifest) !== manifestFileOf(row)) return row;
  const { wasRunning, disks } = read.manifest;
  const isUnauthenticated = !read.isAuthenticated;
  const change = (now: VmBackupRow) =>
    now.phase === 'taking' ? ({ ...now, phase: 'kept', wasRunning, disks, isUnauthenticated } as const) : now;
  return (await changeRow(deps, { row, change }, signal)) ?? row;
};

/** The work of `vm.backup-delete`. */
export const deleteBackup = async (deps: BackupsDeps, id: string, { signal }: JobRun) => {
  const row = (await deps.store.get(id, signal))?.value;
  if (row?.phase !== 'deleting') return { id };
  await discard(deps, row, signal);
  deps.events.record({
    type: 'vm.backup-deleted',
    subject: row.vm.name,
    detail: `Deleted VM backup ${id} from ${inWords(row.place)}`,
  });
  return { id };
};

/** The schedule that took a backup, or null for a backup that was requested directly. */
const scheduleOf = ({ takenBy }: VmBackupRow): string | null => (takenBy.startsWith('schedule:') ? takenBy : null);

/**
 * Applies the retention of cluster backups to the backups of one VM. Nodes and the object store are counted separately. So is
 * each schedule, so that a frequent schedule cannot displace other backups. The newest verified backup of each group is always kept.
 */
const superfluousOf = async (
  { clock, policy }: BackupsDeps,
  { rows, like }: { rows: readonly VmBackupRow[]; like: VmBackupRow },
  signal: AbortSignal,
) => {
  const shelfOf = ({ place }: VmBackupRow): string => (place.kind === 'node' ? '' : place.bucket);
  const nameOf = ({ takenAtMs }: VmBackupRow): string =>
    snapshotNameAt(takenAtMs, String(takenAtMs % 1_000).padStart(8, '0'));
  const its = rows
    .filter((row) => row.phase === 'kept' && !row.isUnauthenticated)
    .filter((row) => row.vm.id === like.vm.id && shelfOf(row) === shelfOf(like) && scheduleOf(row) === scheduleOf(like))
    .sort((a, b) => b.takenAtMs - a.takenAtMs);
  // Where none is known to be good and the newest is not, one that was never tried may be the last that is.
  const best = its.find(({ proof }) => proof?.isGood);
  const untried =
    best === undefined && its[0]?.proof?.isGood === false ? its.filter(({ proof }) => proof === null) : [];
  const held = new Set([best ?? like, like, ...untried].map(nameOf));
  const going = new Set(
    planPrune(its.map(nameOf), (await policy.rules(signal)).retention, { nowMs: clock.now(), held }),
  );
  return its.filter((row) => going.has(nameOf(row)));
};

/** After each backup; `like` is that one. What cannot be done now is told in the job's log, and left to the next. */
export const tidy = async (
  deps: BackupsDeps,
  like: VmBackupRow | null,
  { id: jobId, log, signal }: JobRun,
): Promise<void> => {
  const rows = (await deps.store.all(signal)).map(({ value }) => value);
  const tried = ({ id }: VmBackupRow, step: Promise<unknown>) =>
    step.catch((error: unknown) => log(`failed to clean up VM backup ${id}: ${toAppError(error).message}`, 'err'));
  const prune = async (row: VmBackupRow): Promise<void> => {
    const change = (now: VmBackupRow) =>
      now.work === null ? ({ ...now, phase: 'deleting', work: { jobId, scratch: null } } as const) : undefined;
    const marked = await changeRow(deps, { row, change }, signal);
    if (marked !== undefined)
      await discard(deps, marked, signal).then(() =>
        log(`deleted VM backup ${row.id} according to the retention policy`, 'note'),
      );
  };
  for (const row of rows)
    if (row.work !== null && (await deps.queue.maker.isOver(row.work.jobId, signal)))
      await tried(
        row,
        rescue(deps, row, signal).then((now) => (now.phase === 'kept' ? endWork : discard)(deps, now, signal)),
      );
  if (like !== null) for (const row of await superfluousOf(deps, { rows, like }, signal)) await tried(row, prune(row));
};

/** Creates the record of a manifest that a scan found. Resolves to what the scan counts it as, or to null if nothing changed. */
const recordManifest = async (
  deps: BackupsDeps,
  { place, name }: { readonly place: Place; readonly name: string },
  signal: AbortSignal,
) => {
  const { store } = deps;
  const read = readManifest(await shelfAt(deps, place).getText(name, signal), { key: requireClusterKey(deps), place });
  if (read === null || manifestFileOf(read.manifest) !== name) return null;
  const { manifest, isAuthenticated } = read;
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

const scanPlace = async (
  deps: BackupsDeps,
  { place, isHere }: { readonly place: Place; readonly isHere: (other: Place) => boolean },
  signal: AbortSignal,
) => {
  const { store } = deps;
  const shelf = shelfAt(deps, place);
  // Records first: what is taken in between is not missed.
  const rows = (await store.all(signal)).map(({ value }) => value);
  const { names, isComplete } = await shelf.list(signal);
  const known = new Set(rows.filter((row) => !row.isUnauthenticated).map(manifestFileOf));
  const there = new Set(names);
  const tally = { found: 0, unauthenticated: 0, gone: 0 };
  for (const name of names.filter(
    (one) => /^backup-[0-9a-z]{8,48}-\d{1,20}-manifest\.json$/.test(one) && !known.has(one),
  )) {
    const outcome = await recordManifest(deps, { place, name }, signal);
    if (outcome !== null) tally[outcome] += 1;
  }
  for (const row of rows.filter(
    (one) => isComplete && one.phase === 'kept' && isHere(one.place) && !filesOf(one).some((name) => there.has(name)),
  ))
    if ((await changeRow(deps, { row, change: (now) => (now.work === null ? null : undefined) }, signal)) === null)
      tally.gone += 1;
  return tally;
};

/** The work of `vm.backup-scan`: makes the records agree with what lies in all pools and in the object store, as after a restore of the cluster. */
export const scanBackups = async (deps: BackupsDeps, run: JobRun) => {
  const { signal } = run;
  const pools = await deps.pools.usable(signal);
  const bucket = await deps.policy.bucket(signal);
  const linked = deps.links.linked();
  const places = [
    ...pools.flatMap(({ place: pool, isShared, nodes }) =>
      (isShared
        ? [nodes.find(({ node }) => linked.includes(node)) ?? nodes[0]].flatMap((one) => one ?? [])
        : nodes
      ).map(({ node }) => ({
        place: { kind: 'node', node, pool } as const,
        isHere: (other: Place) =>
          other.kind === 'node' && other.pool.name === pool.name && (isShared || other.node === node),
      })),
    ),
    ...(bucket === null ? [] : [bucket.own, ...bucket.former]).map(({ place }) => ({
      place: { kind: 'object-store', bucket: place } as const,
      isHere: (other: Place) => other.kind === 'object-store' && other.bucket === place,
    })),
  ];
  const result = { found: 0, unauthenticated: 0, gone: 0, unanswered: [] as string[] };
  for (const one of places) {
    run.progress({ percent: null, words: `scanning ${inWords(one.place)}` });
    const { found, unauthenticated, gone } = await scanPlace(deps, one, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      result.unanswered.push(`${inWords(one.place)}: ${toAppError(error).message}`);
      return { found: 0, unauthenticated: 0, gone: 0 };
    });
    result.found += found;
    result.unauthenticated += unauthenticated;
    result.gone += gone;
  }
  await tidy(deps, null, run);
  return result;
};
