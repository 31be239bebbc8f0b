/**
 * The operations on VM backups. The API calls most of them, and the VM service calls `getVmTemplate` and `restoreDisks`
 * to restore a backup.
 */
import {
  type DeleteVmBackupInput,
  type ListVmBackupsInput,
  type ListVmBackupsOutput,
  type RestoreSource,
  type TakeVmBackupInput,
  VM_BACKUP_KIND,
  type VmBackup,
  type VmBackupTask,
} from '@quorate/core/api/vm-backups';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { requireFeature } from '@quorate/core/versions/features';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { buildVmJob } from '../vm-job';
import { chooseLocation, vmNotFoundError } from './backup-jobs';
import type { BackupsDeps } from './deps';
import { backupNotFoundError, findCompleteBackup, releaseBackup, updateBackupRecord } from './maintenance';
import { copyDisksToNode } from './storage';
import { selectDiskEntries, type VmBackupRecord } from './store';

/** Creates the VM backup operations. Those that change a backup enqueue a job and return its ID. */
export const createVmBackups = (deps: BackupsDeps) => {
  const enqueue = async (
    job: ReturnType<typeof buildVmJob>,
    { actor, idempotency, signal }: AuditedMutationContext,
  ): Promise<string> => {
    return (
      await deps.queue.jobFactory.enqueue(job, {
        by: actor.name,
        idempotencyKey: idempotency.seed(job.kind).toString('hex'),
        signal,
      })
    ).job.id;
  };
  return {
    list: async ({ vm }: ListVmBackupsInput, signal: AbortSignal): Promise<ListVmBackupsOutput> => {
      const found =
        vm === undefined
          ? (await deps.store.all(signal)).map(({ value }) => value)
          : await deps.index.readByVmName(vm, signal);
      const records = found.filter(({ phase }) => phase === 'kept');
      const all = records.sort((a, b) => b.takenAtMs - a.takenAtMs).map(toApiBackup);
      return {
        backups: all.filter((backup) => backup.isAuthenticated),
        unauthenticated: all.filter((backup) => !backup.isAuthenticated),
      };
    },
    /** Returns a complete backup. Throws `NOT_FOUND`. */
    get: async (id: string, signal: AbortSignal): Promise<VmBackup> =>
      toApiBackup(await findCompleteBackup(deps, id, signal)),
    /** Enqueues a backup job. Throws `NOT_FOUND` and the errors of `chooseLocation`. */
    create: async (request: TakeVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
      const vm = (await deps.vms.get(request.vm, mutation.signal))?.value;
      if (vm === undefined) throw vmNotFoundError(request.vm);
      await chooseLocation(deps, { request, vm }, mutation.signal);
      mutation.audit.change({ target: request.vm });
      // A replica that runs 0.3.2 may execute the job, and it rejects the field `verify`.
      const { verify: prove, ...destination } = request;
      const jobId = await enqueue(
        buildVmJob(VM_BACKUP_KIND, JSON.parse(JSON.stringify({ ...destination, prove }))),
        mutation,
      );
      return { id: jobId, jobId };
    },
    /** Enqueues a verification job. Throws `NOT_FOUND`. */
    verify: async (id: string, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
      await findCompleteBackup(deps, id, mutation.signal);
      mutation.audit.change({ target: id });
      return { id, jobId: await enqueue({ ...buildVmJob('vm.backup-prove', { id }), uniqueKey: id }, mutation) };
    },
    /** Enqueues a scan for backups. Throws `CONFLICT` while a replica runs a version that trusts every manifest. */
    scan: async (mutation: AuditedMutationContext) => {
      requireFeature('authenticated-vm-backups', deps.observer.feed.get().members);
      return { jobId: await enqueue(buildVmJob('vm.backup-scan', {}), mutation) };
    },
    /** Enqueues a deletion job. Throws `NOT_FOUND`, `CONFIRMATION_REQUIRED` or `IN_USE`. */
    remove: (input: DeleteVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> =>
      remove(deps, input, mutation),
    /**
     * Returns the configuration for a VM that is restored from the backup. Throws `NOT_FOUND` or
     * `BACKUP_UNAUTHENTICATED`.
     */
    getVmTemplate: async (source: RestoreSource, signal: AbortSignal) => {
      const record = await findRestorable(deps, source, signal);
      return {
        ...record.vm,
        isAuthenticated: !record.isUnauthenticated,
        disks: selectDiskEntries(record, record.disks),
      };
    },
    /** Writes the backup's disks to these volumes, followed by its seed if it includes one. */
    restoreDisks: async (
      { node, volumes, ...source }: RestoreSource & { readonly node: string; readonly volumes: readonly Volume[] },
      run: JobRun,
    ): Promise<void> => {
      const backup = await findRestorable(deps, source, run.signal);
      // Mark the backup as in use, so that it is neither pruned nor deleted, even between two attempts.
      const mutation = (current: VmBackupRecord) =>
        current.work === null ? { ...current, work: { jobId: run.id, scratch: null } } : undefined;
      const record = (await updateBackupRecord(deps, { record: backup, change: mutation }, run.signal)) ?? backup;
      await copyDisksToNode(deps, { record, node, volumes }, run);
      if (record.work?.jobId === run.id) await releaseBackup(deps, record, run.signal);
    },
  };
};

const findRestorable = async (
  deps: BackupsDeps,
  { id, allowUnauthenticated }: RestoreSource,
  signal: AbortSignal,
): Promise<VmBackupRecord> => {
  const record = await findCompleteBackup(deps, id, signal);
  if (!record.isUnauthenticated || allowUnauthenticated === true) return record;
  throw new AppError('BACKUP_UNAUTHENTICATED', {
    message: `the manifest of VM backup ${id} does not have a valid signature from this cluster`,
    data: { id },
  });
};

const toApiBackup = ({
  id,
  vm,
  takenAtMs,
  takenBy,
  wasRunning,
  wasFrozen = false,
  place,
  disks,
  proof,
  isUnauthenticated,
}: VmBackupRecord): VmBackup => ({
  ...{
    id,
    vm: vm.name,
    takenAt: new Date(takenAtMs).toISOString(),
    takenBy,
    wasRunning,
    wasFrozen,
    cpus: vm.cpus,
    memoryBytes: vm.memoryBytes,
  },
  verification: proof && { at: proof.at, passed: proof.isGood, message: proof.words, consoleText: proof.consoleText },
  place:
    place.kind === 'node'
      ? { ...place, pool: place.pool.name }
      : { kind: place.kind, isEncrypted: disks.every(({ key }) => key !== null) },
  isAuthenticated: !isUnauthenticated,
  sizeBytes: disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
  disks: selectDiskEntries({ vm }, disks).map(({ sizeBytes, virtualBytes, sha256 }) => ({
    sizeBytes,
    virtualBytes,
    sha256,
  })),
});

const remove = async (
  { queue, store }: BackupsDeps,
  { id, confirm }: DeleteVmBackupInput,
  { actor, audit, signal }: AuditedMutationContext,
): Promise<VmBackupTask> => {
  const { jobFactory } = queue;
  for (;;) {
    const found = await store.get(id, signal);
    if (found === null || found.value.phase === 'taking') throw backupNotFoundError(id);
    const { value: record, modRevision } = found;
    if (confirm !== record.vm.name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete this backup, enter the name of its VM (${record.vm.name}) as confirmation`,
      });
    audit.change({ target: id, before: toApiBackup({ ...record, proof: null }) });
    if (record.work !== null && !(await jobFactory.isOver(record.work.jobId, signal))) {
      if (record.phase === 'deleting') return { id, jobId: record.work.jobId };
      throw new AppError('IN_USE', {
        message: `this VM backup is in use by job ${record.work.jobId}`,
        hint: 'Wait for the job to finish, or cancel the job.',
      });
    }
    const { enqueue } = await jobFactory.prepare(buildVmJob('vm.backup-delete', { id }), actor.name);
    const markDeleting = (jobId: string) => [
      store.put(id, { ...record, phase: 'deleting', work: { jobId, scratch: record.work?.scratch ?? null } }),
    ];
    const jobId = await enqueue({ compares: [store.unchanged(id, modRevision)], ops: markDeleting });
    if (jobId !== null) return { id, jobId };
  }
};
