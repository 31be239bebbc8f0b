import type { DiskChange } from '../api/vm-restore-in-place';
import { formatBytes } from '../text/format';

/** Describes what an in-place restore does to a disk, as a sentence for the CLI and the dashboard. */
export const describeDiskChange = ({ slot, action, pool, sizeBytes, currentSizeBytes }: DiskChange): string => {
  const size = formatBytes(sizeBytes);
  if (action === 'detach')
    return `Disk ${slot} is not in the backup. The disk will be detached and will keep its data.`;
  if (currentSizeBytes === null) return `Disk ${slot} (${size}) will be created in pool ${pool}.`;
  return currentSizeBytes === sizeBytes
    ? `Disk ${slot} (${size}) will be replaced.`
    : `Disk ${slot} will be replaced, and its size will change from ${formatBytes(currentSizeBytes)} to ${size}.`;
};
