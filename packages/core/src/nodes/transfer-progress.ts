/** Describes the progress of a transfer of memory or disks for a job. */
import { formatBytes, formatElapsed } from '../text/format';
import type { Progress } from './link';

/** `bytesPerSecond` is the transfer rate. `dirtyBytesPerSecond` is the rate at which the guest adds to the rest. */
export type TransferState = {
  readonly totalBytes: number;
  readonly remainingBytes: number;
  readonly bytesPerSecond: number;
  readonly dirtyBytesPerSecond?: number;
};

/** Returns a percentage and a message such as "copying disks: about 12 s left at 110 MiB/s". */
export const toTransferProgress = (activity: string, state: TransferState): Progress => {
  const { totalBytes, remainingBytes, bytesPerSecond, dirtyBytesPerSecond = 0 } = state;
  const percent = totalBytes === 0 ? 0 : Math.max(0, Math.floor(100 - (100 * remainingBytes) / totalBytes));
  if (remainingBytes === 0 || !Number.isFinite(bytesPerSecond) || bytesPerSecond < 1)
    return { percent, message: activity };
  const rate = `${formatBytes(Math.round(bytesPerSecond))}/s`;
  if (dirtyBytesPerSecond >= bytesPerSecond)
    return { percent, message: `${activity}: the guest writes faster than ${rate}` };
  const remainingSeconds = Math.ceil(remainingBytes / (bytesPerSecond - dirtyBytesPerSecond));
  return { percent, message: `${activity}: about ${formatElapsed(remainingSeconds * 1_000)} left at ${rate}` };
};
