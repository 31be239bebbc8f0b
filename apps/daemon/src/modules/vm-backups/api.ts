/** The API operations on VM backups and their repositories. An operation that takes time enqueues a job. */

import type { EnqueueJob } from '@quorate/core/api/jobs';
import {
  type BackupRepository,
  type CheckBackupRepositoryInput,
  type CopyVmBackupInput,
  type DeleteVmBackupInput,
  type ListVmBackupsInput,
  type ListVmBackupsOutput,
  type ScanVmBackupsInput,
  type TakeVmBackupInput,
  VM_BACKUP_KIND,
  type VmBackup,
  type VmBackupDestination,
  type VmBackupTask,
} from '@quorate/core/api/vm-backups';
import { vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { getBackedUpDisks } from '@quorate/core/vms/vm-disks';
import type { Actor } from '../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../platform/store/retry-on-conflict';
import type { AuditedMutationContext } from '../../platform/store/txn';
import { findRetriedJob, toEnqueueOptions } from '../jobs/queue/job-factory';
import { notFoundError } from '../resources/api/writer';
import {
  type BackupLocation,
  hasSnapshot,
  type StoredVmBackup,
  sortVmBackups,
  type VmBackupRecord,
} from '../resources/definitions/vm-backup';
import { type BackupOwner, toSeries } from '../resources/definitions/vm-backup-index';
import { buildVmJob } from '../resources/vm-job';
import { planCopy } from './backup-jobs';
import { findBackupUse } from './backup-users';
import { purgeBackup, undeleteBackup } from './deleted-backups';
import type { BackupsDeps } from './deps';
import { chooseVmLocation, describeLocation } from './locations';
import { backupNotFoundError, findCompleteBackup, findOwner } from './maintenance';
import { requireChangeablePassword } from './passwords';
import { requireBackupShare, sumSizes } from './pool-share';
import { isSeparateFromVm, readDestinations } from './qualities';
import { getPassword, getRepository, isWritable } from './repositories';
import { listDisks } from './restore';
import { getRetainedUntil } from './retention';

const enqueueJob = async ({ queue }: BackupsDeps, job: EnqueueJob, mutation: AuditedMutationContext): Promise<string> =>
  (await queue.jobFactory.enqueue(job, toEnqueueOptions(job.kind, mutation))).job.id;

/** Returns the payload fields that assign a job about a backup to the backup's VM and project. */
const getJobSubject = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal) => ({
  vm: (await findOwner(deps, record, signal)).name,
  ...toSeries(record.vm),
});

type NewBackup = { readonly vm: string; readonly destination: VmBackupDestination };

const planNewBackup = async (deps: BackupsDeps, { vm: name, destination }: NewBackup, signal: AbortSignal) => {
  const vm = (await deps.vms.get(name, signal))?.value;
  if (vm === undefined) throw notFoundError(vmKind, name);
  const place = await chooseVmLocation(deps, { vm, destination }, signal);
  const bytes = sumSizes(getBackedUpDisks(vm.spec));
  await requireBackupShare(deps, { project: vm.spec.project, place, bytes }, signal);
  return { vm, place };
};

export const createVmBackups = (deps: BackupsDeps) => ({
  list: async ({ vm, orphaned, deleted }: ListVmBackupsInput, signal: AbortSignal): Promise<ListVmBackupsOutput> => {
    const getOwner = await deps.index.readOwners(signal);
    const found =
      vm === undefined
        ? (await deps.store.all(signal)).map(({ value }) => value)
        : await deps.index.readMatching((entry) => getOwner(entry).name === vm, signal);
    // A VM must not appear to have the backups of an earlier VM with its name.
    const isOrphaned = orphaned ?? (vm !== undefined && deps.vms.cache.get(vm) !== undefined ? false : undefined);
    const backups = sortVmBackups(found)
      .filter(hasSnapshot)
      .filter(({ phase }) => phase === (deleted ? 'deleted' : 'kept'))

      .map((record) => toApiBackup(record, getOwner({ ...toSeries(record.vm), vmName: record.vm.name }), deps))
      .filter((backup) => isOrphaned === undefined || backup.isOrphaned === isOrphaned);
    return { backups };
  },
  /** Returns the project of a backup in any phase, or null if the backup does not exist. */
  findProject: async (id: string, signal: AbortSignal): Promise<string | null> =>
    (await deps.store.get(id, signal))?.value.vm.project ?? null,
  /** Returns a complete backup. Throws `NOT_FOUND`. */
  get: async (id: string, signal: AbortSignal): Promise<VmBackup> => {
    const record = await findCompleteBackup(deps, id, signal);
    return toApiBackup(record, await findOwner(deps, record, signal), deps);
  },
  /** Returns sentences that say where `create` would store a backup. Throws like `create`. */
  describeNewBackup: async (request: NewBackup, signal: AbortSignal): Promise<string[]> => {
    const { vm, place } = await planNewBackup(deps, request, signal);
    const location = `The backup is stored in ${describeLocation(place)}.`;
    const pool = place.kind === 'node' ? { name: place.pool.name, node: place.node } : null;
    if (isSeparateFromVm(pool, vm, await readDestinations(deps, signal))) return [location];
    return [location, "The VM's disks are in the same place, so one failure can destroy both."];
  },
  /** Enqueues a backup job. Throws `NOT_FOUND`, `QUOTA_EXCEEDED` and the errors of `chooseLocation`. */
  create: async (request: TakeVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    const { signal } = mutation;
    const earlier = await findRetriedJob(deps.queue.jobFactory, VM_BACKUP_KIND, mutation);
    if (earlier !== null) {
      const { vmId, project } = earlier.payload as ReturnType<typeof toSeries>;
      mutation.audit.change({ target: request.vm, subject: { id: vmId, project, jobId: earlier.id } });
      return { id: earlier.id, jobId: earlier.id };
    }
    const { vm } = await planNewBackup(deps, { vm: request.vm, destination: request }, signal);
    const { project } = vm.spec;
    mutation.audit.change({ target: request.vm });
    const payload = { ...JSON.parse(JSON.stringify(request)), ...toSeries(vm.spec) };
    const jobId = await enqueueJob(deps, buildVmJob(VM_BACKUP_KIND, payload), mutation);
    mutation.audit.change({ subject: { id: vm.spec.id, project, jobId } });
    return { id: jobId, jobId };
  },
  /** Enqueues a copy job, and returns the ID of the copy. Throws the errors of `planCopy`. */
  copy: async (request: CopyVmBackupInput, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    const earlier = await findRetriedJob(deps.queue.jobFactory, 'vm.backup-copy', mutation);
    if (earlier !== null) {
      const { to, node, pool } = earlier.payload as Omit<CopyVmBackupInput, 'id'>;
      mutation.audit.change({ target: request.id, after: to === undefined ? { node, pool } : { to } });
      return { id: earlier.id, jobId: earlier.id };
    }
    const { record, target, copyOf } = await planCopy(deps, request, mutation.signal);
    const { place } = target;
    const bytes = sumSizes(record.content.files);
    await requireBackupShare(deps, { project: record.vm.project, place, bytes }, mutation.signal);
    const destination: Record<string, string> =
      place.kind === 'node' ? { node: place.node, pool: place.pool.name } : { to: place.kind };
    mutation.audit.change({ target: request.id, after: destination });
    const subject = await getJobSubject(deps, record, mutation.signal);
    const job = buildVmJob('vm.backup-copy', { id: request.id, ...subject, ...destination });
    const jobId = await enqueueJob(deps, { ...job, uniqueKey: `${copyOf}/${target.id}` }, mutation);
    return { id: jobId, jobId };
  },
  /** Enqueues a verification job. Throws `NOT_FOUND`. */
  verify: async (id: string, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    const record = await findCompleteBackup(deps, id, mutation.signal);
    mutation.audit.change({ target: id });
    const job = buildVmJob('vm.backup-verify', { id, ...(await getJobSubject(deps, record, mutation.signal)) });
    return { id, jobId: await enqueueJob(deps, { ...job, uniqueKey: id }, mutation) };
  },
  scan: async (input: ScanVmBackupsInput, mutation: AuditedMutationContext) => ({
    jobId: await enqueueJob(deps, buildVmJob('vm.backup-scan', input), mutation),
  }),
  /** Enqueues a deletion job. Throws `NOT_FOUND`, `BACKUP_RETAINED`, `CONFIRMATION_REQUIRED` or `IN_USE`. */
  remove: (input: DeleteVmBackupInput, mutation: AuditedMutationContext<Actor>): Promise<VmBackupTask> =>
    remove(deps, input, mutation),
  /** Returns the backup, which is listed again. Throws the errors of `undeleteBackup`. */
  undelete: async (id: string, mutation: AuditedMutationContext<Actor>): Promise<VmBackup> => {
    await undeleteBackup(deps, id, mutation);
    const record = await findCompleteBackup(deps, id, mutation.signal);
    return toApiBackup(record, await findOwner(deps, record, mutation.signal), deps);
  },
  purge: (id: string, mutation: AuditedMutationContext) => purgeBackup(deps, id, mutation),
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
  /** Throws `CONFLICT` for a read-only repository. */
  changePassword: async (id: string, mutation: AuditedMutationContext): Promise<VmBackupTask> => {
    await requireChangeablePassword(deps, id, mutation.signal);
    mutation.audit.change({ target: id });
    const job = { ...buildVmJob('vm.backup-change-password', { id }), uniqueKey: id };
    return { id, jobId: await enqueueJob(deps, job, mutation) };
  },
  exportPassword: async (id: string, { audit, signal }: AuditedMutationContext) => {
    const record = await getRepository(deps, id, signal);
    audit.change({ target: id });
    return { id, url: record.url, password: getPassword(deps, record) };
  },
});

const toApiLocation = (place: BackupLocation): VmBackup['place'] =>
  place.kind === 'node' ? { kind: place.kind, node: place.node, pool: place.pool.name } : { kind: place.kind };

const toApiBackup = (record: StoredVmBackup, owner: BackupOwner, { clock }: BackupsDeps): VmBackup => ({
  id: record.id,
  project: record.vm.project,
  vmId: record.vm.id,
  vm: owner.name,
  isOrphaned: owner.isOrphaned,
  takenAt: new Date(record.takenAtMs).toISOString(),
  takenBy: record.takenBy,
  policy: record.policy ?? null,
  copyOf: record.copyOf ?? null,
  retainedUntil: getRetainedUntil(record, clock.now()),
  ...(record.phase === 'deleted' && { recoverableUntil: new Date(record.recoverableUntilMs ?? 0).toISOString() }),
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
  labels: record.vm.labels,
  networks: record.vm.networks,
  disks: listDisks(record),
  excludedDisks: record.vm.devices.excludedDisks?.map(({ slot, sizeBytes }) => ({ slot, sizeBytes })),
  unusedDisks: record.vm.devices.unusedDisks,
  devices: record.vm.devices.passthrough?.map(({ name }) => name),
  verification: record.verification,
  damage: record.damage ?? null,
});

const remove = async (
  deps: BackupsDeps,
  { id, confirm }: DeleteVmBackupInput,
  { actor, audit, signal }: AuditedMutationContext<Actor>,
): Promise<VmBackupTask> => {
  const { clock, generation, store } = deps;
  const { jobFactory } = deps.queue;
  return retryOnConflict({ signal }, async () => {
    const found = await store.get(id, signal);
    if (found === null || found.value.phase === 'creating' || found.value.phase === 'deleted')
      throw backupNotFoundError(id);
    const { value: record, modRevision } = found;
    const retainedUntil = getRetainedUntil(record, clock.now());
    if (retainedUntil !== null && actor.role !== 'admin')
      throw new AppError('BACKUP_RETAINED', {
        message: `only an administrator can delete VM backup ${id} before its retention ends at ${retainedUntil}`,
        data: { retainedUntil },
      });
    const owner = await findOwner(deps, record, signal);
    if (confirm !== owner.name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete this backup, enter the name of its VM (${owner.name}) as confirmation`,
      });
    const before = hasSnapshot(record) ? { ...toApiBackup(record, owner, deps), verification: null } : undefined;
    audit.change({ target: id, before });
    if (record.work !== null && !(await jobFactory.isFinished(record.work.jobId, signal))) {
      if (record.phase === 'deleting') return { id, jobId: record.work.jobId };
      throw new AppError('IN_USE', {
        message: `this VM backup is in use by job ${record.work.jobId}`,
        hint: 'Wait for the job to finish, or cancel the job.',
      });
    }
    const use = await findBackupUse(deps, record, signal);
    if (use !== null) throw use;
    const { enqueue } = await jobFactory.prepare(
      buildVmJob('vm.backup-delete', {
        id,
        vm: owner.name,
        ...toSeries(record.vm),
        wasListed: record.phase === 'kept',
      }),
      actor.name,
    );
    const markDeleting = (jobId: string) => [
      store.put(id, { ...record, phase: 'deleting', work: { jobId, generation } }),
    ];
    const jobId = await enqueue({ compares: [store.unchanged(id, modRevision)], ops: markDeleting });
    return jobId !== null ? { id, jobId } : RETRY;
  });
};
