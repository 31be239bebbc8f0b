/** Verifies a VM backup: chooses a node, has that node read and boot the backup, and records the result. */

import { describeExcludedDisks } from '@quorate/core/descriptions/disk-change';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { findMissingCapabilities } from '@quorate/core/placement/capabilities';
import { getDeviceCapabilities } from '@quorate/core/placement/devices';
import { advice, step } from '@quorate/core/steps/advice';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { getSlot } from '@quorate/core/vms/vm';
import type { JobRun } from '../jobs/job-kind';
import { findRemainingShare, remainingShareError } from '../resources/admission/pool-shares';
import { isUsable, type StoredVmBackup, sortVmBackups, type VmBackupRecord } from '../resources/definitions/vm-backup';
import { toSeries } from '../resources/definitions/vm-backup-index';
import { recordFailedRestore } from './corruption';
import type { BackupsDeps } from './deps';
import { getPool } from './locations';
import { findCompleteBackup, findOwner, updateBackupRecord, withBackupInUse } from './maintenance';
import { withNodeAccess } from './node-access';
import { listReaderNodes } from './reader-nodes';
import { type OpenRepository, openRepository } from './repositories';

type Subject = { readonly record: StoredVmBackup; readonly repository: OpenRepository };
/** With the scope `new`, the data that an earlier verification has read is not read again. */
type Request = { readonly id: string; readonly scope: 'all' | 'new' };

/** The number of nodes to try if a node lacks the memory or the space for the test. */
const MAX_NODES = 3;

/** Nodes with direct access are preferred, and then the VM's node, which spreads the tests over the nodes. */
const listTestNodes = async (deps: BackupsDeps, { record, repository }: Subject, signal: AbortSignal) => {
  // The test VM uses the CPU of its node, and is emulated if necessary, so only its devices matter.
  const required = getDeviceCapabilities(record.vm.settings);
  const { nodes, vmNode } = await listReaderNodes(deps, record, signal);
  const score = ({ name }: NodeInfo): number =>
    2 * Number(repository.directNodes.includes(name)) + Number(name === vmNode);
  return nodes
    .filter((node) => findMissingCapabilities(node, required) === null)
    .sort((a, b) => score(b) - score(a))
    .map(({ name }) => name)
    .slice(0, MAX_NODES);
};

/**
 * Returns the latest of a VM's backups whose data was verified and has never been corrupt, because the data
 * that repaired a backup is new. Only the same repository counts, because a copy has its own packs.
 */
export const findVerifiedBackup = (backups: readonly VmBackupRecord[], { id, repository }: VmBackupRecord) =>
  sortVmBackups(backups)
    .filter((other) => other.id !== id && other.repository === repository)
    .filter((other) => other.verification !== null && other.damage === undefined && isUsable(other))

    .at(0);

const findVerifiedSnapshot = async ({ index }: BackupsDeps, record: StoredVmBackup, signal: AbortSignal) => {
  const latest = findVerifiedBackup(await index.readSeries(toSeries(record.vm), signal), record);
  return latest?.content ? { snapshotId: latest.content.snapshotId, treeId: latest.content.treeId } : undefined;
};

const runBootTest = async (
  deps: BackupsDeps,
  { record, scope }: Pick<Subject, 'record'> & Pick<Request, 'scope'>,
  run: JobRun,
) => {
  const { signal, progress: onProgress } = run;
  const repository = await openRepository(deps, { id: record.repository }, signal);
  const { cpus, memoryBytes, settings, devices } = record.vm;
  const { snapshotId, treeId, files } = record.content;
  const disks = devices.disks.map((disk, index) => ({ ...disk, slot: getSlot(disk, index) }));
  const emptyDisks = devices.excludedDisks;
  const { place: pool } = await getPool(deps, LOCAL_POOL, signal);
  const verified = scope === 'new' ? await findVerifiedSnapshot(deps, record, signal) : undefined;
  const input = { cpus, memoryBytes, settings, snapshotId, treeId, verified, files, disks, emptyDisks, pool };
  const task = { kind: 'read', snapshot: { snapshotId, treeId }, verified } as const;
  let reason = "neither the VM's host nor a trusted host is ready and has QEMU and the firmware that the VM needs";
  for (const node of await listTestNodes(deps, { record, repository }, signal)) {
    const { project } = record.vm;
    const maxBytes = await findRemainingShare(deps, { project, pool, node }, signal);
    try {
      return await deps.verificationQueue({ node, project }, run, () =>
        withNodeAccess(deps, { repository, node, task, run, readerOf: record.vm }, (access, useSignal) => {
          const request = { ...input, maxBytes, repository: access };
          return deps.links.call({ node, call: backupCalls.verify }, request, { signal: useSignal, onProgress });
        }),
      );
    } catch (error) {
      if (!isAppError(error) || !['NODE_UNSCHEDULABLE', 'POOL_FULL', 'QUOTA_EXCEEDED'].includes(error.code))
        throw error;
      const { message, hint } = remainingShareError(deps, { project, pool, node, bytes: maxBytes ?? 0 });
      reason = error.code === 'QUOTA_EXCEEDED' ? `${message}. ${hint}` : error.message;
      run.log(`host ${node} cannot verify the backup: ${reason}`, 'note');
    }
  }
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `cannot run a boot test of the VM backup: ${reason}`,
    hint: advice`The backup is kept. Prepare or trust a host, and then run ${step('verify-vm-backup', record.id)}.`,
  });
};

/**
 * Verifies a backup, and returns the outcome `passed` or `inconclusive` with its message.
 *
 * @throws AppError `BACKUP_VERIFICATION_FAILED`, `NOT_FOUND`, or `NODE_UNSCHEDULABLE` if no node can run the test.
 */
export const verifyBackup = async (deps: BackupsDeps, { id, scope }: Request, run: JobRun) => {
  const { signal } = run;
  const record = await findCompleteBackup(deps, id, signal);
  const result = await withBackupInUse(deps, { record, run }, () => runBootTest(deps, { record, scope }, run));
  const { outcome, consoleText, isRepositoryCorrupt, packIds } = result;
  const excluded = describeExcludedDisks(record.vm.devices);
  const message = excluded === null ? result.message : `${result.message}; the backup excludes ${excluded}`;
  const verification = { at: new Date(deps.clock.now()).toISOString(), outcome, message, consoleText };
  const change = (current: VmBackupRecord): VmBackupRecord => ({ ...current, verification });
  await updateBackupRecord(deps, { record, change }, signal);
  if (outcome !== 'failed') return { outcome, message };
  const error = new AppError('REPOSITORY_CORRUPT', { message, data: { packIds } });
  if (isRepositoryCorrupt) await recordFailedRestore(deps, { record, error }, signal);
  const { name } = await findOwner(deps, record, signal);
  throw new AppError('BACKUP_VERIFICATION_FAILED', {
    message: `backup ${id} of VM ${name} failed verification: ${message}`,
    ...(isRepositoryCorrupt && {
      hint: advice`The backup repository is corrupt. Run ${step('back-up-vm', name)} to store the VM's data again.`,
    }),
  });
};
