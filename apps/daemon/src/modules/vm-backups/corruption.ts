/** Records the corruption that a backup or a reader finds, and keeps new backups from using corrupt data. */

import { toAppError } from '@quorate/core/errors/app-error';
import { PackIdsSchema } from '@quorate/core/vm-backups/repository-calls';
import type { JobRun } from '../jobs/job-kind';
import type { RepositoryRecord, VmBackupRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { recordCorruptBackups, repairRepositoryIndex } from './inspection';
import { updateBackupRecord } from './maintenance';
import { getRepository, type OpenRepository, updateRepository } from './repositories';
import { getScrubState, withRequest, withSuspicion } from './scrub-plan';
import { requestScrub } from './scrub-schedule';

/** One write each can find missing packs, a corrupt tree, and corrupt packs. */
const MAX_WRITES = 4;
const MAX_OUTPUT_LENGTH = 1_000;

const toFailedCheck = ({ clock }: BackupsDeps, lines: readonly string[]): RepositoryRecord['lastCheck'] => ({
  at: new Date(clock.now()).toISOString(),
  isIntact: false,
  readData: true,
  output: lines.join('\n').slice(0, MAX_OUTPUT_LENGTH),
});

const getPackIds = (error: unknown): string[] => PackIdsSchema.safeParse(toAppError(error).data['packIds']).data ?? [];

/** Raises `VM_BACKUP_REPOSITORY_CORRUPT` until a daily or manual check passes. */
export const recordFailedCheck = (
  deps: BackupsDeps,
  { id, lines }: { readonly id: string; readonly lines: readonly string[] },
  signal: AbortSignal,
): Promise<void> => updateRepository(deps, { id, change: () => ({ lastCheck: toFailedCheck(deps, lines) }) }, signal);

/**
 * Marks a backup that a restore, a file restore or a verification could not read, and starts a check of all data, which
 * finds the other affected backups. A backup that is already marked starts no further check.
 */
export const recordFailedRestore = async (
  deps: BackupsDeps,
  { record, error }: { readonly record: VmBackupRecord; readonly error: Error },
  signal: AbortSignal,
): Promise<void> => {
  const stored = (await deps.store.get(record.id, signal))?.value;
  if (stored === undefined || stored.phase === 'deleting' || stored.damage) return;
  const nowMs = deps.clock.now();
  // The request is stored before the mark, so that the check also runs if this replica stops between the two writes.
  const suspect = (current: RepositoryRecord) => ({
    scrub: withRequest(withSuspicion(getScrubState(current), getPackIds(error), nowMs)),
    lastCheck: toFailedCheck(deps, [`cannot read VM backup ${record.id}: ${error.message}`]),
  });
  await updateRepository(deps, { id: record.repository, change: suspect }, signal);
  const damage = { at: new Date(nowMs).toISOString(), reason: 'unreadable-data' } as const;
  const change = (current: VmBackupRecord) => (current.damage ? undefined : { ...current, damage });
  const marked = await updateBackupRecord(deps, { record, change }, signal);
  if (marked !== undefined) recordCorruptBackups(deps, [marked]);
  await requestScrub(deps, record.repository, signal);
};

/** Requests a survey if a repository has corrupt backups, because a new backup may have stored their lost data. */
export const requestHealing = async (deps: BackupsDeps, id: string, signal: AbortSignal): Promise<void> => {
  // A pending run may be about to mark backups from a survey that is older than the new backup.
  const { requests } = getScrubState(await getRepository(deps, id, signal));
  if (requests > 0 || (await deps.index.listInRepository(id, signal)).some(({ isCorrupt }) => isCorrupt))
    await requestScrub(deps, id, signal);
};

/**
 * Writes a snapshot. If the node finds missing or corrupt files, the index is repaired and `write` runs again. The node
 * that writes may have only append access, so a trusted host does the repair.
 *
 * @param write - `readData` is true if the repository may have corrupt packs that no check has found yet, so that the
 *   node must verify the packs that the snapshot uses.
 * @throws AppError The errors of `write` and of the repair.
 */
export const writeWithoutCorruptPacks = async <T>(
  deps: BackupsDeps,
  { repository, run }: { readonly repository: OpenRepository; readonly run: JobRun },
  write: (options: { readonly readData: boolean }) => Promise<T>,
): Promise<T> => {
  const { id } = repository;
  const { signal } = run;
  const repair = async (packIds: readonly string[]): Promise<void> => {
    const problem = await repairRepositoryIndex(deps, { repository, packIds }, run);
    if (problem === null) return;
    run.log(problem, 'note');
    await recordFailedCheck(deps, { id, lines: [problem] }, signal);
    await requestScrub(deps, id, signal);
  };
  // The repair also indexes the packs that an earlier attempt has uploaded, so that they are not uploaded again.
  if ((await deps.queue.jobFactory.listFences(run.id, signal)).length > 0) await repair([]);
  for (let attempt = 1; ; attempt += 1) {
    const { suspectPacks } = getScrubState(await getRepository(deps, id, signal));
    try {
      return await write({ readData: suspectPacks !== null });
    } catch (error) {
      if (toAppError(error).code !== 'REPOSITORY_CORRUPT' || attempt === MAX_WRITES) throw error;
      await repair(getPackIds(error));
    }
  }
};
