/** Observes the QEMU processes of systemd hosts from outside, so that it also sees a partitioned or frozen host. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import path from 'node:path';
import type { SystemdHost } from '../harness/systemd-hosts';

/** `pid` is the process ID outside the host's container. */
export type GuestProcess = { readonly vm: string; readonly host: string; readonly pid: number };

/** The times are values of `performance.now()`. */
type Observation = GuestProcess & {
  /** How long the process was stopped with `SIGSTOP`, with which the watchdog pauses a guest. */
  pausedMs: number;
  /** When the process was last seen neither stopped nor gone. */
  ranAtMs: number;
};

const SAMPLE_INTERVAL_MS = 100;
/** The flags are defined in Linux's `include/linux/sched.h`. */
const PF_EXITING = 0x4;
const PF_SIGNALED = 0x400;
const SIGKILL_MASK = 1 << 8;

/** Returns null if the process has exited. */
const readProc = (read: () => string): string | null => {
  try {
    return read();
  } catch {
    return null;
  }
};

/** A killed process leaves the state "T" while it exits, but runs no guest code. The fields are in proc_pid_stat(5). */
const parseState = (stat: string): 'gone' | 'paused' | 'running' => {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const getField = (number: number) => Number(fields[number - 3]);
  if (getField(9) & (PF_EXITING | PF_SIGNALED) || getField(31) & SIGKILL_MASK) return 'gone';
  return fields[0] === 'T' ? 'paused' : 'running';
};

/** Lists the processes of all VMs on the hosts, sorted by the VM's name. */
export const listGuestProcesses = (hosts: readonly SystemdHost[]): GuestProcess[] => {
  const readNamespace = (dir: string) => readProc(() => readlinkSync(path.join(dir, 'ns/pid')));
  const namespaces = hosts.map((host) => readNamespace(path.dirname(host.getRootDir())));
  return readdirSync('/proc')
    .flatMap((pid) => {
      const commandLine = readProc(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '';
      const vm = /^[^\0]*qemu-system.*?\0-name\0([^\0]+)/s.exec(commandLine)?.[1];
      if (vm === undefined) return [];
      const host = hosts[namespaces.indexOf(readNamespace(`/proc/${pid}`) ?? '')];
      return host === undefined ? [] : { vm, host: host.name, pid: Number(pid) };
    })
    .sort((a, b) => a.vm.localeCompare(b.vm));
};

/** Samples the state of the processes that exist now, until `close` is called. */
export const watchGuestProcesses = (hosts: readonly SystemdHost[]) => {
  const processes = listGuestProcesses(hosts);
  let sampledAtMs = performance.now();
  const observations: Observation[] = processes.map((process) => ({ ...process, pausedMs: 0, ranAtMs: sampledAtMs }));
  const sample = (): void => {
    const nowMs = performance.now();
    for (const observation of observations) {
      const stat = readProc(() => readFileSync(`/proc/${observation.pid}/stat`, 'utf8'));
      const state = stat === null ? 'gone' : parseState(stat);
      if (state === 'paused') observation.pausedMs += nowMs - sampledAtMs;
      if (state === 'running') observation.ranAtMs = nowMs;
    }
    sampledAtMs = nowMs;
  };
  const timer = setInterval(sample, SAMPLE_INTERVAL_MS);
  return { processes, observations, close: () => clearInterval(timer) };
};
export type GuestWatch = ReturnType<typeof watchGuestProcesses>;
