/** Writes what a plan says, part by part. A record that somebody changed since the plan ends it: before the first part nothing is written at all. */
import type { RecordRestore } from '@quorate/core/api/record-restore';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Failpoint } from '@quorate/kit/failpoint';
import { toRecordRestore } from './describe-restore';
import { packParts, partRecordOf } from './parts';
import type { RestoreUnit } from './plan-restore';
import { type RefreshDeps, refreshUnits } from './refresh';
import type { RecordRestoreRow, RecordRestoresStore, StoredRestore } from './store';

export type ApplyDeps = { readonly store: RecordRestoresStore; readonly failpoint: Failpoint };
/** `stored` null: it begins; else an earlier try of the same request has done a part of it. */
export type Applying = {
  readonly stored: StoredRestore | null;
  readonly row: RecordRestoreRow;
  readonly context: RefreshDeps['context'];
  readonly signal: AbortSignal;
};

/** Tries to write a part while the daemon itself moves its records on. */
const TRIES = 5;

/** The restore as it is when all units are written. Throws STALE_EDIT, LAST_ADMIN, what the store refuses with; `data` says how far it came. */
export const applyUnits = async (
  deps: ApplyDeps,
  units: readonly RestoreUnit[],
  applying: Applying,
): Promise<RecordRestore> => {
  const { store, failpoint } = deps;
  const { context, signal } = applying;
  const left = await withoutWritten(store, units, applying);
  if (applying.stored === null) {
    const { changed } = await refreshUnits({ store, context }, left, signal);
    if (changed.length > 0) throw changedSince(changed);
    await store.makeRoom(signal);
  }
  const lease = applying.stored?.lease ?? (await store.lease(signal));
  let stored = applying.stored;
  let row = applying.row;
  for (const part of packParts(left)) {
    const written = await writePart(deps, { units: part, stored, row, lease, context, signal }).catch(
      (error: unknown) => {
        throw row.written === 0 ? error : cutOff(toAppError(error), row);
      },
    );
    stored = written;
    row = written.value;
    failpoint('record-restore:part');
  }
  return toRecordRestore(row);
};

/** What an earlier try of the same request has not done yet. */
const withoutWritten = async (
  store: RecordRestoresStore,
  units: readonly RestoreUnit[],
  { stored, signal }: Applying,
): Promise<readonly RestoreUnit[]> => {
  if (stored === null) return units;
  const done = new Set<string>();
  for await (const { records } of store.parts(stored.value.id, signal))
    for (const { keys } of records) done.add(keys[0]?.path ?? '');
  return units.filter(({ path }) => !done.has(path));
};

type Part = Omit<Applying, 'stored'> & {
  readonly units: readonly RestoreUnit[];
  readonly stored: StoredRestore | null;
  readonly lease: bigint;
};

const writePart = async (
  { store }: ApplyDeps,
  { units, stored, row, lease, context, signal }: Part,
): Promise<StoredRestore> => {
  for (let tries = 0; tries < TRIES; tries += 1) {
    const fresh = await refreshUnits({ store, context }, units, signal);
    if (fresh.changed.length > 0) throw changedSince(fresh.changed);
    const next = { ...row, written: row.written + units.length, left: row.left + units.length, parts: row.parts + 1 };
    const writes = fresh.units.flatMap(({ judged }) => judged.writes);
    const shifts = fresh.units.flatMap(({ judged }) => judged.admin ?? []);
    const result = await store.write(
      { stored, row: next, lease, part: fresh.units.map(partRecordOf), writes, shifts },
      signal,
    );
    if (result.ok)
      return {
        value: next,
        modRevision: result.revision,
        createRevision: stored?.createRevision ?? result.revision,
        lease,
      };
  }
  throw new AppError('CONFLICT', {
    message: 'the selected records or this restore operation are being modified by another request',
  });
};

const NAMED = 20;

export const changedSince = (paths: readonly string[]): AppError => {
  const others = paths.length > 1 ? ` and ${paths.length - 1} more` : '';
  return new AppError('STALE_EDIT', {
    message: `${paths[0] ?? 'a record'}${others} changed after the restore was planned; newer changes are not overwritten`,
    hint: 'Create a new restore plan to see the current values.',
    data: { paths: paths.slice(0, NAMED), changed: paths.length },
  });
};

/** The same error, with what was done before it. */
const cutOff = (cause: AppError, { id, written, planned }: RecordRestoreRow): AppError =>
  new AppError(cause.code, {
    message: `the restore stopped after ${written} of ${planned} records, and the remaining records are unchanged: ${cause.message}`,
    hint: `Create a new restore plan to continue, or undo the partial restore: quorate backup undo-records ${id}`,
    data: { ...cause.data, restoreId: id, written, planned },
    cause,
  });
