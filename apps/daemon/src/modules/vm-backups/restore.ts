/** Provides the configuration and the data of a backup to the VM service, which runs restores. */

import { AppError } from '@quorate/core/errors/app-error';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { BACKUP_FILES, type BackupFile, backupCalls, backupDiskFile } from '@quorate/core/vm-backups/backup-calls';
import { getRestoringDisks } from '@quorate/core/vm-backups/instant-restore';
import { isDataLoss } from '@quorate/core/vm-backups/repository-calls';
import { getSlot, includesVolume, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { getAttachedDisks } from '@quorate/core/vms/vm-disks';
import type { JobRun } from '../jobs/job-kind';
import { hasSnapshot, type StoredVmBackup, type VmBackupRecord } from '../resources/definitions/vm-backup';
import { type BackupDevices, getExcludedSlots, listSavedDisks } from '../resources/definitions/vm-backup-devices';
import { formatNames } from '../storage/pools/deps';
import { recordFailedRestore } from './corruption';
import type { BackupsDeps } from './deps';
import { getBucket, getPool, listNodesOfPool, noAccessError } from './locations';
import { backupNotFoundError, findCompleteBackup, findOwner, withBackupInUse } from './maintenance';
import { withNodeAccess } from './node-access';
import { openRepository } from './repositories';
import { openRetainedRepository, renewRetainedBucket, retainBucket } from './retained-bucket';

type DiskRestore = {
  readonly id: string;
  readonly node: string;
  readonly volumes: readonly Volume[];
  readonly spec: VmSpec;
};
/** `id` is the ID of the VM. */
type RestoreCopy = {
  readonly id: string;
  readonly restoreId: string;
  readonly backup: string;
  readonly node: string;
};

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

/** Describes every disk that the guest had, including the excluded ones, in the order of the slots. */
const describeAllDisks = ({ vm: { devices }, content }: StoredVmBackup) => {
  const included = content.files.slice(0, devices.disks.length).map(({ sizeBytes }, index) => {
    const disk = devices.disks[index] ?? {};
    return { ...disk, slot: getSlot(disk, index), pool: devices.pools?.[index], sizeBytes };
  });
  const all = [...included, ...(devices.excludedDisks ?? [])].sort((a, b) => a.slot - b.slot);
  const allDevices: BackupDevices = {
    ...devices,
    disks: all,
    pools: devices.pools && all.flatMap(({ pool }) => pool ?? []),
  };
  return { devices: allDevices, disks: all.map(({ sizeBytes }) => ({ virtualBytes: sizeBytes })) };
};

/** Returns the volume for each file of a backup, and the disks that are created empty. */
const assignVolumes = (
  { id, vm, content }: StoredVmBackup,
  { volumes, spec }: Pick<DiskRestore, 'volumes' | 'spec'>,
) => {
  const disks = getAttachedDisks(spec).filter(({ volume }) => includesVolume(volumes, volume));
  const others = volumes.slice(disks.length);
  const files = content.files.flatMap((file, index) => {
    const disk = disks.find(({ slot }) => backupDiskFile(slot) === file.name);
    const volume = disk?.volume ?? others[index - vm.devices.disks.length];
    if (volume !== undefined) return { ...file, volume };
    if (file.name === BACKUP_FILES.seed) return [];
    throw new AppError('INTERNAL', { message: `no volume was specified for ${file.name} of VM backup ${id}` });
  });
  return { files, emptyDisks: disks.filter(({ slot }) => getExcludedSlots(vm.devices).includes(slot)) };
};

/** Creates the restore operations. All take the ID of a backup, and throw `NOT_FOUND`. */
export const createRestoreOperations = (deps: BackupsDeps) => ({
  /** Returns the configuration for a VM that is restored from the backup, with the fields of `BackupOwner`. */
  getVmTemplate: async (id: string, signal: AbortSignal) => {
    const record = await findCompleteBackup(deps, id, signal);
    const owner = await findOwner(deps, record, signal);
    const savedDisks = listSavedDisks(record.vm.devices, record.takenAtMs);
    return { ...record.vm, ...owner, ...describeAllDisks(record), savedDisks, damage: record.damage };
  },
  /**
   * Checks that a backup can be read now. `soleNode` is the node whose own disk stores the backup, if there is one.
   *
   * @throws AppError `NODE_UNSCHEDULABLE` if no host that has the backup is up, or `CONFLICT` for a former object store.
   */
  locateBackup: async (id: string, signal: AbortSignal): Promise<{ readonly soleNode?: string }> => {
    const { place } = await findCompleteBackup(deps, id, signal);
    if (place.kind === 'object-store') {
      await getBucket(deps, place.bucket, signal);
      return {};
    }
    const holders = await listNodesOfPool(deps, place, signal);
    if (holders.length === 0) throw noAccessError(place);
    if (!(await deps.nodes(signal)).some(({ name, isAlive }) => isAlive && holders.includes(name)))
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `the backup cannot be read, because the hosts that store it are down: ${formatNames(holders)}`,
        hint: 'Start a host that stores the backup, or restore a backup from another location.',
      });
    return (await getPool(deps, place.pool.name, signal)).isShared ? {} : { soleNode: place.node };
  },
  /**
   * Restores a backup to new volumes on a node. `volumes` lists the disks, the firmware volumes and optionally the seed.
   * A listed disk that the backup excludes is created empty. The disks of the instant restore in `spec` get no data yet.
   * The call can be repeated. After a failure, the caller removes the volumes.
   */
  restoreDisks: async ({ id, node, volumes, spec }: DiskRestore, run: JobRun): Promise<void> => {
    const { signal, progress: onProgress } = run;
    const record = await findCompleteBackup(deps, id, signal);
    await withBackupInUse(deps, { record, run, keepsMark: spec.restore !== undefined }, async () => {
      const { snapshotId, treeId } = record.content;
      const { files, emptyDisks } = assignVolumes(record, { volumes, spec });
      for (const { volume, sizeBytes } of emptyDisks)
        await deps.links.call({ node, call: volumeCalls.create }, { volume, sizeBytes, base: null }, { signal });
      const repository = await openRepository(deps, { id: record.repository, preferredNode: node }, signal);
      if (spec.restore !== undefined) await retainBucket(deps, { repository, backup: id }, signal);
      deps.failpoint('vm-backup.restoring');
      const deferredVolumes = getRestoringDisks(spec).map(({ volume }) => volume);
      const deferred = files.filter(({ volume }) => includesVolume(deferredVolumes, volume));
      const steps = [
        { call: backupCalls.prepareRestore, files: deferred },
        { call: backupCalls.restore, files: files.filter((file) => !deferred.includes(file)) },
      ].filter((step) => step.files.length > 0);
      const task = { kind: 'read', snapshot: { snapshotId, treeId } } as const;
      await withNodeAccess(deps, { repository, node, task, run }, async (access, useSignal) => {
        const snapshot = { repository: access, snapshotId, treeId };
        const options = { signal: useSignal, onProgress };
        for (const step of steps)
          await deps.links.call({ node, call: step.call }, { ...snapshot, files: step.files }, options);
      }).catch(async (error: unknown) => {
        if (isDataLoss(error)) await recordFailedRestore(deps, { record, error }, signal);
        throw error;
      });
      deps.failpoint('vm-backup.restored');
    });
  },
  /**
   * Gives a node access to the backup until the node has copied the disks of an instant restore.
   *
   * @throws AppError `VM_BUSY` if another replica does that, `REPOSITORY_CORRUPT`, or the error of the repository.
   */
  copyRestore: async ({ backup, node, ...target }: RestoreCopy, signal: AbortSignal): Promise<void> => {
    // Any phase will do: a restored cluster may have deleted the backup before it found the VM.
    const record = (await deps.store.get(backup, signal))?.value;
    if (record === undefined || !hasSnapshot(record)) throw backupNotFoundError(backup);
    const { snapshotId, treeId } = record.content;
    const repository = await openRetainedRepository(deps, { id: record.repository, preferredNode: node }, signal);
    // A guest waits for the copy, so the copy does not depend on this write.
    renewRetainedBucket(deps, { repository, backup }, signal).catch((err: unknown) =>
      deps.logger.debug({ err, backup }, 'failed to retain the object store settings of an instant restore'),
    );
    const run = { signal, log: (text: string) => deps.logger.debug({ backup, text }, 'instant restore') };
    deps.failpoint('restore-copy.copying');
    const task = { kind: 'read', snapshot: { snapshotId, treeId } } as const;
    await withNodeAccess(deps, { repository, node, task, run, vmId: target.id }, (access, useSignal) => {
      const input = { ...target, repository: access, snapshotId, treeId };
      return deps.links.call({ node, call: backupCalls.copyRestore }, input, { signal: useSignal });
    }).catch(async (error: unknown) => {
      if (isDataLoss(error)) await recordFailedRestore(deps, { record, error }, signal);
      throw error;
    });
  },
});
