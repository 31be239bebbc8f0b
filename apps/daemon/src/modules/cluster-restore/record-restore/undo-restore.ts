/**
 * Undoes a restore of individual records, one part at a time, using the previous values that each part stores. A record
 * that a user has changed since the restore is never overwritten.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { KeyValue } from '@quorate/etcd/api';
import { requireConsent } from '../../../platform/consent/consent';
import { keys as storeKeys } from '../../../platform/store/keys';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { Consent } from '../../../platform/store/txn';
import { pathToKey } from '../../../platform/store/walk-records';
import { toRestoredProtection } from '../protection-change';
import type { AdminChange, KeyWrite } from './evaluation';
import { toKeyValue } from './parts';
import type { RefreshDeps } from './recheck-live-records';
import { evaluateRecord, getEditFingerprint, getValueAfterUndo, requireJobPermissions } from './restorable-records';
import type { RecordRestoresStore, RestoreProgressRecord, StoredPart, StoredRestore, UndoRecord } from './store';

export type UndoOptions = {
  readonly stored: StoredRestore;
  readonly skipChanged: boolean;
  readonly caller: JobCaller;
  readonly consent?: Consent | undefined;
  readonly context: RefreshDeps['context'];
  readonly signal: AbortSignal;
};
type Store = Pick<RecordRestoresStore, 'parts' | 'read' | 'write'>;

const MAX_ATTEMPTS = 5;

/**
 * Undoes all parts. Returns the updated progress and the paths of the skipped records.
 *
 * @throws AppError `STALE_EDIT` if a record has changed and `skipChanged` is false, or `FORBIDDEN`.
 */
export const undoParts = async (
  store: Store,
  options: UndoOptions,
): Promise<{ readonly progress: RestoreProgressRecord; readonly skipped: readonly string[] }> => {
  const { skipChanged, signal } = options;
  const id = options.stored.value.id;
  // This pass also checks the caller's permissions for all parts before the first part is written.
  const changed: string[] = [];
  const schedules: KeyWrite[] = [];
  for await (const part of store.parts(id, signal)) {
    const plan = await planPartUndo(store, part, options);
    changed.push(...plan.skipped);
    schedules.push(...plan.writes.filter(({ key }) => key.startsWith(storeKeys.schedules)));
  }
  if (changed.length > 0 && !skipChanged) throw changedAfterRestoreError(changed);
  await requireConsent(options, { change: toRestoredProtection(schedules) });
  let { stored } = options;
  const skipped: string[] = [];
  for await (const part of store.parts(id, signal)) {
    const result = await undoPart(store, part, { ...options, stored });
    stored = result.stored;
    skipped.push(...result.skipped);
  }
  return { progress: stored.value, skipped };
};

const undoPart = async (
  store: Store,
  part: StoredPart,
  options: UndoOptions,
): Promise<{ stored: StoredRestore; skipped: readonly string[] }> => {
  const { stored, signal } = options;
  return retryOnConflict({ signal, maxAttempts: MAX_ATTEMPTS }, async () => {
    const { writes, adminChanges, undone, skipped } = await planPartUndo(store, part, options);
    if (skipped.length > 0 && !options.skipChanged) throw changedAfterRestoreError(skipped);
    const progress = {
      ...stored.value,
      undone: stored.value.undone + undone,
      left: stored.value.left - part.records.length,
    };
    const result = await store.write({ stored, progress, lease: stored.lease, part, writes, adminChanges }, signal);
    return result.ok ? { stored: { ...stored, value: progress, modRevision: result.revision }, skipped } : RETRY;
  });
};

type PartUndoPlan = {
  readonly writes: readonly KeyWrite[];
  readonly adminChanges: readonly AdminChange[];
  readonly undone: number;
  readonly skipped: readonly string[];
};

/** Computes the writes that undo a part, based on the current live records. */
const planPartUndo = async (
  store: Store,
  { records }: StoredPart,
  { caller, context, signal }: UndoOptions,
): Promise<PartUndoPlan> => {
  const liveRecords = await store.read(
    records.flatMap(({ keys }) => keys.map(({ path }) => pathToKey(path))),
    signal,
  );
  const writes: KeyWrite[] = [];
  const adminChanges: AdminChange[] = [];
  const skipped: string[] = [];
  for (const record of records) {
    const path = record.keys[0]?.path ?? '';
    const current = liveRecords.get(pathToKey(path));
    if (current === undefined || getEditFingerprint(current) !== record.fingerprint) {
      skipped.push(path);
      continue;
    }
    writes.push(...(await buildUndoWrites(record, liveRecords, context)));
    if (record.admin !== null) adminChanges.push({ id: record.admin.id, isAdmin: !record.admin.isAdmin });
  }
  for (const write of writes) requireJobPermissions(caller, write);
  return { writes, adminChanges, undone: records.length - skipped.length, skipped };
};

/**
 * Returns the writes that undo one record. A created record is deleted with its related keys. A changed record gets its
 * previous settings back and keeps its runtime state.
 */
const buildUndoWrites = async (
  { keys }: UndoRecord,
  liveRecords: ReadonlyMap<string, KeyValue>,
  context: RefreshDeps['context'],
): Promise<readonly KeyWrite[]> => {
  const readNothing = async () => null;
  const writes: KeyWrite[] = [];
  for (const { path, before } of keys) {
    const key = pathToKey(path);
    const live = liveRecords.get(key) ?? null;
    const target = { key, expected: live?.modRevision ?? 0n, before: live?.value ?? null };
    const value = before === null ? live && getValueAfterUndo(live, context.mark(path)) : Buffer.from(before, 'base64');
    const evaluation =
      before !== null && value && live
        ? await evaluateRecord(
            { snapshot: toKeyValue(key, value), live },
            { ...context, inSnapshot: readNothing, inLive: readNothing },
          )
        : null;
    if (evaluation?.action === 'change') writes.push(...evaluation.writes);
    // A previous value that can no longer be decoded is also written back, byte for byte.
    else if (evaluation?.action !== 'equal') writes.push({ ...target, value });
  }
  return writes;
};

const MAX_LISTED_PATHS = 20;

const changedAfterRestoreError = (paths: readonly string[]): AppError => {
  const others = paths.length > 1 ? ` and ${paths.length - 1} more` : '';
  return new AppError('STALE_EDIT', {
    message: `${paths[0] ?? 'a record'}${others} changed after the restore; newer changes are not overwritten`,
    hint: 'To undo only the unchanged records, use --skip-changed (in the API, "skipChanged": true).',
    data: { paths: paths.slice(0, MAX_LISTED_PATHS), changed: paths.length },
  });
};
