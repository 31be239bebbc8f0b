/** The API operations on VM backups and their repositories. An operation that takes time enqueues a job. */
import type { EnqueueJob } from '@quorate/core/api/jobs';
import {
  type BackupRepository,
  type CheckBackupRepositoryInput,
  type CopyVmBackupInput,
  type DeleteVmBackupInput,
  type ListVmBackupsInput,
  type ListVmBackupsOutput,
  type TakeVmBackupInput,
  VM_BACKUP_KIND,
  type VmBackup,
  type VmBackupTask,
} from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import type { Actor } from '../../../platform/rpc/actor';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { type BackupLocation, hasSnapshot, type StoredVmBackup } from '../definitions/vm-backup';
import { buildVmJob } from '../vm-job';
import { planBackup, planCopy } from './backup-jobs';
import type { BackupsDeps } from './deps';
import { backupNotFoundError, findCompleteBackup } from './maintenance';
import { getPassword, getRepository, isWritable } from './repositories';
import { listDisks } from './restore';
import { getRetainedUntil } from './retention';

const enqueueJob = async (
  { queue }: BackupsDeps,
  job: EnqueueJob,
  { actor, idempotency, signal }: AuditedMutationContext,
): Promise<string> => {
  const idempotencyKey = idempotency.seed(job.kind).toString('hex');
  return (await queue.jobFactory.enqueue(job, { by: actor.name, idempotencyKey, signal })).job.id;
};

/** Creates the operations on backups. */
export const createVmBackups = (deps: BackupsDeps) => ({
  list: async ({ vm }: ListVmBackupsInput, signal: AbortSignal): Promise<ListVmBackupsOutput> => {
    const found =
      vm === undefined
        ? (await deps.store.all(signal)).map(({ value }) => value)
        : await deps.index.readByVmName(vm, signal);
    const backups = found
      .filter(hasSnapshot)
      .filter(({ phase }) => phase === 'kept')
      .sort((a, b) => b.takenAtMs - a.takenAtMs)
      .map((record) => toApiBackup(record, deps.clock.now()));
    return { backups };
  },
  /** Returns the full name of the VM of a backup in any phase, or null if the backup does not exist. */
  findVmName: async (id: string, signal: AbortSignal): Promise<string | null> =>
    (await deps.store.get(id, signal))?.value.vm.name ?? null,
  /** Returns a complete backup. Throws `NOT_FOUND`. */
  get: async (id: string, signal: AbortSignal): Promise<VmBackup> =>
    toApiBackup(await findCompleteBackup(deps, id, signal), deps.clock.now()),
  /** Enqueues a backup job. Throws the errors of `planBackup`. */
  create: async (request: TakeVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    await planBackup(deps, request, mutation.signal);
    mutation.audit.change({ target: request.vm });
    const jobId = await enqueueJob(deps, buildVmJob(VM_BACKUP_KIND, JSON.parse(JSON.stringify(request))), mutation);
    return { id: jobId, jobId };
  },
  /** Enqueues a copy job, and returns the ID of the copy. Throws the errors of `planCopy`. */
  copy: async (request: CopyVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    const { record, target, copyOf } = await planCopy(deps, request, mutation.signal);
    const { place } = target;
    const destination: Record<string, string> =
      place.kind === 'node' ? { node: place.node, pool: place.pool.name } : { to: place.kind };
    mutation.audit.change({ target: request.id, after: destination });
    const job = buildVmJob('vm.backup-copy', { id: request.id, vm: record.vm.name, ...destination });
    const jobId = await enqueueJob(deps, { ...job, uniqueKey: `${copyOf}/${target.id}` }, mutation);
    return { id: jobId, jobId };
  },
  /** Enqueues a verification job. Throws `NOT_FOUND`. */
  verify: async (id: string, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    const { vm } = await findCompleteBackup(deps, id, mutation.signal);
    mutation.audit.change({ target: id });
    return {
      id,
      jobId: await enqueueJob(
        deps,
        { ...buildVmJob('vm.backup-verify', { id, vm: vm.name }), uniqueKey: id },
        mutation,
      ),
    };
  },
  scan: async (mutation: AuditedMutationContext) => ({
    jobId: await enqueueJob(deps, buildVmJob('vm.backup-scan', {}), mutation),
  }),
  /** Enqueues a deletion job. Throws `NOT_FOUND`, `BACKUP_RETAINED`, `CONFIRMATION_REQUIRED` or `IN_USE`. */
  remove: (input: DeleteVmBackupInput, mutation: AuditedMutationContext<Actor>): Promise<VmBackupTask> =>
    remove(deps, input, mutation),
});

/** Creates the operations on repositories. Those with an ID throw `NOT_FOUND`. */
export const createRepositoriesApi = (deps: BackupsDeps) => ({
  /** Lists the repositories, oldest first. An empty repository is omitted if the cluster can no longer write to it. */
  list: async (signal: AbortSignal): Promise<{ repositories: BackupRepository[] }> => {
    const repositories: BackupRepository[] = [];
    for (const { value } of await deps.repositories.all(signal)) {
      const { id, project, url, createdAt, sizeBytes, prunedAt, lastCheck } = value;
      const backupCount = (await deps.index.listInRepository(id, signal)).filter(
        ({ phase }) => phase === 'kept',
      ).length;
      const isReadOnly = !(await isWritable(deps, value, signal));
      if (backupCount === 0 && isReadOnly) continue;
      const place = toApiLocation(value.place);
      repositories.push({
        id,
        project,
        place,
        url,
        isReadOnly,
        createdAt,
        backupCount,
        sizeBytes,
        prunedAt,
        lastCheck,
      });
    }
    return { repositories: repositories.sort((a, b) => a.createdAt.localeCompare(b.createdAt)) };
  },
  check: async (
    { id, readData }: CheckBackupRepositoryInput,
    mutation: AuditedMutationContext,
  ): Promise<VmBackupTask> => {
    await getRepository(deps, id, mutation.signal);
    mutation.audit.change({ target: id });
    const job = { ...buildVmJob('vm.backup-check', { id, readData }), uniqueKey: `${id}/${readData}` };
    return { id, jobId: await enqueueJob(deps, job, mutation) };
  },
  /** Throws `CONFLICT` for a read-only repository. */
  prune: async (id: string, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    if (!(await isWritable(deps, await getRepository(deps, id, mutation.signal), mutation.signal)))
      throw new AppError('CONFLICT', {
        message: `backup repository ${id} is read-only, because it predates a cluster restore or its location was removed`,
        hint: "When no cluster needs its backups anymore, delete the repository's directory or bucket prefix.",
      });
    mutation.audit.change({ target: id });
    return { id, jobId: await enqueueJob(deps, { ...buildVmJob('vm.backup-prune', { id }), uniqueKey: id }, mutation) };
  },
  exportPassword: async (id: string, { audit, signal }: AuditedMutationContext) => {
    const record = await getRepository(deps, id, signal);
    audit.change({ target: id });
    return { id, url: record.url, password: getPassword(deps, record) };
  },
});

const toApiLocation = (place: BackupLocation): VmBackup['place'] =>
  place.kind === 'node' ? { kind: place.kind, node: place.node, pool: place.pool.name } : { kind: place.kind };

const toApiBackup = (record: StoredVmBackup, nowMs: number): VmBackup => ({
  id: record.id,
  vm: record.vm.name,
  takenAt: new Date(record.takenAtMs).toISOString(),
  takenBy: record.takenBy,
  policy: record.policy ?? null,
  copyOf: record.copyOf ?? null,
  retainedUntil: getRetainedUntil(record, nowMs),
  wasRunning: record.wasRunning,
  wasFrozen: record.content.wasFrozen,
  place: toApiLocation(record.place),
  repository: record.repository,
  snapshotId: record.content.snapshotId,
  isIncremental: record.content.isIncremental,
  readBytes: record.content.readBytes,
  sizeBytes: record.content.storedBytes,
  cpus: record.vm.cpus,
  memoryBytes: record.vm.memoryBytes,
  disks: listDisks(record),
  verification: record.verification,
});

const remove = async (
  { clock, queue, store }: BackupsDeps,
  { id, confirm }: DeleteVmBackupInput,
  { actor, audit, signal }: AuditedMutationContext<Actor>,
): Promise<VmBackupTask> => {
  const { jobFactory } = queue;
  for (;;) {
    const found = await store.get(id, signal);
    if (found === null || found.value.phase === 'creating') throw backupNotFoundError(id);
    const { value: record, modRevision } = found;
    const retainedUntil = getRetainedUntil(record, clock.now());
    if (retainedUntil !== null && actor.role !== 'admin')
      throw new AppError('BACKUP_RETAINED', {
        message: `only an administrator can delete VM backup ${id} before its retention ends at ${retainedUntil}`,
        data: { retainedUntil },
      });
    if (confirm !== record.vm.name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete this backup, enter the name of its VM (${record.vm.name}) as confirmation`,
      });
    const before = hasSnapshot(record) ? { ...toApiBackup(record, clock.now()), verification: null } : undefined;
    audit.change({ target: id, before });
    if (record.work !== null && !(await jobFactory.isFinished(record.work.jobId, signal))) {
      if (record.phase === 'deleting') return { id, jobId: record.work.jobId };
      throw new AppError('IN_USE', {
        message: `this VM backup is in use by job ${record.work.jobId}`,
        hint: 'Wait for the job to finish, or cancel the job.',
      });
    }
    const { enqueue } = await jobFactory.prepare(
      buildVmJob('vm.backup-delete', { id, vm: record.vm.name }),
      actor.name,
    );
    const markDeleting = (jobId: string) => [store.put(id, { ...record, phase: 'deleting', work: { jobId } })];
    const jobId = await enqueue({ compares: [store.unchanged(id, modRevision)], ops: markDeleting });
    if (jobId !== null) return { id, jobId };
  }
};
