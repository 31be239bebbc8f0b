/**
 * The jobs that create (`vm.backup`) and verify (`vm.backup-prove`) a VM backup. An attempt never resumes the work of
 * an earlier attempt. It deletes the partial files and copies the disks again.
 */

import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import type { TakeVmBackupInput } from '@quorate/core/api/vm-backups';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { listFirmwareKinds } from '@quorate/core/compute/firmware';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { SEED_BYTES } from '@quorate/core/compute/seed-calls';
import { getOwnedVolumes, type Volume } from '@quorate/core/compute/vm';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError } from '@quorate/core/errors/app-error';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { findMembersWithoutFeature } from '@quorate/core/versions/features';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import type { VmRecord } from '../vms/store';
import type { BackupsDeps } from './deps';
import { toBackupDevices } from './devices';
import {
  backupNotFoundError,
  cleanUpBackups,
  completeFromManifest,
  discardBackup,
  findCompleteBackup,
  releaseBackup,
  updateBackupRecord,
} from './maintenance';
import { requireClusterKey, writeManifest } from './manifest';
import { reportBackupOutcome, reportFinalFailure } from './report-outcome';
import { type BackupLocation, describeLocation, getBackupStorage, putDisk } from './storage';
import {
  backupFileName,
  manifestFileName,
  selectDiskEntries,
  selectFirmwareEntries,
  type VmBackupRecord,
} from './store';
import { CLEANUP_TIMEOUT_MS, listNodesByFreeSpace, verifyBackup } from './verification';

/** The limit on the number of VM backups grows with the cluster, so that the default retention always fits. */
const BACKUP_LIMIT = { atLeast: 5_000, perVm: 10 };

/**
 * Chooses where a backup is stored. The default is the object store if one is configured, and otherwise the pool of
 * another node.
 *
 * @throws AppError `INVALID_INPUT`, `NOT_FOUND`, `CONFLICT` or `NODE_UNSCHEDULABLE`.
 */
export const chooseLocation = async (
  deps: BackupsDeps,
  { request, vm }: { readonly request: TakeVmBackupInput; readonly vm: VmRecord },
  signal: AbortSignal,
): Promise<BackupLocation> => {
  const isNamed = request.node !== undefined || request.pool !== undefined;
  if (request.to === 'object-store' && isNamed)
    throw new AppError('INVALID_INPUT', {
      message: 'a VM backup can be stored either in the object store or on a node, but not both',
    });
  const bucket = isNamed || request.to === 'node' ? null : await deps.policy.bucket(signal);
  if (bucket !== null) return { kind: 'object-store', bucket: bucket.current.place };
  if (request.to === 'object-store')
    throw new AppError('CONFLICT', {
      message: 'no object store is configured for this cluster',
      hint: 'Configure an object store with "quorate backup policy set".',
    });
  const { pool, ready } = await listNodesByFreeSpace(deps, request.pool ?? LOCAL_POOL, signal);
  const node =
    request.node === undefined
      ? ready.find(({ name }) => name !== vm.node)?.name
      : pool.nodes.find((entry) => entry.node === request.node)?.node;
  if (node !== undefined) return { kind: 'node', node, pool: pool.place };
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `${request.node === undefined ? `no ready node other than ${vm.node} has` : `node ${request.node} does not exist or does not have`} storage pool ${pool.place.name}`,
    hint: `Add a node or configure an object store. You can use --node ${vm.node} to store the backup on the VM's own node, but the backup is then lost if that node fails.`,
  });
};

/** Builds the `NOT_FOUND` error for a VM. */
export const vmNotFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `VM ${name} does not exist`,
    hint: 'Run "quorate vm list" to list the VMs.',
    data: { name },
  });

/** Records which files will be written and where, so that they can be cleaned up after any crash. */
const recordNewBackup = async (deps: BackupsDeps, request: TakeVmBackupInput, { id, fence, signal }: JobRun) => {
  const { store } = deps;
  const [{ createdBy }, backupCount, vmCache] = await Promise.all([
    deps.queue.jobs.show(id, signal),
    deps.index.countAuthenticated(signal),
    deps.vms.read(signal),
  ]);
  const limit = Math.max(BACKUP_LIMIT.atLeast, BACKUP_LIMIT.perVm * vmCache.all().length);
  if (backupCount >= limit)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${limit} VM backups has been reached`,
      hint: 'Delete old backups with "quorate vm backup delete".',
    });
  for (;;) {
    const { vms, allocationGuard } = await deps.vms.inventory(signal);
    const vm = vms.find(({ value }) => value.spec.name === request.vm)?.value;
    if (vm === undefined) throw vmNotFoundError(request.vm);
    const { spec, node } = vm;
    const versions = deps.observer.feed.get().members.map(({ quorateVersion }) => ({ version: quorateVersion }));
    const seed =
      findMembersWithoutFeature(
        'seed-in-vm-backups',
        versions.filter(({ version }) => version !== null),
      ).length === 0
        ? spec.seed
        : null;
    // The sizes of the volumes that are not disks are replaced when the copies exist.
    const sources = getOwnedVolumes({ ...spec, seed, unusedDisks: [] }).map((volume, index) => ({
      volume,
      sizeBytes: spec.disks[index]?.sizeBytes ?? SEED_BYTES,
    }));
    const volumes = sources.map(
      ({ volume }, index): Volume => ({
        ...volume,
        name: backupFileName({ id, fence }, `taken${index}.qcow2`),
        format: 'qcow2',
      }),
    );
    const { cpus, memoryBytes, name, placement } = spec;
    const record: VmBackupRecord = {
      ...{
        v: 1,
        id,
        fence,
        phase: 'taking',
        takenAtMs: Math.round(deps.clock.now()),
        takenBy: createdBy,
        wasRunning: false,
        proof: null,
      },
      vm: {
        id: spec.id,
        name,
        cpus,
        memoryBytes,
        placement,
        settings: getVmSettings(spec),
        ...getLabelFields(vm.metadata),
        networks: spec.nics.map(({ network }) => network.name),
        devices: toBackupDevices(spec),
        hasSeed: spec.seed !== null,
        ...(seed !== null && { includesSeed: true }),
        firmwareVolumes: listFirmwareKinds(spec),
      },
      disks: sources.map(({ sizeBytes }) => ({ sizeBytes: 0, virtualBytes: sizeBytes, sha256: '', key: null })),
      place: await chooseLocation(deps, { request, vm }, signal),
      work: { jobId: id, scratch: { node, volumes } },
    };
    const txn = {
      compares: [store.unchanged(id, 0n), ...allocationGuard.compares],
      then: [store.put(id, record), ...allocationGuard.then],
    };
    if ((await commit(deps, txn, { signal })).ok) return { record, node, volumes, seed };
    if ((await store.get(id, signal)) !== null) throw supersededError();
  }
};

const supersededError = (): AppError =>
  new AppError('JOB_LEASE_LOST', { message: 'another job attempt has taken over this VM backup' });

/**
 * Copies the disks to the backup location. The backup counts as complete once its record has the phase `kept`, and all
 * of its files are on disk by then.
 */
const createBackup = async (deps: BackupsDeps, request: TakeVmBackupInput, run: JobRun): Promise<VmBackupRecord> => {
  const { signal, progress: onProgress } = run;
  const { record, node, volumes, seed } = await recordNewBackup(deps, request, run);
  try {
    const { wasRunning, wasFrozen, virtualBytes } = await deps.links.call(
      { node, call: backupCalls.take },
      {
        id: record.vm.id,
        volumes: [...selectDiskEntries(record, volumes)],
        firmware: selectFirmwareEntries(record, volumes),
      },
      { signal, onProgress },
    );
    const seedCopy = volumes.at(-1);
    if (seed !== null && seedCopy !== undefined)
      await deps.links.call({ node, call: volumeCalls.copy }, { from: seed, to: seedCopy }, { signal });
    const disks: VmBackupRecord['disks'] = [];
    for (const [index, volume] of volumes.entries()) {
      const bytes = await deps.pools.readVolume({ node, volume }, signal);
      const key = await putDisk(deps, { record, index, bytes }, run);
      disks.push({
        sizeBytes: bytes.sizeBytes,
        virtualBytes: virtualBytes[index] ?? SEED_BYTES,
        sha256: bytes.sha256(),
        key,
      });
    }
    const manifest = Buffer.from(
      writeManifest({ ...record, wasRunning, wasFrozen, disks }, { key: requireClusterKey(deps), place: record.place }),
    );
    const sha256 = () => createHash('sha256').update(manifest).digest('hex');
    await getBackupStorage(deps, record.place).put(
      manifestFileName(record),
      { sizeBytes: manifest.length, content: Readable.from([manifest]), sha256 },
      run,
    );
    const change = (current: VmBackupRecord) =>
      current.phase === 'taking' ? ({ ...current, phase: 'kept', wasRunning, wasFrozen, disks } as const) : undefined;
    const completed = await updateBackupRecord(deps, { record, change }, signal);
    if (completed === undefined) throw supersededError();
    deps.events.record({
      type: 'vm.backed-up',
      subject: record.vm.name,
      detail: `Created VM backup ${record.id} in ${describeLocation(record.place)}`,
    });
    return completed;
  } catch (error) {
    // Roll back, unless the backup was completed by a write whose response was lost.
    const cleanupSignal = AbortSignal.timeout(CLEANUP_TIMEOUT_MS);
    await updateBackupRecord(
      deps,
      {
        record,
        change: (current) => (current.phase === 'kept' ? undefined : ({ ...current, phase: 'deleting' } as const)),
      },
      cleanupSignal,
    )
      .then((marked) => marked && discardBackup(deps, marked, cleanupSignal))
      .catch(() => undefined);
    throw error;
  }
};

/**
 * Runs the job `vm.backup`. A backup that fails verification is kept. Throws `POOL_FULL`, and the errors of
 * `chooseLocation` and `runVerifyJob`.
 */
export const runBackupJob = (deps: BackupsDeps, request: TakeVmBackupInput, run: JobRun) =>
  reportBackupOutcome(deps, { vm: request.vm, run }, async () => {
    const { id, signal } = run;
    const found = (await deps.store.get(id, signal))?.value;
    const before = found && (await completeFromManifest(deps, found, signal));
    if (before !== undefined && before.phase !== 'kept') {
      if (BigInt(before.fence) > BigInt(run.fence)) throw supersededError();
      if (before.work?.jobId !== id) throw backupNotFoundError(id);
      const marked = await updateBackupRecord(
        deps,
        {
          record: before,
          change: (current) => (current.phase === 'kept' ? undefined : ({ ...current, phase: 'deleting' } as const)),
        },
        signal,
      );
      if (marked === undefined)
        throw new AppError('CONFLICT', {
          message: 'the previous attempt to create this VM backup had not finished',
          data: { isFinal: false },
        });
      await discardBackup(deps, marked, signal);
    }
    const record = before?.phase === 'kept' ? before : await createBackup(deps, request, run);
    if (record.work?.jobId === id) await releaseBackup(deps, record, signal);
    if (record.isUnauthenticated)
      throw new AppError('BACKUP_UNAUTHENTICATED', {
        message: `a previous attempt created VM backup ${id}, but its manifest does not have a valid signature`,
        hint: `Create a new backup with "quorate vm backup create ${request.vm}".`,
      });
    try {
      return { id, proof: request.verify ? await verifyBackup(deps, id, run) : null };
    } finally {
      if (!signal.aborted) await cleanUpBackups(deps, record, run);
    }
  });

/**
 * Runs the job `vm.backup-prove`.
 *
 * @throws AppError `NOT_FOUND`, `BACKUP_VERIFICATION_FAILED`, or `QEMU_MISSING` or `NODE_UNSCHEDULABLE` if no node can
 *   run the boot test.
 */
export const runVerifyJob = async (deps: BackupsDeps, id: string, run: JobRun) =>
  reportFinalFailure(deps, { vm: (await findCompleteBackup(deps, id, run.signal)).vm.name, run }, async () => ({
    id,
    proof: await verifyBackup(deps, id, run),
  }));
