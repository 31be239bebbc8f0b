/** Checks a new VM backup against the budget `recordBytes`. See "Budgets" in DESIGN.md. */

import type { Retention } from '@quorate/core/cluster-backups/snapshots/retention';
import { isAppError } from '@quorate/core/errors/app-error';
import { createBudgetError, getBudget } from '@quorate/core/projects/budgets';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { measureBytes, readBudgetedProject, requireRecordBytes } from '../resources/admission/record-budgets';
import { isScheduledBackup, type VmBackupRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { readRetentionCandidates } from './qualities';
import { willExpireAnother } from './retention';

/** In a project without the budget, the limit for backups grows with its VMs, so that a typical retention always fits. */
const BACKUP_BYTES = { atLeast: 32 * 2 ** 20, perVm: 256 * 2 ** 10 };
/** Somewhat less than an hour, so that an hourly schedule always passes. */
const THROTTLED_INTERVAL_MS = 45 * 60_000;

/**
 * Throws `QUOTA_EXCEEDED` at a limit, unless retention will delete an older backup in exchange for the new one.
 *
 * @param backup.retention - Null for a copy, which never expires.
 */
export const requireBackupBudgets = async (
  deps: BackupsDeps,
  { record, retention }: { readonly record: VmBackupRecord; readonly retention: Retention | null },
  signal: AbortSignal,
): Promise<void> => {
  const { project } = record.vm;
  const limit = await readLimit(deps, project, signal);
  const toError = (required: number, remedy: Wording) =>
    createBudgetError({ name: project, spec: { budgets: { recordBytes: `${limit}B` } } }, 'recordBytes', {
      required,
      remedy,
    });
  const growthBytes = measureBytes(record);
  const isScheduled = isScheduledBackup(record);
  const entries = await deps.index.listInProject(record.vm.project, signal);
  const deleted = entries.filter((other) => other.phase === 'deleted' && other.isScheduled === isScheduled);
  const hasManyDeleted = sumBytes(deleted) >= limit;
  const isRecent = (other: (typeof entries)[number]): boolean =>
    other.isScheduled &&
    other.vmId === record.vm.id &&
    other.policy === (record.policy ?? null) &&
    Math.abs(record.takenAtMs - other.takenAtMs) < THROTTLED_INTERVAL_MS;
  if (isScheduled && hasManyDeleted && retention !== null && entries.some(isRecent))
    throw toError(
      sumBytes(deleted) + growthBytes,
      'While this many deleted backups are in their recovery period, a schedule backs up a VM at most hourly.',
    );
  // A scheduled backup competes only with other scheduled backups, so that no other request can prevent it.
  const counted = entries.filter((other) => other.isBudgeted && (other.isScheduled || !isScheduled));
  const required = sumBytes(counted) + growthBytes;
  try {
    if (required > limit)
      throw toError(
        required,
        advice`Lower the retention, or delete old backups with ${step('delete-vm-backup')}. A deleted manual backup or copy counts until its recovery period ends.`,
      );
    if (!isScheduled) await requireRecordBytes(deps.resources, { project, growthBytes }, signal);
  } catch (error) {
    if (retention === null || !isAppError(error, 'QUOTA_EXCEEDED') || (hasManyDeleted && !isScheduled)) throw error;
    const candidates = await readRetentionCandidates(deps, record, signal);
    if (candidates === null || !willExpireAnother(record, { ...candidates, retention })) throw error;
  }
};

const sumBytes = (entries: readonly { readonly bytes: number }[]): number =>
  entries.reduce((sum, { bytes }) => sum + bytes, 0);

const readLimit = async (deps: BackupsDeps, name: string, signal: AbortSignal): Promise<number> => {
  const budget = getBudget(await readBudgetedProject(deps.resources, name, signal), 'recordBytes');
  if (Number.isFinite(budget)) return budget;
  const vmCount = (await deps.vms.read(signal)).all().filter(({ metadata }) => metadata.project === name).length;
  return Math.max(BACKUP_BYTES.atLeast, BACKUP_BYTES.perVm * vmCount);
};
