/** Undeletes VM backups, and removes them when their recovery period ends. See "Deleted backups" in DESIGN.md. */

import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { advice, step } from '@quorate/core/steps/advice';
import type { Actor } from '../../platform/rpc/actor';
import type { AuditedMutationContext } from '../../platform/store/txn';
import type { JobRun } from '../jobs/job-kind';
import {
  hasSnapshot,
  isScheduledBackup,
  type StoredVmBackup,
  type VmBackupRecord,
} from '../resources/definitions/vm-backup';
import { findBackupUse } from './backup-users';
import { requireBackupBudgets } from './budgets';
import { markDeleted, removeSnapshot, scheduleExpiry, unmarkDeleted } from './deletion-markers';
import type { BackupsDeps } from './deps';
import { findOwner, ownsData, schedulePrune, updateBackupRecord } from './maintenance';

const IN_USE_EXTENSION_MS = 3_600_000;

const notDeletedError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `there is no deleted VM backup ${id}, or its data has been removed`,
    hint: advice`Run ${step('list-deleted-vm-backups')} to list the backups that can be undeleted.`,
    data: { id },
  });

const findDeleted = async ({ store }: BackupsDeps, id: string, signal: AbortSignal) => {
  const record = (await store.get(id, signal))?.value;
  return record?.phase === 'deleted' && hasSnapshot(record) ? record : null;
};

const isRecoverable = ({ phase, recoverableUntilMs }: VmBackupRecord): boolean =>
  phase === 'deleted' && recoverableUntilMs !== 0;

/**
 * Lists a deleted backup again. Retention then ignores the backup for one recovery period. The marker is removed first,
 * so an interruption leaves a deleted backup whose period starts again.
 *
 * @throws AppError `NOT_FOUND`, `QUOTA_EXCEEDED`, and the errors of the repository.
 */
export const undeleteBackup = async (
  deps: BackupsDeps,
  id: string,
  { actor, audit, idempotency, signal }: AuditedMutationContext<Actor>,
): Promise<void> => {
  audit.change({ target: id });
  const record = await findDeleted(deps, id, signal);
  if (record === null && idempotency.isRetry) return;
  if (record === null || !isRecoverable(record)) throw notDeletedError(id);
  if (isScheduledBackup(record) && actor.role !== 'admin')
    await requireBackupBudgets(deps, { record, retention: null }, signal);
  if ((await ownsData(deps, record, signal)) && !(await unmarkDeleted(deps, record, signal))) throw notDeletedError(id);
  const keptUntilMs = deps.clock.now() + deps.policy.recoveryPeriodMs;
  const change = (current: VmBackupRecord) =>
    isRecoverable(current)
      ? ({ ...current, phase: 'kept', recoverableUntilMs: undefined, keptUntilMs } as const)
      : undefined;
  if ((await updateBackupRecord(deps, { record, change }, signal)) === undefined) throw notDeletedError(id);
  const { name } = await findOwner(deps, record, signal);
  const detail = `Undeleted VM backup ${id}`;
  deps.events.record({ type: 'vm.backup-undeleted', ...toVmSubject({ ...record.vm, name }), detail });
};

/** Returns false if the backup was undeleted or deleted again since `record` was read. */
const setDeadline = async (
  deps: BackupsDeps,
  { record, untilMs }: { readonly record: VmBackupRecord; readonly untilMs: number },
  signal: AbortSignal,
): Promise<boolean> => {
  const change = (current: VmBackupRecord) =>
    current.phase === 'deleted' && current.recoverableUntilMs === record.recoverableUntilMs
      ? { ...current, recoverableUntilMs: untilMs }
      : undefined;
  return (await updateBackupRecord(deps, { record, change }, signal)) !== undefined;
};

/**
 * The deadline 0 is stored first, so that no undelete can succeed while the data is removed. The record is deleted
 * last, because a retry needs it to finish the other steps.
 */
const removeDeleted = async (
  deps: BackupsDeps,
  { record, needsPrune }: { readonly record: StoredVmBackup; readonly needsPrune: boolean },
  signal: AbortSignal,
): Promise<boolean> => {
  if (!(await setDeadline(deps, { record, untilMs: 0 }, signal))) return false;
  if (await ownsData(deps, record, signal)) {
    await removeSnapshot(deps, record, signal);
    if (needsPrune) await schedulePrune(deps, record.repository, signal);
  }
  await updateBackupRecord(deps, { record, change: () => null }, signal);
  return true;
};

/** Removes a repository's backups whose recovery period has ended, and schedules the prune for the next ones. */
export const removeExpiredBackups = async (deps: BackupsDeps, repository: string, { log, signal }: JobRun) => {
  const listDeadlines = async () =>
    (await deps.index.listInRepository(repository, signal)).flatMap(({ name: id, recoverableUntilMs: untilMs }) =>
      untilMs === null ? [] : [{ id, untilMs }],
    );
  for (const { id, untilMs: recordedMs } of await listDeadlines()) {
    const record = recordedMs > deps.clock.now() ? null : await findDeleted(deps, id, signal);
    if (record === null) continue;
    const isOwned = await ownsData(deps, record, signal);
    const markedUntilMs = isOwned ? await markDeleted(deps, { record, isNew: false }, signal) : 0;
    // A restored cluster can find a VM that is still being copied from a backup after it has deleted that backup.
    const isInUse = (await findBackupUse(deps, record, signal)) !== null;
    const untilMs = Math.max(markedUntilMs, isInUse ? deps.clock.now() + IN_USE_EXTENSION_MS : 0);
    if (untilMs <= deps.clock.now()) {
      if (await removeDeleted(deps, { record, needsPrune: false }, signal))
        log(`the recovery period of VM backup ${id} has ended`, 'note');
      continue;
    }
    // A marker that was just written must not stay on a backup that has been undeleted in the meantime.
    const isStillDeleted = await setDeadline(deps, { record, untilMs }, signal);
    if (!isStillDeleted && (await deps.store.get(id, signal))?.value.phase === 'kept')
      await unmarkDeleted(deps, record, signal);
  }
  const [next] = (await listDeadlines()).sort((a, b) => a.untilMs - b.untilMs);
  if (next !== undefined) await scheduleExpiry(deps, { repository, untilMs: next.untilMs }, signal);
};

/** Removes a deleted backup before its recovery period ends. Only root may call this. Throws `NOT_FOUND`. */
export const purgeBackup = async (deps: BackupsDeps, id: string, { audit, signal }: AuditedMutationContext) => {
  const record = await findDeleted(deps, id, signal);
  if (record === null) throw notDeletedError(id);
  audit.change({ target: id });
  const use = await findBackupUse(deps, record, signal);
  if (use !== null) throw use;
  const { name } = await findOwner(deps, record, signal);
  if (!(await removeDeleted(deps, { record, needsPrune: true }, signal))) throw notDeletedError(id);
  const detail = `Root removed the deleted VM backup ${id} before its recovery period ended`;
  deps.events.record({ type: 'vm.backup-purged', ...toVmSubject({ ...record.vm, name }), detail });
  return { id, repository: record.repository };
};
