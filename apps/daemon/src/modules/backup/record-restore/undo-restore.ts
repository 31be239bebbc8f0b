/** Takes a restore back, part by part, with what its parts remember. What somebody changed since is never touched. */

import { AppError } from '@quorate/core/errors/app-error';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import type { KeyValue } from '@quorate/etcd/api';
import { keyOfPath } from '../../../platform/store/walk-records';
import type { AdminShift, KeyWrite } from './judged-record';
import { recordAs } from './parts';
import type { RefreshDeps } from './refresh';
import { judgeRecord, requireJobPermissions, saidIn, undoneRecord } from './restorable-records';
import type { PartRecord, RecordRestoreRow, RecordRestoresStore, StoredPart, StoredRestore } from './store';

export type Undoing = {
  readonly stored: StoredRestore;
  readonly skipChanged: boolean;
  readonly caller: JobCaller;
  readonly context: RefreshDeps['context'];
  readonly signal: AbortSignal;
};
type Store = Pick<RecordRestoresStore, 'parts' | 'read' | 'write'>;

const TRIES = 5;

/** The restore as it is then, and the paths that were left alone. Throws STALE_EDIT when there are such and they may not be left alone. */
export const undoParts = async (
  store: Store,
  undoing: Undoing,
): Promise<{ readonly row: RecordRestoreRow; readonly skipped: readonly string[] }> => {
  const { skipChanged, signal } = undoing;
  const id = undoing.stored.value.id;
  // This pass also checks the caller's permissions for all parts before the first part is written.
  const changed: string[] = [];
  for await (const part of store.parts(id, signal)) changed.push(...(await lookAt(store, part, undoing)).skipped);
  if (changed.length > 0 && !skipChanged) throw changedAfter(changed);
  let { stored } = undoing;
  const skipped: string[] = [];
  for await (const part of store.parts(id, signal)) {
    const done = await undoPart(store, part, { ...undoing, stored });
    stored = done.stored;
    skipped.push(...done.skipped);
  }
  return { row: stored.value, skipped };
};

const undoPart = async (
  store: Store,
  part: StoredPart,
  undoing: Undoing,
): Promise<{ stored: StoredRestore; skipped: readonly string[] }> => {
  const { stored, signal } = undoing;
  for (let tries = 0; tries < TRIES; tries += 1) {
    const { writes, shifts, undone, skipped } = await lookAt(store, part, undoing);
    if (skipped.length > 0 && !undoing.skipChanged) throw changedAfter(skipped);
    const row = {
      ...stored.value,
      undone: stored.value.undone + undone,
      left: stored.value.left - part.records.length,
    };
    const result = await store.write({ stored, row, lease: stored.lease, part, writes, shifts }, signal);
    if (result.ok) return { stored: { ...stored, value: row, modRevision: result.revision }, skipped };
  }
  throw new AppError('CONFLICT', {
    message: 'the selected records or this restore operation are being modified by another request',
  });
};

type Looked = {
  readonly writes: readonly KeyWrite[];
  readonly shifts: readonly AdminShift[];
  readonly undone: number;
  readonly skipped: readonly string[];
};

/** What is to be written to undo a part, as its records are now. */
const lookAt = async (store: Store, { records }: StoredPart, { caller, context, signal }: Undoing): Promise<Looked> => {
  const now = await store.read(
    records.flatMap(({ keys }) => keys.map(({ path }) => keyOfPath(path))),
    signal,
  );
  const writes: KeyWrite[] = [];
  const shifts: AdminShift[] = [];
  const skipped: string[] = [];
  for (const record of records) {
    const path = record.keys[0]?.path ?? '';
    const current = now.get(keyOfPath(path));
    if (current === undefined || saidIn(current) !== record.said) {
      skipped.push(path);
      continue;
    }
    writes.push(...(await writesBack(record, now, context)));
    if (record.admin !== null) shifts.push({ id: record.admin.id, isAdmin: !record.admin.isAdmin });
  }
  for (const write of writes) requireJobPermissions(caller, write);
  return { writes, shifts, undone: records.length - skipped.length, skipped };
};

/** What was made goes, with all that was made with it. What was changed gets back what people had said; where it stands now, it stays. */
const writesBack = async (
  { keys }: PartRecord,
  now: ReadonlyMap<string, KeyValue>,
  context: RefreshDeps['context'],
): Promise<readonly KeyWrite[]> => {
  const none = async () => null;
  const writes: KeyWrite[] = [];
  for (const { path, before } of keys) {
    const key = keyOfPath(path);
    const live = now.get(key) ?? null;
    const at = { key, expected: live?.modRevision ?? 0n, before: live?.value ?? null };
    const value = before === null ? live && undoneRecord(live, context.mark(path)) : Buffer.from(before, 'base64');
    const judged =
      before !== null && value && live
        ? await judgeRecord({ snapshot: recordAs(key, value), live }, { ...context, inSnapshot: none, inLive: none })
        : null;
    if (judged?.action === 'change') writes.push(...judged.writes);
    // Also what no longer has a form that is known: then as it was, byte by byte.
    else if (judged?.action !== 'equal') writes.push({ ...at, value });
  }
  return writes;
};

const NAMED = 20;

const changedAfter = (paths: readonly string[]): AppError => {
  const others = paths.length > 1 ? ` and ${paths.length - 1} more` : '';
  return new AppError('STALE_EDIT', {
    message: `${paths[0] ?? 'a record'}${others} changed after the restore; newer changes are not overwritten`,
    hint: 'To undo only the unchanged records, use --skip-changed (in the API, "skipChanged": true).',
    data: { paths: paths.slice(0, NAMED), changed: paths.length },
  });
};
