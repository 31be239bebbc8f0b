/** The jobs that create (`vm.backup`), copy (`vm.backup-copy`) and verify (`vm.backup-verify`) a VM backup. */

import type { CopyVmBackupInput, VmBackupPayload } from '@quorate/core/api/vm-backups';
import type { Retention } from '@quorate/core/cluster-backups/snapshots/retention';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { createTicks, type Ticks } from '@quorate/core/schedules/ticks';
import { advice, step } from '@quorate/core/steps/advice';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { repositoryCalls } from '@quorate/core/vm-backups/repository-calls';
import { listFirmwareKinds } from '@quorate/core/vms/firmware';
import { isTransientError } from '@quorate/core/vms/transient-error';
import { getSlot } from '@quorate/core/vms/vm';
import { getBackedUpDisks } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { RETRY, retryOnConflict } from '../../platform/store/retry-on-conflict';
import { commit } from '../../platform/store/txn';
import type { CommittingRun } from '../jobs/job-kind';
import { requireProject } from '../resources/definitions/project';
import { requireCurrentRecord, type VmRecord } from '../resources/definitions/vm';
import {
  BACKUP_FORMAT_VERSION,
  getBackupSequence,
  type Manifest,
  sortVmBackups,
  type VmBackupRecord,
} from '../resources/definitions/vm-backup';
import { getExcludedSlots, toBackupDevices } from '../resources/definitions/vm-backup-devices';
import { type BackupSeries, toSeries } from '../resources/definitions/vm-backup-index';
import { getScheduleName } from '../resources/definitions/vm-backup-policy';
import { requireBackupBudgets } from './budgets';
import { requestHealing, writeWithoutCorruptPacks } from './corruption';
import type { BackupsDeps } from './deps';
import { chooseLocation, chooseVmLocation, describeLocation, locationExists, noAccessError } from './locations';
import {
  applyRetention,
  backupNotFoundError,
  CLEANUP_TIMEOUT_MS,
  cleanUpBackups,
  completeBackup,
  findCompleteBackup,
  recoverBackup,
  rollBackBackup,
  supersededError,
  updateBackupRecord,
  withBackupInUse,
} from './maintenance';
import { planWriteTask, withNodeAccess, withTrustedAccess } from './node-access';
import { countLeftoverData, getRotationCredit, requireBackupShare, sumSizes } from './pool-share';
import { locateRepository, type OpenRepository, openRepository, prepareRepository } from './repositories';
import { getOwnerTag } from './repository-jobs';
import { sortBackupFiles } from './restore';
import { planRetentionLock } from './retention';
import { verifyBackup } from './verification';

type BackupSubject = Pick<VmBackupPayload, 'vm' | 'vmId' | 'project'>;

/** The error does not say where the VM is, because the members of the old project can read it. */
const vmGoneError = ({ vm, project }: BackupSubject): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM ${vm} no longer exists in project ${project}, because it was deleted or moved to another project`,
    hint: advice`Run ${step('list-vms')} to list the VMs.`,
    data: { name: vm },
  });

const findVm = async ({ vms }: BackupsDeps, id: string, signal: AbortSignal): Promise<VmRecord | undefined> =>
  (await vms.read(signal)).find('id', id)[0]?.value;

const getVm = async (deps: BackupsDeps, subject: BackupSubject, signal: AbortSignal): Promise<VmRecord> => {
  const vm = await findVm(deps, subject.vmId, signal);
  if (vm === undefined || vm.spec.project !== subject.project) throw vmGoneError(subject);
  requireCurrentRecord(vm);
  return vm;
};

const describeVm = ({ spec, metadata }: VmRecord): Manifest['vm'] => ({
  id: spec.id,
  name: spec.name,
  project: spec.project,
  cpus: spec.cpus,
  memoryBytes: spec.memoryBytes,
  placement: spec.placement,
  settings: getVmSettings(spec),
  ...getLabelFields(metadata),
  networks: spec.nics.map(({ network }) => network.name),
  devices: toBackupDevices(spec),
  includesSeed: spec.seed !== null,
  firmwareVolumes: listFirmwareKinds(spec),
});

/**
 * Writes the first record of a backup. The allocation guard prevents a concurrent deletion of the destination pool, and
 * concurrent growth of the project in that pool.
 */
const insertRecord = async (deps: BackupsDeps, record: VmBackupRecord, signal: AbortSignal): Promise<void> => {
  const { store } = deps;
  return retryOnConflict({ signal }, async () => {
    const { allocationGuard } = await deps.vms.inventory(signal);
    if (!(await locationExists(deps, record.place, signal))) throw noAccessError(record.place);
    const project = await requireProject(deps.resources, record.vm.project, signal);
    const { place, reservedBytes = 0 } = record;
    const bytes = reservedBytes - (await getRotationCredit(deps, record, signal));
    await requireBackupShare(deps, { project: record.vm.project, place, bytes }, signal);
    const compares = [store.unchanged(record.id, 0n), project.unchanged, ...allocationGuard.compares];
    const then = [store.put(record.id, record), ...allocationGuard.then];
    if ((await commit(deps, { compares, then }, { signal })).ok) return;
    if ((await store.get(record.id, signal)) !== null) throw supersededError();
    return RETRY;
  });
};

type NewBackup = {
  readonly description: Pick<Manifest, 'copyOf' | 'lock' | 'policy' | 'sequence' | 'takenAtMs' | 'takenBy' | 'vm'>;
  readonly repository: OpenRepository;
  readonly reservedBytes: number;
  /** Null for a copy, which never expires. */
  readonly retention: Retention | null;
  readonly writeSnapshot: (options: {
    readonly readData: boolean;
  }) => Promise<Pick<Manifest, 'content' | 'vm' | 'wasRunning'>>;
};

/** Runs the steps that DESIGN.md lists, and rolls the backup back if a step fails. */
const storeBackup = async (
  deps: BackupsDeps,
  { description, repository, reservedBytes, retention, writeSnapshot }: NewBackup,
  run: CommittingRun,
) => {
  const { id, fence, signal } = run;
  const record: VmBackupRecord = {
    ...description,
    v: BACKUP_FORMAT_VERSION,
    id,
    fence,
    phase: 'creating',
    place: repository.place,
    repository: repository.id,
    reservedBytes,
    wasRunning: false,
    content: null,
    verification: null,
    work: { jobId: id, generation: deps.generation },
  };
  await requireBackupBudgets(deps, { record, retention }, signal);
  await countLeftoverData(deps, repository, signal);
  await insertRecord(deps, record, signal);
  deps.failpoint('vm-backup.recorded');
  try {
    const stored = { ...record, ...(await writeWithoutCorruptPacks(deps, { repository, run }, writeSnapshot)) };
    deps.failpoint('vm-backup.snapshot-stored');
    const change = (current: VmBackupRecord) => (current.phase === 'creating' ? stored : undefined);
    if ((await updateBackupRecord(deps, { record, change }, signal)) === undefined) throw supersededError();
    deps.failpoint('vm-backup.snapshot-recorded');
    await run.commit();
    const completed = await completeBackup(deps, { record: stored, repository }, signal);
    await requestHealing(deps, repository.id, signal);
    return completed;
  } catch (error) {
    // After an outage, the next attempt only has to write the manifest.
    if (run.isCommitted() && isTransientError(toAppError(error))) throw error;
    await rollBackBackup(deps, record, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(
      warnAndContinue(deps.logger, 'failed to roll back a VM backup', { backup: record.id }),
    );
    throw error;
  }
};

/** Returns the backup that an earlier attempt of the job stored, or null after removing what that attempt left. */
const resumeEarlierAttempt = async (deps: BackupsDeps, { id, fence, signal, commit: commitJob }: CommittingRun) => {
  const record = (await deps.store.get(id, signal))?.value;
  if (record === undefined) return null;
  if (record.phase === 'kept') return record;
  if (BigInt(record.fence) > BigInt(fence)) throw supersededError();
  if (record.work?.jobId !== id) throw backupNotFoundError(id);
  if (record.phase === 'creating' && record.content !== null) await commitJob();
  return recoverBackup(deps, record, signal);
};

/** A backup that failed verification must not be the base of an incremental backup. */
const hasLatestBackupFailed = async ({ index }: BackupsDeps, series: BackupSeries, signal: AbortSignal) => {
  const [latest] = sortVmBackups(await index.readSeries(series, signal));
  return latest?.verification?.outcome === 'failed';
};

/** Returns the ticks and the time zone of the policy or schedule that requested a backup. A manual backup has none. */
const findTiming = async (
  { stores }: BackupsDeps,
  { policy, takenBy }: Pick<Manifest, 'policy' | 'takenBy'>,
  signal: AbortSignal,
): Promise<{ readonly ticks: Ticks | null; readonly zone?: string | undefined }> => {
  const name = policy === undefined ? /^schedule:([^/]+)$/.exec(takenBy)?.[1] : getScheduleName(policy);
  const schedule = name === undefined ? undefined : (await stores.schedules.find(name, signal))?.stored?.value;
  if (schedule === undefined) return { ticks: null };
  const { timing, createdAtMs } = schedule;
  return { ticks: createTicks(timing, createdAtMs), zone: 'zone' in timing ? timing.zone : undefined };
};

const createBackup = async (
  deps: BackupsDeps,
  request: VmBackupPayload & {
    readonly takenBy: string;
    readonly retention: Retention;
    readonly requestedAtMs: number;
  },
  run: CommittingRun,
) => {
  const { signal, progress: onProgress } = run;
  const vm = await getVm(deps, request, signal);
  const { node, spec } = vm;
  const { project } = spec;
  const place = await chooseVmLocation(deps, { vm, destination: request }, signal);
  const repository = await prepareRepository(deps, { project, place, preferredNode: node }, signal);
  const { policy, retention, takenBy, requestedAtMs } = request;
  const takenAtMs = Math.round(deps.clock.now());
  const { id: projectId, spec: limits } = await requireProject(deps.resources, project, signal);
  const minDays = limits.backupRetentionDays;
  const timing = await findTiming(deps, request, signal);
  const lock = planRetentionLock({ takenAtMs, requestedAtMs, minDays, retention, ...timing });
  const sequence = await deps.index.getNextSequence(spec.id, run.fence, signal);
  const description = { vm: { ...describeVm(vm), projectId }, sequence, takenAtMs, takenBy, policy, lock };
  const input = {
    id: spec.id,
    slots: spec.disks.map(getSlot),
    excludedSlots: getExcludedSlots(description.vm.devices),
    manifest: `${JSON.stringify({ id: run.id, ...description }, null, 2)}\n`,
    timeMs: description.takenAtMs,
    tags: [`quorate-backup=${run.id}`, getOwnerTag(repository.id)],
    isFull: request.full || (await hasLatestBackupFailed(deps, request, signal)),
  };
  const writeSnapshot: NewBackup['writeSnapshot'] = async ({ readData }) => {
    const { tags, timeMs, isFull } = input;
    const metadata = { hostname: spec.name, tags, timeMs, readData: readData || isFull };
    const task = await planWriteTask(deps, { spec, repositoryId: repository.id, metadata }, signal);
    const { wasRunning, ...content } = await withNodeAccess(
      deps,
      { repository, node, task, run, vmId: spec.id },
      (access, accessSignal) =>
        deps.links.call(
          { node, call: backupCalls.create },
          { ...input, repository: access, readData: metadata.readData },
          { signal: accessSignal, onProgress },
        ),
    );
    // A VM that has moved in the meantime may already contain data of its new project.
    const current = (await findVm(deps, spec.id, signal))?.spec ?? spec;
    if (current.project !== project) throw vmGoneError(request);
    const files = sortBackupFiles(description.vm, content.files);
    return { vm: { ...description.vm, name: current.name }, wasRunning, content: { ...content, files } };
  };
  const reservedBytes = sumSizes(getBackedUpDisks(spec));
  return storeBackup(deps, { description, repository, reservedBytes, retention, writeSnapshot }, run).catch(
    async (thrown: unknown) => {
      const { code, message, hint, steps } = toAppError(thrown);
      // The VM was being created, changed or migrated. The next attempt reads its record again.
      if (code === 'CONFLICT' || code === 'NOT_FOUND')
        throw new AppError(code, { message, hint, steps, data: { isFinal: false } });
      throw thrown;
    },
  );
};

/** Prevents a job that a user enqueued from deleting the backups of a policy, or the manual backups of other users. */
const requireRetentionOwner = ({ policy, retention }: VmBackupPayload, createdBy: string): void => {
  if (policy !== undefined && createdBy !== `policy:${policy}`)
    throw new AppError('INVALID_INPUT', { message: 'only the jobs of a backup policy can have the field "policy"' });
  if (policy === undefined && retention !== undefined && !createdBy.startsWith('schedule:'))
    throw new AppError('INVALID_INPUT', {
      message: 'only the jobs of a backup policy or a schedule can have the field "retention"',
    });
};

/** Runs the job `vm.backup`. A backup that fails verification is kept. */
export const runBackupJob = async (deps: BackupsDeps, request: VmBackupPayload, run: CommittingRun) => {
  const { id, signal } = run;
  // A backup that is not complete can still be rolled back after the commit.
  run.allowFailure('undo');
  const { createdBy: takenBy, createdAt } = await deps.queue.jobs.show(id, signal);
  requireRetentionOwner(request, takenBy);
  const retention = request.retention ?? (await deps.policy.rules(signal)).retention;
  const createInTurn = async () => {
    const { node } = await getVm(deps, request, signal);
    const fullRequest = { ...request, retention, takenBy, requestedAtMs: Date.parse(createdAt) };
    return deps.backupQueue({ node, project: request.project }, run, () => createBackup(deps, fullRequest, run));
  };
  const latest = (await resumeEarlierAttempt(deps, run)) ?? (await createInTurn());
  run.allowFailure('keep');
  const cleanUp = async (): Promise<void> => {
    await cleanUpBackups(deps, run);
    await applyRetention(deps, { latest, retention }, run);
  };
  try {
    return { id, verification: request.verify ? await verifyBackup(deps, { id, scope: 'new' }, run) : null };
  } finally {
    if (!signal.aborted) await cleanUp();
  }
};

/**
 * Finds the backup and the target repository of a copy.
 *
 * @throws AppError `CONFLICT` if the target already has the backup, because both records would share one snapshot.
 */
export const planCopy = async (deps: BackupsDeps, { id, ...destination }: CopyVmBackupInput, signal: AbortSignal) => {
  const record = await findCompleteBackup(deps, id, signal);
  const sourceNode = record.place.kind === 'node' ? record.place.node : null;
  const { project, devices } = record.vm;
  const sourcePools = [...(devices.pools ?? []), ...(record.place.kind === 'node' ? [record.place.pool.name] : [])];
  const place = await chooseLocation(deps, { destination, sourceNode, sourcePools, project }, signal);
  const { lineage } = await deps.suspension.lineage(signal);
  const target = await locateRepository(deps, { project, lineage, place }, signal);
  const copyOf = record.copyOf ?? id;
  const existing = (await deps.index.readSeries(toSeries(record.vm), signal)).find(
    (other) => other.content !== null && other.repository === target.id && (other.copyOf ?? other.id) === copyOf,
  );
  if (existing === undefined) return { record, target, copyOf };
  throw new AppError('CONFLICT', {
    message: `${describeLocation(place)} already contains this backup, with the ID ${existing.id}`,
    hint:
      existing.phase === 'deleted'
        ? advice`That backup was deleted. Run ${step('undelete-vm-backup', existing.id)} to list it again.`
        : 'Choose another destination with --to, --node or --pool.',
  });
};

/** Runs the job `vm.backup-copy`. The copy is a backup with the ID of the job. */
export const runCopyJob = async (deps: BackupsDeps, request: CopyVmBackupInput, run: CommittingRun) => {
  const { id, signal, progress: onProgress } = run;
  run.allowFailure('undo');
  if ((await resumeEarlierAttempt(deps, run)) !== null) return { id };
  const { record, target, copyOf } = await planCopy(deps, request, signal);
  const { vm, takenAtMs, takenBy, wasRunning, content } = record;
  const source = await openRepository(deps, { id: record.repository }, signal);
  const repository = await prepareRepository(deps, { ...target, preferredNode: source.node }, signal);
  const { node, access: to } = repository;
  const writeSnapshot: NewBackup['writeSnapshot'] = async ({ readData }) => {
    onProgress({ percent: null, message: `copying the backup to ${describeLocation(target.place)}` });
    const copy = await withTrustedAccess(
      deps,
      { repository: source, node, permission: 'read', run },
      (from, useSignal) =>
        deps.links.call(
          { node, call: repositoryCalls.copy },
          { from, to, snapshotId: content.snapshotId, readData },
          { signal: useSignal, onProgress },
        ),
    );
    if (copy.treeId === content.treeId) return { vm, wasRunning, content: { ...content, snapshotId: copy.id } };
    throw new AppError('REPOSITORY_CORRUPT', {
      message: `the copy of VM backup ${record.id} differs from the original`,
    });
  };
  const sequence = getBackupSequence(record)?.toString();
  const description = { vm, sequence, takenAtMs, takenBy, copyOf, lock: record.lock };
  const reservedBytes = sumSizes(content.files);
  await withBackupInUse(deps, { record, run }, () =>
    storeBackup(deps, { description, repository, reservedBytes, retention: null, writeSnapshot }, run),
  );
  return { id };
};
