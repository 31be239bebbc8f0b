import { readFileSync } from 'node:fs';

/**
 * Returns the text of a file in /proc or /sys, or an empty string if the file cannot be read.
 *
 * The kernel generates these files without waiting for a disk. An asynchronous read would wake two threads five times.
 */
export const readKernelFile = (path: string): string => {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
};
