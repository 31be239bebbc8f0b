// Progress output for the commands that upload or download large files.

import { formatBytes } from '@quorate/core/text/format';
import type { Session } from '../session';

const PROGRESS_STEP = 0.25;

/**
 * Returns a callback that takes the number of bytes transferred so far and prints progress to standard error after
 * each quarter. The callback prints nothing for files under 64 MiB or with JSON or YAML output.
 */
export const createProgressReporter = (
  { terminal, isJson }: Session,
  totalBytes: number,
): ((sizeBytes: number) => void) => {
  let nextFraction = PROGRESS_STEP;
  return (sizeBytes) => {
    if (isJson || totalBytes < 64 * 1024 * 1024 || sizeBytes / totalBytes < nextFraction) return;
    nextFraction += PROGRESS_STEP;
    terminal.err(`${formatBytes(sizeBytes)} of ${formatBytes(totalBytes)}\n`);
  };
};
