/** The process of one machine: begun, found again, waited for. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isProcessAlive, processStartTime } from '@quorate/kit/process-info';
import { FILES } from './arguments';
import type { Launch, Launcher } from './launcher';
import { openQmp, type Qmp } from './qmp';
import { connectSocket } from './sockets';

/** `startTime` holds the id of the boot: no other process is ever the same in both. */
export type QemuProcess = { readonly pid: number; readonly startTime: string };

/** Stands in its command line, and in no other's. */
const markOf = (dir: string): string => join(dir, FILES.pid);

const read = (path: string): string => {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
};

const identify = async (pid: number): Promise<QemuProcess | null> => {
  const startTime = await processStartTime(pid);
  return startTime === null ? null : { pid, startTime };
};

/** Null: it has ended already, and its log says why. */
export const launchQemu = async (launcher: Launcher, launch: Launch): Promise<QemuProcess | null> => {
  writeFileSync(join(launch.dir, FILES.log), '', { mode: 0o600 });
  writeFileSync(join(launch.dir, FILES.consoleLog), '', { mode: 0o600, flag: 'a' });
  return identify(await launcher.launch({ ...launch, command: [...launch.command, '-pidfile', markOf(launch.dir)] }));
};

/** The QEMU that runs in a directory: by the pid that it wrote, else among all processes. A pid counts only with the right command line. */
export const findQemu = async (dir: string): Promise<QemuProcess | null> => {
  const isIt = (pid: string): boolean =>
    /^\d+$/.test(pid) && read(`/proc/${pid}/cmdline`).includes(`\0-pidfile\0${markOf(dir)}\0`);
  const written = read(markOf(dir)).trim();
  const pid = isIt(written) ? written : readdirSync('/proc').find(isIt);
  return pid === undefined ? null : identify(Number(pid));
};

/** The guest memory size in bytes that the process was started with, read from its command line. Undefined if the process has exited. */
export const memoryBytesOf = ({ pid }: QemuProcess): number | undefined => {
  const bytes = /\0-m\0(\d+)B\0/.exec(read(`/proc/${pid}/cmdline`))?.[1];
  return bytes === undefined ? undefined : Number(bytes);
};

export const isAlive = ({ pid, startTime }: QemuProcess): Promise<boolean> => isProcessAlive(pid, startTime);

/** Steps of a wait for what usually takes some milliseconds: a sixteenth of the time so far. */
const stepMs = (sinceMs: number): number => Math.min(1_000, Math.max(2, (performance.now() - sinceMs) / 16));

/** Connects to its monitor as soon as that listens. Null: the process ended first. */
export const connectMonitor = async (dir: string, found: QemuProcess, signal: AbortSignal): Promise<Qmp | null> => {
  for (const since = performance.now(); ; ) {
    signal.throwIfAborted();
    const socket = existsSync(join(dir, FILES.monitor))
      ? await connectSocket(join(dir, FILES.monitor)).catch(() => null)
      : null;
    if (socket !== null) return openQmp(socket);
    if (performance.now() - since > 50 && !(await isAlive(found))) return null;
    await delay(stepMs(since));
  }
};

/** Whether it is gone within that time. */
export const isGoneWithin = async (found: QemuProcess, ms: number): Promise<boolean> => {
  for (const since = performance.now(); await isAlive(found); await delay(stepMs(since)))
    if (performance.now() - since > ms) return false;
  return true;
};

/** Processor time and memory; null when it is gone. */
export const usageOf = ({ pid }: QemuProcess): { readonly cpuSeconds: number; readonly memoryBytes: number } | null => {
  const stat = read(`/proc/${pid}/stat`);
  const kib = /^VmRSS:\s*(\d+)/m.exec(read(`/proc/${pid}/status`))?.[1];
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  // In hundredths of a second, on every Linux.
  return kib === undefined || stat === ''
    ? null
    : { cpuSeconds: (Number(fields[11]) + Number(fields[12])) / 100, memoryBytes: Number(kib) * 1_024 };
};
