/** Finds what still reads a backup, so that the backup is not deleted. See "Backups in use" in DESIGN.md. */

import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Resources } from '../../platform/resources/resource-store';
import { createVmsStore } from '../resources/definitions/vm';
import { createVmBackupsStore, type VmBackupRecord } from '../resources/definitions/vm-backup';
import type { BackupsDeps } from './deps';

type UserDeps = Pick<BackupsDeps, 'findUnmanagedReader' | 'queue' | 'vms'>;

/** Returns the IDs of the jobs that have marked the backup and have not ended. */
export const listActiveReaders = async ({ queue }: UserDeps, { readers = [] }: VmBackupRecord, signal: AbortSignal) => {
  const areFinished = await Promise.all(readers.map((jobId) => queue.jobFactory.isFinished(jobId, signal)));
  return readers.filter((_, index) => !areFinished[index]);
};

/**
 * Returns the names of the VMs whose instant restore reads from an object store. A lost VM copies nothing.
 *
 * @param location - The result of `formatBucketLocation` without a lineage. Backups of all lineages count.
 */
export const listVmsRestoringFrom = async (resources: Resources, location: string, signal: AbortSignal) => {
  const backups = createVmBackupsStore(resources.etcd);
  const names: string[] = [];
  for (const { name, value } of (await createVmsStore(resources).read(signal)).all()) {
    if (value.spec.restore === undefined || value.lost !== undefined) continue;
    const place = (await backups.get(value.spec.restore.backup, signal))?.value.place;
    if (place?.kind === 'object-store' && `${place.bucket}#`.startsWith(`${location}#`)) names.push(name);
  }
  return names;
};

/**
 * Returns the error `IN_USE` if a job or an instant restore reads the backup, or else null. The result holds for as
 * long as the stored record has the same readers as `record`.
 */
export const findBackupUse = async (deps: UserDeps, record: VmBackupRecord, signal: AbortSignal) => {
  const [jobId] = await listActiveReaders(deps, record, signal);
  if (jobId !== undefined)
    return new AppError('IN_USE', {
      message: `this VM backup is in use by job ${jobId}`,
      hint: 'Wait for the job to finish, or cancel the job.',
    });
  // The VMs are read last, because a restore's job writes the VM's record before it ends.
  const [vm] = (await deps.vms.read(signal)).find('backup', record.id);
  const node = vm === undefined ? deps.findUnmanagedReader(record.id) : undefined;
  if (node !== undefined)
    return new AppError('IN_USE', {
      message: `host ${node} reports that an unmanaged VM is still being restored from this VM backup`,
      hint: advice`An administrator must adopt or discard that VM. Run ${step('list-vms', null, '--unmanaged')} to find it.`,
    });
  if (vm === undefined) return null;
  const name = vm.value.spec.project === record.vm.project ? `VM ${vm.name}` : 'a VM of another project';
  return new AppError('IN_USE', {
    message: `${name} is still being restored from this VM backup`,
    hint: 'Wait until the restore has copied all data, or delete that VM.',
  });
};

/** Returns true if no job has marked or released the backup between two reads of its record. */
export const haveSameReaders = (a: VmBackupRecord, b: VmBackupRecord): boolean =>
  isDeepStrictEqual(a.readers ?? [], b.readers ?? []);
