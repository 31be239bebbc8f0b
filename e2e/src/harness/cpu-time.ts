/** Reads the CPU time (user plus system) of processes from /proc, for benchmarks. Linux only. */
import { readFileSync } from 'node:fs';
import { listChildPids } from './process-tree';

/** The kernel reports CPU times in ticks of 1/100 s. */
const TICK_MS = 10;
const MAX_ATTEMPTS = 5;

/** Returns the CPU time of a process and all of its descendants, running or exited, in milliseconds. */
export const treeCpuMs = (pid: number): number => {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return sumTreeCpuMs(pid);
    } catch (error) {
      // A reading fails if a descendant exits during it. The next reading finds that time in the parent.
      if (attempt === MAX_ATTEMPTS) throw error;
    }
  }
};

const sumTreeCpuMs = (pid: number): number => {
  const { selfMs, exitedChildrenMs } = readCpuTimes(pid);
  return selfMs + exitedChildrenMs + listChildPids(pid).reduce((sum, child) => sum + sumTreeCpuMs(child), 0);
};

/** Returns the CPU time of a process without its children, in milliseconds. */
export const selfCpuMs = (pid: number): number => readCpuTimes(pid).selfMs;

/** Returns the CPU time of this process's exited children, in milliseconds. */
export const exitedChildrenCpuMs = (): number => readCpuTimes(process.pid).exitedChildrenMs;

const readCpuTimes = (pid: number): { readonly selfMs: number; readonly exitedChildrenMs: number } => {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command name in parentheses may contain spaces. The first field after it is field 3 in proc(5), and the CPU
  // times are fields 14 to 17.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [user = 0, system = 0, childrenUser = 0, childrenSystem = 0] = fields
    .slice(11, 15)
    .map((ticks) => Number(ticks) * TICK_MS);
  return { selfMs: user + system, exitedChildrenMs: childrenUser + childrenSystem };
};
