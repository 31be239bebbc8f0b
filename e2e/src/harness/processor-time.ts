/** How long processes kept the processors busy, as the kernel counts it, in user and in system mode. Linux only: the figures come from /proc. */
import { readFileSync } from 'node:fs';
import { childrenOf } from './process-tree';

/** The kernel tells these times to programs in hundredths of a second. */
const TICK_MS = 10;

/** Milliseconds of a process and of all that it started, ended or not. */
export const processorMs = (pid: number): number => {
  const { ownMs, endedChildrenMs } = timesOf(pid);
  return ownMs + endedChildrenMs + childrenOf(pid).reduce((sum, child) => sum + processorMs(child), 0);
};

/** Milliseconds of a process alone. */
export const ownProcessorMs = (pid: number): number => timesOf(pid).ownMs;

/** Milliseconds of the commands that this process ran to their end. */
export const endedCommandsMs = (): number => timesOf(process.pid).endedChildrenMs;

const timesOf = (pid: number): { readonly ownMs: number; readonly endedChildrenMs: number } => {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The name in parentheses may hold spaces; the first field after it is number 3 of proc(5), the times are 14 to 17.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [user = 0, system = 0, childrenUser = 0, childrenSystem = 0] = fields
    .slice(11, 15)
    .map((ticks) => Number(ticks) * TICK_MS);
  return { ownMs: user + system, endedChildrenMs: childrenUser + childrenSystem };
};
