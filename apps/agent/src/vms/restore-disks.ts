/** Finds the disks of a VM that still depend on a backup. The header of each disk decides that, and not a record. */

import { AppError } from '@quorate/core/errors/app-error';
import { getRestoringDisks } from '@quorate/core/vm-backups/instant-restore';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import { exec } from '@quorate/kit/exec';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { hasRestoreBacking } from '@quorate/qemu/disk-header';
import type { VmContext } from './deps';
import type { createRestoreState } from './restore-state';

type StartingVm = {
  readonly context: Pick<VmContext, 'clock' | 'getPath'>;
  readonly restore: ReturnType<typeof createRestoreState>;
};

const SOURCE_TIMEOUT_MS = 20_000;
const SOURCE_POLL_MS = 10;

/**
 * Returns the disks whose copy has not finished. The other disks of the restore are valid and standalone.
 *
 * @throws The errors of `resolveBacking`.
 */
export const findIncompleteDisks = async ({ getPath }: Pick<VmContext, 'getPath'>, spec: VmSpec) => {
  const incomplete: SlottedDisk[] = [];
  for (const disk of getRestoringDisks(spec)) {
    // `resolveBacking` explains why a disk cannot be read.
    if (await hasRestoreBacking(getPath(disk.volume)).catch(() => false)) incomplete.push(disk);
    else await resolveBacking(disk, getPath);
  }
  return incomplete;
};

/**
 * Removes an incomplete disk from the page cache before a process opens it. After a failed write-back, the cache can
 * list clusters as copied that the tables on the disk do not. A failure is only logged, so that the VM can still start.
 */
export const dropCachedPages = async (context: VmContext, path: string, signal: AbortSignal): Promise<void> => {
  try {
    // Node.js has no `posix_fadvise`.
    const args = [`if=${path}`, 'iflag=nocache,nofollow,nonblock', 'count=0'];
    const { code, stderr } = await exec('dd', args, { env: { PATH: context.searchPath }, signal });
    if (code !== 0) throw new Error(stderr.trim());
  } catch (err) {
    signal.throwIfAborted();
    context.logger.warn({ path, err }, 'failed to remove a disk from the page cache');
  }
};

/**
 * Waits until the agent serves the backup that the VM's disks depend on. Without the backup, QEMU cannot open the
 * disks, and a pause blocks its monitor until the guest's reads have finished.
 *
 * @throws AppError `TIMEOUT`, or the errors of `findIncompleteDisks`.
 */
export const waitForRestoreSource = async ({ context, restore }: StartingVm, spec: VmSpec, signal: AbortSignal) => {
  if ((await findIncompleteDisks(context, spec)).length === 0) return;
  const deadlineMs = context.clock.monotonic() + SOURCE_TIMEOUT_MS;
  while (restore.servedId !== spec.restore?.id) {
    if (context.clock.monotonic() > deadlineMs) {
      const reason = restore.getReport(spec)?.detail ?? 'no control plane host has provided access to the repository';
      throw new AppError('TIMEOUT', {
        message: `VM ${spec.name} is still being restored, and its backup is unavailable: ${reason}`,
        hint: 'Check the backup repository with "quorate backup repository list".',
      });
    }
    await context.clock.sleep(SOURCE_POLL_MS, signal);
  }
};
