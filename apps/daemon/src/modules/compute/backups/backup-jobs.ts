/**
 * The jobs that create (`vm.backup`) and verify (`vm.backup-prove`) a VM backup. An attempt never resumes the work of
 * an earlier attempt. It deletes the partial files and copies the disks again.
 */

import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import type { TakeVmBackupInput } from '@quorate/core/api/vm-backups';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { findMissingCapabilities, getRequiredCapabilities } from '@quorate/core/compute/capabilities';
import { listFirmwareKinds } from '@quorate/core/compute/firmware';
import { isInService } from '@quorate/core/compute/node';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { SEED_BYTES } from '@quorate/core/compute/seed-calls';
import { getOwnedVolumes, type Volume } from '@quorate/core/compute/vm';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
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
import {
  type BackupLocation,
  copyDisksToNode,
  describeLocation,
  findNodeForPool,
  getBackupStorage,
  putDisk,
  toBackupVolume,
} from './storage';
import {
  backupFileName,
  diskFileName,
  manifestFileName,
  selectDiskEntries,
  selectFirmwareEntries,
  type VmBackupRecord,
  type VmBackupVerification,
} from './store';

/** The limit on the number of VM backups grows with the cluster, so that the default retention always fits. */
const BACKUP_LIMIT = { atLeast: 5_000, perVm: 10 };
const CLEANUP_TIMEOUT_MS = 4_000;
/** The error codes that mean that the backup is corrupt. */
const CORRUPTION_CODES = ['FILE_CORRUPT', 'SNAPSHOT_CORRUPT', 'SNAPSHOT_KEY_UNKNOWN', 'IMAGE_INVALID', 'NOT_FOUND'];

/** Returns a pool and its nodes that are in service, with the most free space first. Throws `NOT_FOUND`. */
const listNodesByFreeSpace = async (deps: BackupsDeps, name: string, signal: AbortSignal) => {
  const [nodes, pools] = await Promise.all([deps.nodes(signal), deps.pools.usable(signal)]);
  const pool = pools.find(({ place }) => place.name === name);
  if (pool === undefined)
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${name} does not exist`,
      hint: 'Run "quorate pool list" to list the storage pools.',
    });
  const sorted = pool.nodes.toSorted((a, b) => (b.freeBytes ?? 0) - (a.freeBytes ?? 0));
  return {
    pool,
    ready: sorted.flatMap(({ node }) => nodes.filter((entry) => entry.name === node && isInService(entry))),
  };
};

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

/**
 * Chooses the node and the volumes for a boot test. A backup in a pool is tested in place. A backup in the object store
 * is downloaded, so that the stored copy is the one that is verified.
 */
const planBootTest = async (deps: BackupsDeps, record: VmBackupRecord, { fence, signal }: JobRun) => {
  const { place, disks } = record;
  const required = getRequiredCapabilities(record.vm.settings ?? {});
  if (place.kind === 'node') {
    const node = await findNodeForPool(deps, place, signal);
    if (node !== null)
      return { node, volumes: disks.map((_, index) => toBackupVolume(place, diskFileName(record, index))) };
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `${describeLocation(place)} is no longer part of this cluster`,
    });
  }
  const { pool, ready } = await listNodesByFreeSpace(deps, LOCAL_POOL, signal);
  const node = ready.find(
    (entry) => entry.qemuVersion !== null && findMissingCapabilities(entry, required) === null,
  )?.name;
  if (node === undefined)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message:
        'cannot run a boot test of the VM backup, because no ready node has QEMU and the firmware that the VM needs',
    });
  return {
    node,
    volumes: disks.map(
      (_, index): Volume => ({
        pool: pool.place,
        name: backupFileName({ id: record.id, fence }, `proof${index}.qcow2`),
        format: 'qcow2',
      }),
    ),
  };
};

const verifyBackup = async (deps: BackupsDeps, id: string, run: JobRun): Promise<string> => {
  const { signal, progress: onProgress } = run;
  const before = await findCompleteBackup(deps, id, signal);
  const busyError = new AppError('CONFLICT', {
    message: `VM backup ${id} is in use by another job`,
    data: { isFinal: false },
  });
  if (before.work !== null) {
    if (before.work.jobId !== run.id && !(await deps.queue.jobFactory.isOver(before.work.jobId, signal)))
      throw busyError;
    await releaseBackup(deps, before, signal);
  }
  const target = await planBootTest(deps, before, run);
  const work = { jobId: run.id, scratch: before.place.kind === 'node' ? null : target };
  const record = await updateBackupRecord(
    deps,
    { record: before, change: (current) => (current.work === null ? { ...current, work } : undefined) },
    signal,
  );
  if (record === undefined) throw busyError;
  const runChecks = async (): Promise<Omit<VmBackupVerification, 'at'>> => {
    const error =
      work.scratch && (await copyDisksToNode(deps, { record, ...target }, run).then(() => null, toAppError));
    if (error !== null)
      return CORRUPTION_CODES.includes(error.code)
        ? { isGood: false, words: error.message, consoleText: '' }
        : Promise.reject(error);
    const disks = target.volumes.map((volume, index) => ({ volume, sha256: record.disks[index]?.sha256 ?? '' }));
    return deps.links.call(
      { node: target.node, call: backupCalls.prove },
      {
        cpus: record.vm.cpus,
        memoryBytes: record.vm.memoryBytes,
        settings: record.vm.settings,
        disks: [...selectDiskEntries(record, disks)],
        ...selectFirmwareEntries(record, disks),
        seed: record.vm.includesSeed ? disks.at(-1) : undefined,
      },
      { signal, onProgress },
    );
  };
  try {
    const verification = { ...(await runChecks()), at: new Date(deps.clock.now()).toISOString() };
    await updateBackupRecord(deps, { record, change: (current) => ({ ...current, proof: verification }) }, signal);
    if (verification.isGood) return verification.words;
    throw new AppError('BACKUP_VERIFICATION_FAILED', {
      message: `backup ${id} of VM ${record.vm.name} failed verification: ${verification.words}`,
    });
  } finally {
    await releaseBackup(deps, record, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(() => undefined);
  }
};
