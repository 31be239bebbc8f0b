/** Starts a VM's QEMU process, finds it again after an agent restart, and monitors it through /proc. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { createLatch } from '@quorate/kit/abort';
import { readKernelFile } from '@quorate/kit/kernel-file';
import { isProcessAlive, readProcessStartTime } from '@quorate/kit/process-info';
import { FILES } from './arguments';
import type { Launcher, LaunchOptions } from './launcher';
import { openQmp, type Qmp } from './qmp';
import { connectSocket, listenSocket } from './sockets';

/** Identifies a process. `startTime` includes the boot ID, so the pair is unique even if the PID is reused. */
export type QemuProcess = { readonly pid: number; readonly startTime: string };

/** Returns the path of the PID file, which also identifies the VM's QEMU by its command line. */
const pidFilePath = (dir: string): string => join(dir, FILES.pid);

const EXITED_CODES = ['ENOENT', 'ESRCH'];
/** A /proc that is mounted with `hidepid` denies access to the processes of other users. */
const FOREIGN_CODES = [...EXITED_CODES, 'EACCES', 'EPERM'];

/** Reads a file of a process. Returns an empty string after one of the `ignoredCodes`, and throws any other error. */
const readProcessFile = (pid: number | string, name: string, ignoredCodes = EXITED_CODES): string => {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch (error) {
    if (ignoredCodes.includes((error as NodeJS.ErrnoException).code ?? '')) return '';
    throw error;
  }
};

/**
 * Returns the PID of a process whose command line contains `text`, or undefined if there is none.
 *
 * @throws The file system's error, such as `EMFILE`, if /proc cannot be read.
 */
export const findProcessByArgument = (text: string): number | undefined =>
  readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry))
    .map(Number)
    .find((pid) => readProcessFile(pid, 'cmdline', FOREIGN_CODES).includes(text));

const identify = async (pid: number): Promise<QemuProcess | null> => {
  const startTime = await readProcessStartTime(pid);
  return startTime === null ? null : { pid, startTime };
};

/**
 * Starts QEMU. Returns null if it has already exited, in which case its log contains the reason. If /proc cannot be
 * read, the process is killed, because nothing could track it, and the file system's error is thrown.
 */
export const launchQemu = async (launcher: Launcher, launch: LaunchOptions): Promise<QemuProcess | null> => {
  writeFileSync(join(launch.dir, FILES.log), '', { mode: 0o600 });
  writeFileSync(join(launch.dir, FILES.consoleLog), '', { mode: 0o600, flag: 'a' });
  const pid = await launcher.launch({ ...launch, command: [...launch.command, '-pidfile', pidFilePath(launch.dir)] });
  return identify(pid).catch(async (error: unknown) => {
    if (pid > 0) await launcher.kill({ name: launch.name, pid });
    throw error;
  });
};

/**
 * Finds the QEMU for a VM directory by its PID file, or else among all processes. A process must have a matching
 * command line. Returns null if there is none.
 *
 * @throws The file system's error, such as `EMFILE`, if /proc cannot be read.
 */
export const findQemu = async (dir: string): Promise<QemuProcess | null> => {
  const argument = `\0-pidfile\0${pidFilePath(dir)}\0`;
  const recordedPid = readKernelFile(pidFilePath(dir)).trim();
  const isRecorded = /^\d+$/.test(recordedPid) && readProcessFile(recordedPid, 'cmdline').includes(argument);
  const pid = isRecorded ? Number(recordedPid) : findProcessByArgument(argument);
  return pid === undefined ? null : identify(pid);
};

/**
 * Reads the guest memory size in bytes from the process's command line. Returns undefined if the process has exited.
 */
export const readGuestMemoryBytes = ({ pid }: QemuProcess): number | undefined => {
  const bytes = /\0-m\0(\d+)B\0/.exec(readKernelFile(`/proc/${pid}/cmdline`))?.[1];
  return bytes === undefined ? undefined : Number(bytes);
};

/** Returns false only if the process has certainly exited. */
export const isAlive = ({ pid, startTime }: QemuProcess): Promise<boolean> => isProcessAlive(pid, startTime);

/** Returns a polling delay of one sixteenth of the elapsed time, because most waits take only milliseconds. */
const pollDelayMs = (sinceMs: number): number => Math.min(1_000, Math.max(2, (performance.now() - sinceMs) / 16));

/** Connects to the QMP monitor as soon as it listens. Returns null if the process exits first. */
export const connectMonitor = (dir: string, qemu: QemuProcess, signal: AbortSignal): Promise<Qmp | null> => {
  const path = join(dir, FILES.monitor);
  const connect = async () => (existsSync(path) ? connectSocket(path).then(openQmp, () => null) : null);
  return pollMonitor(connect, () => isAlive(qemu), signal);
};

/**
 * Listens for the monitor of a process without a guest, which must be started in `dir` with the returned `args`. Such a
 * process connects to the agent, because QEMU 7.2 has hung at its start when it listened itself.
 *
 * `accept` returns null if `isRunning` returns false first. The caller must call `close`, which also closes the monitor.
 */
export const listenForMonitor = async (dir: string, file: string) => {
  const monitor = createLatch<Qmp>();
  const stopListening = await listenSocket(join(dir, file), (socket) =>
    monitor.peek() === null ? monitor.resolve(openQmp(socket)) : socket.destroy(),
  );
  return {
    args: ['-qmp', `unix:${file}`],
    accept: (isRunning: () => Promise<boolean>, signal: AbortSignal): Promise<Qmp | null> =>
      pollMonitor(async () => monitor.peek()?.value ?? null, isRunning, signal),
    close: (): void => {
      stopListening();
      monitor.peek()?.value.close();
    },
  };
};

const pollMonitor = async (
  find: () => Promise<Qmp | null>,
  isRunning: () => Promise<boolean>,
  signal: AbortSignal,
): Promise<Qmp | null> => {
  for (const since = performance.now(); ;) {
    signal.throwIfAborted();
    const qmp = await find();
    if (qmp !== null) return qmp;
    if (performance.now() - since > 50 && !(await isRunning())) return null;
    await delay(pollDelayMs(since));
  }
};

/** A thread that waits for a hung pool may never end, so the wait for a dead process's threads is limited. */
const THREAD_EXIT_TIMEOUT_MS = 2_000;

/** The main thread can exit first. The other threads then still hold the locks of the disks. */
const hasExitingThreads = ({ pid }: QemuProcess): boolean => {
  const status = readKernelFile(`/proc/${pid}/status`);
  return /^State:\s*Z/m.test(status) && !/^Threads:\s*[01]$/m.test(status);
};

/** Waits for the process to exit and release its files, and returns false if it is still running after `timeoutMs`. */
export const waitForProcessExit = async (qemu: QemuProcess, timeoutMs: number): Promise<boolean> => {
  for (const since = performance.now(); await isAlive(qemu); await delay(pollDelayMs(since)))
    if (performance.now() - since > timeoutMs) return false;
  for (const since = performance.now(); hasExitingThreads(qemu); await delay(pollDelayMs(since)))
    if (performance.now() - since > THREAD_EXIT_TIMEOUT_MS) break;
  return true;
};

/** Returns the process's CPU time and resident memory, or null if it has exited. */
export const readProcessUsage = ({
  pid,
}: QemuProcess): { readonly cpuSeconds: number; readonly memoryBytes: number } | null => {
  const stat = readKernelFile(`/proc/${pid}/stat`);
  const kib = /^VmRSS:\s*(\d+)/m.exec(readKernelFile(`/proc/${pid}/status`))?.[1];
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // Linux reports utime and stime in hundredths of a second.
  return kib === undefined || stat === ''
    ? null
    : { cpuSeconds: (Number(fields[11]) + Number(fields[12])) / 100, memoryBytes: Number(kib) * 1_024 };
};
