// Checks whether a process is still running or stopped, even if its PID may have been reused.

import { readFile } from 'node:fs/promises';
import { readKernelFile } from './kernel-file';

/**
 * Returns a string that distinguishes a process from others with the same PID: the boot ID and the start time in clock
 * ticks since boot (field 22 of /proc/<pid>/stat). Returns null if the process has exited or is a zombie, or if /proc
 * cannot be read. Use `readProcessStartTime` if null would count as an exit.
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
 * Returns false only if the process has certainly exited. On Linux, its start time must match unless `startTime` is
 * null. While /proc cannot be read, for example after `EMFILE`, any process with this PID counts.
 */
export const isProcessAlive = async (pid: number, startTime: string | null): Promise<boolean> => {
  if (process.platform !== 'linux') return hasProcess(pid);
  return readProcessStartTime(pid).then(
    (actual) => actual !== null && (startTime === null || startTime === actual),
    () => hasProcess(pid),
  );
};

/**
 * Returns the state letter of proc_pid_stat(5), such as R or D, or an empty string if it cannot be read.
 *
 * @param path - The directory of a process or a thread below /proc, such as `self/task/12`.
 */
export const readProcessState = (path: string): string => {
  const stat = readKernelFile(`/proc/${path}/stat`);
  return stat.charAt(stat.lastIndexOf(')') + 2);
};

/** Returns true if a signal such as SIGSTOP has stopped the process. */
export const isProcessStopped = (pid: number): boolean => readProcessState(String(pid)) === 'T';

/** Sends a signal. Returns false if the process has exited or may not be signaled. */
export const signalProcess = (pid: number, signal: NodeJS.Signals): boolean => {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
};

/** Returns true if a process has this PID, without opening a file. `kill` would read the PID 0 as a process group. */
const hasProcess = (pid: number): boolean => {
  if (pid <= 0) return false;
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM';
  }
};
