// Inspects processes through /proc, and falls back to `ps` and `pgrep` on systems without /proc.

import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** Returns the PIDs of the direct children whose command is `name`, except for those that only run `--version`. */
export const findChildrenByName = (parent: number, name: string): readonly number[] =>
  listChildPids(parent).filter((child) => readCommandName(child) === name && !isVersionCheck(child));

/** Returns the PID of the node agent that a daemon has started, or null. */
export const findAgentChild = (daemon: number): number | null =>
  listChildPids(daemon).find((child) => /quorated\S* agent( |$)/.test(readCommandLine(child))) ?? null;

/** Also matches a process that has just exited, whose command line is empty. */
const isVersionCheck = (pid: number): boolean => {
  try {
    return /^$|--version/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
  } catch {
    return false;
  }
};

/** Returns the PIDs of the direct children of a process, including those that its other threads have started. */
export const listChildPids = (parent: number): readonly number[] => {
  try {
    const others = readdirSync(`/proc/${parent}/task`).filter((thread) => Number(thread) !== parent);
    return [
      ...readThreadChildren(parent, String(parent)),
      ...others.flatMap((thread) => readIfRunning(parent, thread)),
    ];
  } catch {
    return run('pgrep', ['-P', String(parent)])
      .split('\n')
      .filter(Boolean)
      .map(Number);
  }
};

const readThreadChildren = (pid: number, thread: string): number[] =>
  (readFileSync(`/proc/${pid}/task/${thread}/children`, 'utf8').match(/\d+/g) ?? []).map(Number);

const readIfRunning = (pid: number, thread: string): number[] => {
  try {
    return readThreadChildren(pid, thread);
  } catch {
    return [];
  }
};

const readCommandName = (pid: number): string => {
  try {
    return readFileSync(`/proc/${pid}/comm`, 'utf8').trim();
  } catch {
    return (
      run('ps', ['-o', 'comm=', '-p', String(pid)])
        .trim()
        .split('/')
        .at(-1) ?? ''
    );
  }
};

/** Returns the command line of a process, or an empty string if the process has exited. */
export const readCommandLine = (pid: number): string => run('ps', ['-ww', '-o', 'args=', '-p', String(pid)]).trim();

/**
 * Returns the resident memory of a process in bytes, or null if it is unavailable. Benchmarks call this often while
 * timing, so it starts a subprocess only if /proc has no value.
 */
export const residentBytes = (pid: number): number | null => {
  const fromProc = readRssFromProc(pid);
  if (fromProc !== null) return fromProc;
  const kilobytes = run('ps', ['-o', 'rss=', '-p', String(pid)]).trim();
  return /^\d+$/.test(kilobytes) ? Number(kilobytes) * 1024 : null;
};

/** Returns the anonymous memory of all Node.js processes in a process tree, in bytes. Requires Linux. */
export const nodeAnonymousBytes = (pid: number): number => {
  const children = listChildPids(pid).reduce((sum, child) => sum + nodeAnonymousBytes(child), 0);
  try {
    if (readlinkSync(`/proc/${pid}/exe`) !== process.execPath) return children;
    return children + 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0);
  } catch {
    return children;
  }
};

const readRssFromProc = (pid: number): number | null => {
  try {
    const kilobytes = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1];
    return kilobytes === undefined ? null : Number(kilobytes) * 1024;
  } catch {
    return null;
  }
};

const run = (command: string, args: readonly string[]): string => {
  try {
    return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  } catch {
    return '';
  }
};
