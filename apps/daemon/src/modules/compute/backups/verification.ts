/** Verifies a VM backup: chooses a node, has that node check and boot the backup, and records the result. */

import { LOCAL_POOL } from '@quorate/core/api/pools';
import { backupCalls } from '@quorate/core/compute/backup-calls';
import { findMissingCapabilities, getRequiredCapabilities } from '@quorate/core/compute/capabilities';
import { isInService } from '@quorate/core/compute/node';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import type { BackupsDeps } from './deps';
import { getDiskOptions } from './devices';
import { findCompleteBackup, releaseBackup, updateBackupRecord } from './maintenance';
import { copyDisksToNode, describeLocation, findNodeForPool, toBackupVolume } from './storage';
import {
  backupFileName,
  diskFileName,
  selectDiskEntries,
  selectFirmwareEntries,
  type VmBackupRecord,
  type VmBackupVerification,
} from './store';

/** The time for releasing a backup after its job has failed or was canceled. */
export const CLEANUP_TIMEOUT_MS = 4_000;
/** The error codes that mean that the backup is corrupt. */
const CORRUPTION_CODES = ['FILE_CORRUPT', 'SNAPSHOT_CORRUPT', 'SNAPSHOT_KEY_UNKNOWN', 'IMAGE_INVALID', 'NOT_FOUND'];

/** Returns a pool and its nodes that are in service, with the most free space first. Throws `NOT_FOUND`. */
export const listNodesByFreeSpace = async (deps: BackupsDeps, name: string, signal: AbortSignal) => {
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
 * Chooses the node and the volumes for a boot test. A backup in a pool is tested in place. A backup in the object store
 * is downloaded, so that the stored copy is the one that is verified.
 */
const planBootTest = async (deps: BackupsDeps, record: VmBackupRecord, { fence, signal }: JobRun) => {
  const { place, disks } = record;
  // The test VM uses the CPU of its node, and is emulated if necessary, so it needs only the firmware.
  const required = getRequiredCapabilities(record.vm.settings ?? {}).filter((name) =>
    /^(uefi-|secure-boot|tpm)/.test(name),
  );
  if (place.kind === 'node') {
    const node = await findNodeForPool(deps, place, signal);
    const found = (await deps.nodes(signal)).find(({ name }) => name === node);
    const missing = found === undefined ? null : findMissingCapabilities(found, required);
    if (missing !== null)
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `cannot run a boot test of the VM backup, because node ${missing}`,
        hint: `The backup is kept. Prepare the node, and then run "quorate vm backup verify ${record.id}".`,
      });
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

/**
 * Verifies a backup, and returns the message of the boot test.
 *
 * @throws AppError `BACKUP_VERIFICATION_FAILED`, `CONFLICT` if the backup is in use, or `NODE_UNSCHEDULABLE`.
 */
export const verifyBackup = async (deps: BackupsDeps, id: string, run: JobRun): Promise<string> => {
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
        disks: selectDiskEntries(record, disks).map((disk, index) => ({
          ...getDiskOptions(record.vm.devices, index),
          ...disk,
        })),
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
