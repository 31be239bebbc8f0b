// Checks whether a process is still running, even if its PID may have been reused.

import { readFile } from 'node:fs/promises';

/**
 * Returns a string that distinguishes a process from others with the same PID: the boot ID and the start time in clock
 * ticks since boot (field 22 of /proc/<pid>/stat). Returns null if the process has exited or is a zombie, or if the
 * system has no /proc.
 */
export const processStartTime = (pid: number): Promise<string | null> => readProcessStartTime(pid).catch(() => null);

/**
 * Like `processStartTime`, but returns null only if the process has certainly exited.
 *
 * @throws The file system's error, such as `EMFILE`, if /proc cannot be read.
 */
export const readProcessStartTime = async (pid: number, procDir = '/proc'): Promise<string | null> => {
  const [stat, bootId] = await Promise.all([
    readFile(`${procDir}/${pid}/stat`, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT' || error.code === 'ESRCH') return null;
      throw error;
    }),
    readFile(`${procDir}/sys/kernel/random/boot_id`, 'utf8'),
  ]);
  if (stat === null) return null;
  // The command name, in parentheses, can contain spaces and parentheses. The first field after it is the state.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  if (fields[0] === 'Z' || fields[0] === 'X') return null;
  return `${bootId.trim()}:${fields[19]}`;
};

/**
 * Returns true if a process with this PID is running. On Linux, its start time must also match unless `startTime` is
 * null.
 */
export const isProcessAlive = async (pid: number, startTime: string | null): Promise<boolean> => {
  if (process.platform === 'linux') {
    const actualStartTime = await processStartTime(pid);
    return actualStartTime !== null && (startTime === null || startTime === actualStartTime);
  }
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
};
