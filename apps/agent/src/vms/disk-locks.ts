/**
 * Delays the start of an HA VM until the file server has released its disks. An NFS 4 server keeps a failed node's
 * locks and delegations until that node's NFS lease expires (RFC 8881, section 8.4.1), which usually takes longer than
 * the VM's own lease. A start that failed instead of waiting would be retried only after a delay.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import type { VmContext } from './deps';

/** Failover repeats a failed start, so it also outlasts a longer NFS lease. */
const MAX_WAIT_MINUTES = 3;
const RETRY_MS = 1_000;
/** A delegation makes the check block instead of fail, so the wait is reported by a timer. */
const REPORT_AFTER_MS = 2_000;

type WaitOptions = {
  readonly tool: Pick<DiskTool, 'isWriteBlocked'>;
  readonly signal: AbortSignal;
  /** Gets the reason for a wait, and null when that wait is over. */
  readonly report: (reason: string | null) => void;
};

/**
 * Waits until no other process or host has locked the VM's disk files.
 *
 * @throws AppError `IN_USE` after three minutes.
 */
export const waitForDiskLocks = async (
  { clock, getDriver, getPath, logger }: Pick<VmContext, 'clock' | 'getDriver' | 'getPath' | 'logger'>,
  spec: VmSpec,
  { tool, signal, report }: WaitOptions,
): Promise<void> => {
  const deadlineMs = clock.monotonic() + MAX_WAIT_MINUTES * 60_000;
  for (const { volume } of spec.disks) {
    if (getDriver(volume.pool).capabilities.fencing !== 'file-locks') continue;
    const pool = volume.pool.name;
    let isReported = false;
    const timer = setTimeout(() => {
      logger.info({ vm: spec.name, pool, volume: volume.name }, 'waiting for the lock on a disk');
      const message = `waiting for storage pool ${pool} to release the disk lock; an NFS server keeps a failed host's locks for some time (90 s by default)`;
      isReported = true;
      report(message);
    }, REPORT_AFTER_MS);
    try {
      while (await tool.isWriteBlocked(getPath(volume), signal)) {
        if (clock.monotonic() > deadlineMs)
          throw new AppError('IN_USE', {
            message: `VM ${spec.name} cannot start, because storage pool ${pool} has not released the lock on volume ${volume.name} within ${MAX_WAIT_MINUTES} minutes`,
            hint: 'Check that the file server responds, and that no other host or program has the volume open. On a Linux NFS server, /proc/fs/nfsd/clients lists the locks of each host.',
          });
        await clock.sleep(RETRY_MS, signal);
      }
    } finally {
      clearTimeout(timer);
      if (isReported) report(null);
    }
  }
};
