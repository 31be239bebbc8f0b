/** Checks a new VM backup against the budgets `vmBackups` and `recordBytes`. See "Budgets" in DESIGN.md. */
import type { Retention } from '@quorate/core/backup/retention';
import { createBudgetError, getBudget } from '@quorate/core/compute/budgets';
import { isAppError } from '@quorate/core/errors/app-error';
import { measureBytes, readBudgetedProject, requireRecordBytes } from '../admission/record-budgets';
import { isScheduledBackup, type VmBackupRecord } from '../definitions/vm-backup';
import { toSeries } from '../definitions/vm-backup-index';
import type { BackupsDeps } from './deps';
import { willExpireAnother } from './retention';

/**
 * The limit in a project without the budget `vmBackups` grows with its VMs, so that a typical retention always fits.
 */
const BACKUP_LIMIT = { atLeast: 5_000, perVm: 50 };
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
  const limits = await readLimits(deps, record.vm.project, signal);
  const isScheduled = isScheduledBackup(record);
  const entries = await deps.index.listInProject(record.vm.project, signal);
  const deleted = entries.filter((other) => other.phase === 'deleted' && other.isScheduled === isScheduled);
  const hasManyDeleted = deleted.length >= limits.limit;
  const isRecent = (other: (typeof entries)[number]): boolean =>
    other.isScheduled &&
    other.vmId === record.vm.id &&
    other.policy === (record.policy ?? null) &&
    Math.abs(record.takenAtMs - other.takenAtMs) < THROTTLED_INTERVAL_MS;
  if (isScheduled && hasManyDeleted && retention !== null && entries.some(isRecent))
    throw createLimitError(limits, {
      required: deleted.length + 1,
      remedy: 'While this many deleted backups are in their recovery period, a schedule backs up a VM at most hourly.',
    });
  try {
    await requireWithinLimits(deps, { record, limits }, signal);
  } catch (error) {
    if (retention === null || !isAppError(error, 'QUOTA_EXCEEDED') || (hasManyDeleted && !isScheduled)) throw error;
    const backups = await deps.index.readSeries(toSeries(record.vm), signal);
    if (!willExpireAnother(record, { backups, retention })) throw error;
  }
};

const readLimits = async (deps: BackupsDeps, name: string, signal: AbortSignal) => {
  const project = await readBudgetedProject(deps.resources, name, signal);
  const vmCount = (await deps.vms.read(signal)).all().filter(({ metadata }) => metadata.project === name).length;
  const budget = getBudget(project, 'vmBackups');
  const limit = Number.isFinite(budget) ? budget : Math.max(BACKUP_LIMIT.atLeast, BACKUP_LIMIT.perVm * vmCount);
  return { name, project, limit };
};
type Limits = Awaited<ReturnType<typeof readLimits>>;

const createLimitError = ({ name, limit }: Limits, details: { readonly required: number; readonly remedy: string }) =>
  createBudgetError({ name, spec: { budgets: { vmBackups: limit } } }, 'vmBackups', details);

/** A scheduled backup competes only with other scheduled backups, so that no other request can prevent it. */
const requireWithinLimits = async (
  deps: BackupsDeps,
  { record, limits }: { readonly record: VmBackupRecord; readonly limits: Limits },
  signal: AbortSignal,
): Promise<void> => {
  const { name, project, limit } = limits;
  const isScheduled = isScheduledBackup(record);
  const counted = (await deps.index.listInProject(name, signal)).filter(
    (other) => other.isBudgeted && (other.isScheduled || !isScheduled),
  );
  const required = counted.length + 1;
  const remedy =
    'Lower the retention, or delete old backups with "quorate vm backup delete". A deleted manual backup or copy counts until its recovery period ends.';
  if (required > limit) throw createLimitError(limits, { required, remedy });
  const growthBytes = measureBytes(record);
  if (!isScheduled) return requireRecordBytes(deps.resources, { project: name, growthBytes }, signal);
  const requiredBytes = counted.reduce((sum, { bytes }) => sum + bytes, growthBytes);
  if (requiredBytes > getBudget(project, 'recordBytes'))
    throw createBudgetError(project, 'recordBytes', { required: requiredBytes, remedy });
};
