/** Provides the configuration and the data of a backup to the VM service, which runs restores. */
import { BACKUP_FILES, type BackupFile, backupCalls, backupDiskFile } from '@quorate/core/compute/backup-calls';
import { getSlot, type Volume } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import type { StoredVmBackup, VmBackupRecord } from '../definitions/vm-backup';
import { recordFailedRestore } from './corruption';
import type { BackupsDeps } from './deps';
import { findCompleteBackup, findOwner, withBackupInUse } from './maintenance';
import { openRepository, withNodeAccess } from './repositories';

/**
 * Sorts the files that a node has stored into the order of the VM's volumes: disks, firmware state, seed.
 *
 * @throws AppError `CONFLICT` if a volume has no file.
 */
export const sortBackupFiles = (vm: VmBackupRecord['vm'], files: readonly BackupFile[]): BackupFile[] => {
  const names = [
    ...vm.devices.disks.map((disk, index) => backupDiskFile(getSlot(disk, index))),
    ...vm.firmwareVolumes.map((kind) => BACKUP_FILES[kind]),
    ...(vm.includesSeed ? [BACKUP_FILES.seed] : []),
  ];
  return names.map((name) => {
    const file = files.find((candidate) => candidate.name === name);
    if (file !== undefined) return file;
    throw new AppError('CONFLICT', {
      message: `the backup has no file ${name}, because VM ${vm.name} changed during the backup`,
      data: { isFinal: false },
    });
  });
};

/** Returns the sizes of a backup's disks. */
export const listDisks = ({ vm, content }: StoredVmBackup): { virtualBytes: number }[] =>
  content.files.slice(0, vm.devices.disks.length).map((file) => ({ virtualBytes: file.sizeBytes }));

/** Creates the restore operations. Both take the ID of a backup, and throw `NOT_FOUND`. */
export const createRestoreOperations = (deps: BackupsDeps) => ({
  /** Returns the configuration for a VM that is restored from the backup, with the fields of `BackupOwner`. */
  getVmTemplate: async (id: string, signal: AbortSignal) => {
    const record = await findCompleteBackup(deps, id, signal);
    return { ...record.vm, ...(await findOwner(deps, record, signal)), disks: listDisks(record) };
  },
  /**
   * Restores a backup to new volumes on a node. `volumes` lists the disks, the firmware volumes and optionally the seed.
   * The call can be repeated. After a failure, the caller removes the volumes.
   */
  restoreDisks: async (
    { id, node, volumes }: { readonly id: string; readonly node: string; readonly volumes: readonly Volume[] },
    run: JobRun,
  ): Promise<void> => {
    const { signal, progress: onProgress } = run;
    const record = await findCompleteBackup(deps, id, signal);
    await withBackupInUse(deps, { record, run }, async () => {
      const { snapshotId, treeId } = record.content;
      const files = record.content.files.flatMap((file, index) => {
        const volume = volumes[index];
        if (volume !== undefined) return { ...file, volume };
        if (file.name === BACKUP_FILES.seed) return [];
        throw new AppError('INTERNAL', {
          message: `no volume was specified for ${file.name} of VM backup ${record.id}`,
        });
      });
      const repository = await openRepository(deps, { id: record.repository, preferredNode: node }, signal);
      deps.failpoint('vm-backup.restoring');
      await withNodeAccess(deps, { repository, node, permission: 'read', run }, (access) =>
        deps.links.call(
          { node, call: backupCalls.restore },
          { repository: access, snapshotId, treeId, files },
          { signal, onProgress },
        ),
      ).catch(async (error: unknown) => {
        if (isAppError(error, 'REPOSITORY_CORRUPT')) await recordFailedRestore(deps, { record, error }, signal);
        throw error;
      });
      deps.failpoint('vm-backup.restored');
    });
  },
});
