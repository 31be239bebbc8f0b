/** Records that a repository is corrupt, and keeps new backups from using its corrupt data. See DESIGN.md. */
import { PackIdsSchema, repositoryCalls } from '@quorate/core/compute/repository-calls';
import { toAppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import type { VmBackupRecord } from '../definitions/vm-backup';
import type { BackupsDeps } from './deps';
import { updateBackupRecord } from './maintenance';
import { getRepository, type OpenRepository, updateRepository } from './repositories';

/** The first write can find missing packs, and the second write, which reads the data, can find corrupt packs. */
const MAX_WRITES = 3;
const MAX_MESSAGE_LENGTH = 1_000;

/** Records a failed check, which raises `VM_BACKUP_REPOSITORY_CORRUPT` until a check of all data passes. */
export const recordCorruption = (
  deps: BackupsDeps,
  { id, message }: { readonly id: string; readonly message: string },
  signal: AbortSignal,
): Promise<void> => {
  const at = new Date(deps.clock.now()).toISOString();
  const lastCheck = { at, isIntact: false, readData: true, output: message.slice(0, MAX_MESSAGE_LENGTH) };
  return updateRepository(deps, { id, change: () => ({ lastCheck }) }, signal);
};

/** Records a restore that found corrupt data as a failed verification, so that the backup is not counted as coverage. */
export const recordFailedRestore = async (
  deps: BackupsDeps,
  { record, error }: { readonly record: VmBackupRecord; readonly error: Error },
  signal: AbortSignal,
): Promise<void> => {
  const message = `a restore failed: ${error.message}`.slice(0, MAX_MESSAGE_LENGTH);
  const at = new Date(deps.clock.now()).toISOString();
  const verification = { at, outcome: 'failed', message, consoleText: '' } as const;
  const change = (current: VmBackupRecord) => ({ ...current, verification });
  await updateBackupRecord(deps, { record, change }, signal);
  await recordCorruption(deps, { id: record.repository, message }, signal);
};

/**
 * Writes a snapshot. If the node finds missing or corrupt packs, they are removed from the index and `write` runs again.
 *
 * @param write - `readData` is true if the repository is known to be corrupt, so that the node must verify its packs.
 * @throws AppError `REPOSITORY_LOCKED` if other jobs keep using the repository, and the errors of `write`.
 */
export const writeWithoutCorruptPacks = async <T>(
  deps: BackupsDeps,
  { repository: { id, node, access }, run }: { readonly repository: OpenRepository; readonly run: JobRun },
  write: (options: { readonly readData: boolean }) => Promise<T>,
): Promise<T> => {
  const { signal } = run;
  for (let attempt = 1; ; attempt += 1) {
    const { lastCheck } = await getRepository(deps, id, signal);
    try {
      return await write({ readData: lastCheck?.isIntact === false });
    } catch (error) {
      const { code, message, data } = toAppError(error);
      const packIds = PackIdsSchema.safeParse(data['packIds']).data;
      if (code !== 'REPOSITORY_CORRUPT' || packIds === undefined || attempt === MAX_WRITES) throw error;
      await recordCorruption(deps, { id, message }, signal);
      const { droppedPacks } = await deps.links.call(
        { node, call: repositoryCalls.dropCorruptPacks },
        { repository: access, packIds },
        { signal },
      );
      run.log(`${message} (packs removed from the index: ${droppedPacks})`, 'note');
    }
  }
};
