/** The operations on VM backups that the API and the VM service call. */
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
import type { AuditedChange } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { machinesJob } from '../vm-job';
import type { BackupsDeps } from './deps';
import { changeRow, endWork, findKept, unknownBackup } from './keep';
import { bringDisks } from './shelf';
import { type VmBackupRow, withoutSeed } from './store';
import { choosePlace, vmNotFoundError } from './take';

export const createVmBackups = (deps: BackupsDeps) => {
  const enqueue = async (
    job: ReturnType<typeof machinesJob>,
    { actor, once, signal }: AuditedChange,
  ): Promise<string> => {
    return (
      await deps.queue.maker.enqueue(job, {
        by: actor.name,
        idempotencyKey: once.seed(job.kind).toString('hex'),
        signal,
      })
    ).job.id;
  };
  return {
    list: async ({ vm }: ListVmBackupsInput, signal: AbortSignal): Promise<ListVmBackupsOutput> => {
      const rows = (await deps.store.all(signal)).flatMap(({ value }) =>
        value.phase === 'kept' && value.vm.name === (vm ?? value.vm.name) ? [value] : [],
      );
      const all = rows.sort((a, b) => b.takenAtMs - a.takenAtMs).map(describe);
      return {
        backups: all.filter((backup) => backup.isAuthenticated),
        unauthenticated: all.filter((backup) => !backup.isAuthenticated),
      };
    },
    /** Throws NOT_FOUND. */
    get: async (id: string, signal: AbortSignal): Promise<VmBackup> => describe(await findKept(deps, id, signal)),
    /** Throws NOT_FOUND, and as `choosePlace` does. */
    take: async (wish: TakeVmBackupInput, change: AuditedChange): Promise<VmBackupTask> => {
      const vm = (await deps.vms.get(wish.vm, change.signal))?.value;
      if (vm === undefined) throw vmNotFoundError(wish.vm);
      await choosePlace(deps, { wish, vm }, change.signal);
      change.audit.change({ target: wish.vm });
      // A replica that runs 0.3.2 may execute the job, and it rejects the field `verify`.
      const { verify: prove, ...destination } = wish;
      const jobId = await enqueue(
        machinesJob(VM_BACKUP_KIND, JSON.parse(JSON.stringify({ ...destination, prove }))),
        change,
      );
      return { id: jobId, jobId };
    },
    /** Throws NOT_FOUND. */
    prove: async (id: string, change: AuditedChange): Promise<VmBackupTask> => {
      await findKept(deps, id, change.signal);
      change.audit.change({ target: id });
      return { id, jobId: await enqueue({ ...machinesJob('vm.backup-prove', { id }), uniqueKey: id }, change) };
    },
    /** Throws CONFLICT while a replica runs a version that trusts every manifest. */
    scan: async (change: AuditedChange) => {
      requireFeature('authenticated-vm-backups', deps.observer.feed.get().members);
      return { jobId: await enqueue(machinesJob('vm.backup-scan', {}), change) };
    },
    /** Throws NOT_FOUND, CONFIRMATION_REQUIRED, IN_USE. */
    remove: (input: DeleteVmBackupInput, change: AuditedChange): Promise<VmBackupTask> => remove(deps, input, change),
    /** What a machine is like that is made of it. Throws NOT_FOUND, BACKUP_UNAUTHENTICATED. */
    shapeOf: async (source: RestoreSource, signal: AbortSignal) => {
      const row = await findRestorable(deps, source, signal);
      return { ...row.vm, disks: withoutSeed(row, row.disks) };
    },
    /** Writes the backup's disks to these volumes, followed by its seed if it includes one. */
    fill: async (
      { node, volumes, ...source }: RestoreSource & { readonly node: string; readonly volumes: readonly Volume[] },
      run: JobRun,
    ): Promise<void> => {
      const kept = await findRestorable(deps, source, run.signal);
      // So it is neither pruned nor deleted meanwhile, also between two attempts.
      const change = (now: VmBackupRow) =>
        now.work === null ? { ...now, work: { jobId: run.id, scratch: null } } : undefined;
      const row = (await changeRow(deps, { row: kept, change }, run.signal)) ?? kept;
      await bringDisks(deps, { row, node, volumes }, run);
      if (row.work?.jobId === run.id) await endWork(deps, row, run.signal);
    },
  };
};

const findRestorable = async (
  deps: BackupsDeps,
  { id, allowUnauthenticated }: RestoreSource,
  signal: AbortSignal,
): Promise<VmBackupRow> => {
  const row = await findKept(deps, id, signal);
  if (!row.isUnauthenticated || allowUnauthenticated === true) return row;
  throw new AppError('BACKUP_UNAUTHENTICATED', {
    message: `the manifest of VM backup ${id} does not have a valid signature from this cluster`,
    data: { id },
  });
};

const describe = ({
  id,
  vm,
  takenAtMs,
  takenBy,
  wasRunning,
  place,
  disks,
  proof,
  isUnauthenticated,
}: VmBackupRow): VmBackup => ({
  ...{
    id,
    vm: vm.name,
    takenAt: new Date(takenAtMs).toISOString(),
    takenBy,
    wasRunning,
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
  disks: withoutSeed({ vm }, disks).map(({ sizeBytes, virtualBytes, sha256 }) => ({ sizeBytes, virtualBytes, sha256 })),
});

const remove = async (
  { queue, store }: BackupsDeps,
  { id, confirm }: DeleteVmBackupInput,
  { actor, audit, signal }: AuditedChange,
): Promise<VmBackupTask> => {
  const { maker } = queue;
  for (;;) {
    const found = await store.get(id, signal);
    if (found === null || found.value.phase === 'taking') throw unknownBackup(id);
    const { value: row, modRevision } = found;
    if (confirm !== row.vm.name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete this backup, enter the name of its VM (${row.vm.name}) as confirmation`,
      });
    audit.change({ target: id, before: describe({ ...row, proof: null }) });
    if (row.work !== null && !(await maker.isOver(row.work.jobId, signal))) {
      if (row.phase === 'deleting') return { id, jobId: row.work.jobId };
      throw new AppError('IN_USE', {
        message: `this VM backup is in use by job ${row.work.jobId}`,
        hint: 'Wait for the job to finish, or cancel the job.',
      });
    }
    const { enqueue } = await maker.prepare(machinesJob('vm.backup-delete', { id }), actor.name);
    const marked = (jobId: string) => [
      store.put(id, { ...row, phase: 'deleting', work: { jobId, scratch: row.work?.scratch ?? null } }),
    ];
    const jobId = await enqueue({ compares: [store.unchanged(id, modRevision)], ops: marked });
    if (jobId !== null) return { id, jobId };
  }
};
