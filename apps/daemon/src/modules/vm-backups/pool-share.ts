/** Counts the VM backups in a storage pool toward their project's share of that pool. */
import { getBudget } from '@quorate/core/projects/budgets';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { getShareBudget, requirePoolShare } from '../resources/admission/pool-shares';
import { readBudgetedProject } from '../resources/admission/record-budgets';
import { type BackupLocation, isScheduledBackup, type VmBackupRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { getRepository, type OpenRepository, updateRepository } from './repositories';

type PlannedBackup = { readonly project: string; readonly place: BackupLocation; readonly bytes: number };

/** Returns the most that a backup of these disks or files can store. A guest can rewrite all data between backups. */
export const sumSizes = (items: readonly { readonly sizeBytes: number }[]): number =>
  items.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);

/** Throws `QUOTA_EXCEEDED` if a backup may not fit. The object store has no such limit. */
export const requireBackupShare = async (
  deps: BackupsDeps,
  { project, place, bytes }: PlannedBackup,
  signal: AbortSignal,
): Promise<void> => {
  if (place.kind === 'node')
    await requirePoolShare(deps, { project, added: [{ pool: place.pool, node: place.node, bytes }] }, signal);
};

/**
 * Returns the bytes of a repository that a scheduled backup does not count: the data of deleted scheduled backups, up
 * to half of the repository. The recovery period then does not stop a schedule, and a project stays below twice its share.
 */
export const getRotationCredit = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal) => {
  if (record.place.kind !== 'node' || !isScheduledBackup(record)) return 0;
  const deleted = (await deps.index.listInRepository(record.repository, signal)).filter(
    ({ isBudgeted }) => !isBudgeted,
  );
  if (deleted.length === 0) return 0;
  const { sizeBytes } = await getRepository(deps, record.repository, signal);
  const deletedBytes = deleted.reduce((sum, { storedBytes }) => sum + storedBytes, 0);
  return Math.min(deletedBytes, Math.floor(sizeBytes / 2));
};

/** Adds the data of failed and canceled backups, which stays until the next prune, to the size of a repository. */
export const countLeftoverData = async (
  deps: BackupsDeps,
  { id, project, place, node, destination }: OpenRepository,
  signal: AbortSignal,
): Promise<void> => {
  if (place.kind !== 'node') return;
  const owner = await readBudgetedProject(deps.resources, project, signal);
  if (!Number.isFinite(getBudget(owner, getShareBudget(place.pool)))) return;
  const { sizeBytes } = await deps.links.call({ node, call: repositoryCalls.measure }, { destination }, { signal });
  if (sizeBytes > (await getRepository(deps, id, signal)).sizeBytes)
    await updateRepository(deps, { id, change: () => ({ sizeBytes }) }, signal);
};
