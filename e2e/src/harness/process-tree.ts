import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Process ids of the direct children of a process whose command is `name`, but for one that is only asked for its version. */
export const childrenNamed = (parent: number, name: string): readonly number[] =>
  childrenOf(parent).filter((child) => commandOf(child) === name && !isAskedForVersion(child));

/** One that has ended meanwhile has no arguments. */
const isAskedForVersion = (pid: number): boolean => {
  try {
    return /^$|--version/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
  } catch {
    return false;
  }
};

export const childrenOf = (parent: number): readonly number[] => {
  try {
    return readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8')
      .trim()
      .split(/\s+/)
      .filter(Boolean)
      .map(Number);
  } catch {
    return run('pgrep', ['-P', String(parent)])
      .split('\n')
      .filter(Boolean)
      .map(Number);
  }
};

const commandOf = (pid: number): string => {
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

/** The command line of a process; empty when it is gone. */
export const argumentsOf = (pid: number): string => run('ps', ['-ww', '-o', 'args=', '-p', String(pid)]).trim();

/** Resident memory of a process in bytes; null when the system does not tell. Asked for often while times are measured: starts a process only without /proc. */
export const residentBytes = (pid: number): number | null => {
  const known = residentInProc(pid);
  if (known !== null) return known;
  const kilobytes = run('ps', ['-o', 'rss=', '-p', String(pid)]).trim();
  return /^\d+$/.test(kilobytes) ? Number(kilobytes) * 1024 : null;
};

const residentInProc = (pid: number): number | null => {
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
