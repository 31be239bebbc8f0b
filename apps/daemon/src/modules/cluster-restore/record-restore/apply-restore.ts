/**
 * Writes the records of a restore plan in parts, with one transaction for each part. The restore stops if a user has
 * changed a record since the plan was made. If that is detected before the first part, nothing is written.
 */
import type { RecordRestore } from '@quorate/core/api/record-restore';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { Failpoint } from '@quorate/kit/failpoint';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { toRecordRestore } from './describe-restore';
import { packParts, toUndoRecord } from './parts';
import type { RestoreUnit } from './plan-restore';
import { type RefreshDeps, refreshUnits } from './recheck-live-records';
import type { RecordRestoresStore, RestoreProgressRecord, StoredRestore } from './store';

export type ApplyDeps = { readonly store: RecordRestoresStore; readonly failpoint: Failpoint };
/**
 * The state of one attempt to apply a plan. `stored` is null for a new restore, and otherwise holds the progress of an
 * earlier attempt of the same request.
 */
export type ApplyOptions = {
  readonly stored: StoredRestore | null;
  readonly progress: RestoreProgressRecord;
  readonly context: RefreshDeps['context'];
  readonly signal: AbortSignal;
};

/** The number of attempts to write a part. The daemon's own updates to the records can cause conflicts. */
const MAX_ATTEMPTS = 5;

/**
 * Writes all units and returns the finished restore.
 *
 * @throws AppError `STALE_EDIT`, `LAST_ADMIN`, or any error of the store. After a partial restore, the error's `data`
 *   contains the progress.
 */
export const applyUnits = async (
  deps: ApplyDeps,
  units: readonly RestoreUnit[],
  options: ApplyOptions,
): Promise<RecordRestore> => {
  const { store, failpoint } = deps;
  const { context, signal } = options;
  const remaining = await filterUnwritten(store, units, options);
  if (options.stored === null) {
    const { changed } = await refreshUnits({ store, context }, remaining, signal);
    if (changed.length > 0) throw stalePlanError(changed);
    await store.pruneOldest(signal);
  }
  const lease = options.stored?.lease ?? (await store.lease(signal));
  let stored = options.stored;
  let progress = options.progress;
  for (const part of packParts(remaining)) {
    const written = await writePart(deps, { units: part, stored, progress, lease, context, signal }).catch(
      (error: unknown) => {
        throw progress.written === 0 ? error : withProgress(toAppError(error), progress);
      },
    );
    stored = written;
    progress = written.value;
    failpoint('record-restore:part');
  }
  return toRecordRestore(progress);
};

/** Returns the units that an earlier attempt of the same request has not written. */
const filterUnwritten = async (
  store: RecordRestoresStore,
  units: readonly RestoreUnit[],
  { stored, signal }: ApplyOptions,
): Promise<readonly RestoreUnit[]> => {
  if (stored === null) return units;
  const done = new Set<string>();
  for await (const { records } of store.parts(stored.value.id, signal))
    for (const { keys } of records) done.add(keys[0]?.path ?? '');
  return units.filter(({ path }) => !done.has(path));
};

type WritePartOptions = Omit<ApplyOptions, 'stored'> & {
  readonly units: readonly RestoreUnit[];
  readonly stored: StoredRestore | null;
  readonly lease: bigint;
};

const writePart = async (
  { store }: ApplyDeps,
  { units, stored, progress, lease, context, signal }: WritePartOptions,
): Promise<StoredRestore> => {
  return retryOnConflict({ signal, maxAttempts: MAX_ATTEMPTS }, async () => {
    const fresh = await refreshUnits({ store, context }, units, signal);
    if (fresh.changed.length > 0) throw stalePlanError(fresh.changed);
    const next = {
      ...progress,
      written: progress.written + units.length,
      left: progress.left + units.length,
      parts: progress.parts + 1,
    };
    const writes = fresh.units.flatMap(({ evaluation }) => evaluation.writes);
    const adminChanges = fresh.units.flatMap(({ evaluation }) => evaluation.admin ?? []);
    const result = await store.write(
      { stored, progress: next, lease, part: fresh.units.map(toUndoRecord), writes, adminChanges },
      signal,
    );
    if (!result.ok) return RETRY;
    return {
      value: next,
      modRevision: result.revision,
      createRevision: stored?.createRevision ?? result.revision,
      lease,
    };
  });
};

const MAX_LISTED_PATHS = 20;

/** Creates the `STALE_EDIT` error for records that were changed after the plan was made. */
export const stalePlanError = (paths: readonly string[]): AppError => {
  const others = paths.length > 1 ? ` and ${paths.length - 1} more` : '';
  return new AppError('STALE_EDIT', {
    message: `${paths[0] ?? 'a record'}${others} changed after the restore was planned; newer changes are not overwritten`,
    hint: 'Create a new restore plan to see the current values.',
    data: { paths: paths.slice(0, MAX_LISTED_PATHS), changed: paths.length },
  });
};

/** Adds the progress of a partial restore to an error. */
const withProgress = (cause: AppError, { id, written, planned }: RestoreProgressRecord): AppError =>
  new AppError(cause.code, {
    message: `the restore stopped after ${written} of ${planned} records, and the remaining records are unchanged: ${cause.message}`,
    hint: `Create a new restore plan to continue, or undo the partial restore: quorate cluster backup restore-records --undo ${id}`,
    data: { ...cause.data, restoreId: id, written, planned },
    cause,
  });
