/** Verifies a VM backup: chooses a node, has that node restore and boot the backup, and records the result. */

import { backupCalls } from '@quorate/core/compute/backup-calls';
import { findMissingCapabilities } from '@quorate/core/compute/capabilities';
import { getDeviceCapabilities } from '@quorate/core/compute/devices';
import { isInService } from '@quorate/core/compute/node';
import { LOCAL_POOL } from '@quorate/core/compute/pool-types';
import { getSlot } from '@quorate/core/compute/vm';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { JobRun } from '../../jobs/job-kind';
import { findRemainingShare, remainingShareError } from '../admission/pool-shares';
import type { StoredVmBackup, VmBackupRecord } from '../definitions/vm-backup';
import { recordCorruption } from './corruption';
import type { BackupsDeps } from './deps';
import { getPool } from './locations';
import { findCompleteBackup, findOwner, updateBackupRecord, withBackupInUse } from './maintenance';
import { type OpenRepository, openRepository, withNodeAccess } from './repositories';

type Subject = { readonly record: StoredVmBackup; readonly repository: OpenRepository };

/** The number of nodes to try if a node lacks the memory or the space for the test. */
const MAX_NODES = 3;

/** Prefers nodes with direct access to the repository, and then the VM's node, which spreads the tests over the nodes. */
const listTestNodes = async (deps: BackupsDeps, { record, repository }: Subject, signal: AbortSignal) => {
  // The test VM uses the CPU of its node, and is emulated if necessary, so only its devices matter.
  const required = getDeviceCapabilities(record.vm.settings);
  const vmNode = (await deps.vms.read(signal)).find('id', record.vm.id)[0]?.value.node;
  const score = (name: string): number => 2 * Number(repository.directNodes.includes(name)) + Number(name === vmNode);
  return (await deps.nodes(signal))
    .filter((node) => isInService(node) && node.qemuVersion !== null)
    .filter((node) => findMissingCapabilities(node, ['restic', ...required]) === null)
    .map(({ name }) => name)
    .sort((a, b) => score(b) - score(a))
    .slice(0, MAX_NODES);
};

const runBootTest = async (deps: BackupsDeps, record: StoredVmBackup, run: JobRun) => {
  const { signal, progress: onProgress } = run;
  const repository = await openRepository(deps, { id: record.repository }, signal);
  const { cpus, memoryBytes, settings, devices } = record.vm;
  const { snapshotId, treeId, files } = record.content;
  const disks = devices.disks.map((disk, index) => ({ ...disk, slot: getSlot(disk, index) }));
  const { place: pool } = await getPool(deps, LOCAL_POOL, signal);
  const input = { cpus, memoryBytes, settings, snapshotId, treeId, files, disks, pool };
  let reason = 'no ready node has QEMU, restic and the firmware that the VM needs';
  for (const node of await listTestNodes(deps, { record, repository }, signal)) {
    const { project } = record.vm;
    const maxBytes = await findRemainingShare(deps, { project, pool, node }, signal);
    try {
      return await deps.verificationQueue({ node, project }, run, () =>
        withNodeAccess(deps, { repository, node, permission: 'read', run }, (access) => {
          const request = { ...input, maxBytes, repository: access };
          return deps.links.call({ node, call: backupCalls.verify }, request, { signal, onProgress });
        }),
      );
    } catch (error) {
      if (!isAppError(error) || !['NODE_UNSCHEDULABLE', 'POOL_FULL', 'QUOTA_EXCEEDED'].includes(error.code))
        throw error;
      const { message, hint } = remainingShareError(deps, { project, pool, node, bytes: maxBytes ?? 0 });
      reason = error.code === 'QUOTA_EXCEEDED' ? `${message}. ${hint}` : error.message;
      run.log(`node ${node} cannot verify the backup: ${reason}`, 'note');
    }
  }
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `cannot run a boot test of the VM backup: ${reason}`,
    hint: `The backup is kept. Prepare a node, and then run "quorate vm backup verify ${record.id}".`,
  });
};

/**
 * Verifies a backup, and returns the outcome `passed` or `inconclusive` with its message.
 *
 * @throws AppError `BACKUP_VERIFICATION_FAILED`, `NOT_FOUND`, or `NODE_UNSCHEDULABLE` if no node can run the test.
 */
export const verifyBackup = async (deps: BackupsDeps, id: string, run: JobRun) => {
  const { signal } = run;
  const record = await findCompleteBackup(deps, id, signal);
  const { outcome, message, consoleText, isRepositoryCorrupt } = await withBackupInUse(deps, { record, run }, () =>
    runBootTest(deps, record, run),
  );
  const verification = { at: new Date(deps.clock.now()).toISOString(), outcome, message, consoleText };
  const change = (current: VmBackupRecord): VmBackupRecord => ({ ...current, verification });
  await updateBackupRecord(deps, { record, change }, signal);
  if (outcome !== 'failed') return { outcome, message };
  if (isRepositoryCorrupt) await recordCorruption(deps, { id: record.repository, message }, signal);
  const { name } = await findOwner(deps, record, signal);
  throw new AppError('BACKUP_VERIFICATION_FAILED', {
    message: `backup ${id} of VM ${name} failed verification: ${message}`,
    ...(isRepositoryCorrupt && {
      hint: `The backup repository is corrupt. Run "quorate vm backup create ${name}" to store the VM's data again.`,
    }),
  });
};
