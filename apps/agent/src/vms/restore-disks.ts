/** Finds the disks of a VM that still depend on a backup. Each disk's header or name decides that, and not a record. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { getRestoringDisks } from '@quorate/core/vm-backups/instant-restore';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import { exec } from '@quorate/kit/exec';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { hasRestoreBacking } from '@quorate/qemu/disk-header';
import { needsRestoreMap, toRestoreMapName } from '@quorate/qemu/restore-map';
import type { VmContext } from './deps';
import type { createRestoreState } from './restore-state';

type StartingVm = {
  readonly context: Pick<VmContext, 'clock' | 'getDriver' | 'getPath'>;
  readonly restore: ReturnType<typeof createRestoreState>;
};

/** A copy leaves this much free in a pool that blocks all guests when it is full. */
export const COPY_MARGIN_BYTES = 256 * 2 ** 20;

const SOURCE_TIMEOUT_MS = 20_000;
const SOURCE_POLL_MS = 10;

/**
 * Returns the disks whose copy has not finished. The other disks of the restore are valid and standalone.
 *
 * @throws The errors of `resolveBacking` and of the pool.
 */
export const findIncompleteDisks = async (
  { getDriver, getPath }: Pick<VmContext, 'getDriver' | 'getPath'>,
  spec: VmSpec,
) => {
  const incomplete: SlottedDisk[] = [];
  for (const disk of getRestoringDisks(spec)) {
    const { restores } = getDriver(disk.volume.pool);
    // `resolveBacking` explains why a file cannot be read.
    const isIncomplete =
      restores === undefined
        ? await hasRestoreBacking(getPath(disk.volume)).catch(() => false)
        : !(await restores.isComplete(disk.volume.name));
    if (isIncomplete) incomplete.push(disk);
    else await resolveBacking(disk, getPath);
  }
  return incomplete;
};

/** Returns the volumes that QEMU opens in addition to these incomplete disks. */
export const listRestoreMaps = (disks: readonly SlottedDisk[]): Volume[] =>
  disks.flatMap(({ volume }) => (needsRestoreMap(volume) ? { ...volume, name: toRestoreMapName(volume.name) } : []));

/** Returns true if a copy must not write to the volume now. The space guard watches only pools that store files. */
export const isPoolLow = async ({ getDriver, spaceGuard }: VmContext, volume: Volume): Promise<boolean> => {
  if (!needsRestoreMap(volume)) return spaceGuard.isLow(volume);
  try {
    await getDriver(volume.pool).requireSpace?.(COPY_MARGIN_BYTES);
    return false;
  } catch (error) {
    if (isAppError(error, 'POOL_FULL')) return true;
    throw error;
  }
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
        hint: advice`Check the backup repository with ${step('list-backup-repositories')}.`,
      });
    }
    await context.clock.sleep(SOURCE_POLL_MS, signal);
  }
};
