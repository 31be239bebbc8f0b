/**
 * Manages the child processes of the lab, drills and benchmarks. A process group tracks its children and kills any that
 * are still running when this process exits.
 *
 * Each child runs in its own session, so Ctrl-C reaches only this process, which then stops the children in order.
 * Children write directly to a log file, which outlives this process and cannot block as a full pipe would.
 */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export type ChildExit = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

export type Child = {
  readonly pid: number;
  readonly exited: Promise<ChildExit>;
  readonly exit: () => ChildExit | null;
  readonly signal: (signal: NodeJS.Signals) => void;
  /** Sends SIGTERM, then SIGKILL after `graceMs` (default 20,000). */
  readonly stop: (options?: { readonly graceMs?: number }) => Promise<ChildExit>;
  /** Returns everything that the process has written so far. */
  readonly output: () => string;
};

export type ChildOptions = {
  readonly command: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly logFile: string;
  /**
   * The signal that the kernel sends to the child when this process dies. SIGTERM lets lab replicas stop gracefully.
   */
  readonly deathSignal: 'SIGTERM' | 'SIGKILL';
};

export type ProcessGroup = {
  readonly start: (options: ChildOptions) => Child;
  /** Kills all remaining children and waits for them to exit. */
  readonly killAll: () => Promise<void>;
};

/** Creates an empty group of child processes. */
export const createProcessGroup = (): ProcessGroup => {
  const running = new Set<Child>();
  const onExit = () => {
    for (const child of running) child.signal('SIGKILL');
  };
  process.on('exit', onExit);
  return {
    start: (options) => {
      const child = startChild(options);
      running.add(child);
      void child.exited.then(() => running.delete(child));
      return child;
    },
    killAll: async () => {
      for (const child of running) {
        child.signal('SIGCONT');
        child.signal('SIGKILL');
      }
      await Promise.all([...running].map((child) => child.exited));
      process.off('exit', onExit);
    },
  };
};

const startChild = (options: ChildOptions): Child => {
  mkdirSync(path.dirname(options.logFile), { recursive: true });
  const logOffset = existsSync(options.logFile) ? statSync(options.logFile).size : 0;
  const log = openSync(options.logFile, 'a');
  const [command = '', ...args] = withDeathSignal(options);
  const child = spawn(command, args, { env: options.env, stdio: ['ignore', log, log], detached: true });
  closeSync(log);
  let exit: ChildExit | null = null;
  const exited = new Promise<ChildExit>((resolve) => {
    child.once('error', () => resolve({ code: 127, signal: null }));
    child.once('exit', (code, signal) => resolve({ code, signal }));
  }).then((status) => {
    exit = status;
    return status;
  });
  const pid = child.pid ?? -1;
  const signal = (name: NodeJS.Signals) => {
    if (exit === null && pid > 0) sendSignal(pid, name);
  };
  return {
    pid,
    exited,
    exit: () => exit,
    signal,
    stop: async ({ graceMs = 20_000 } = {}) => {
      signal('SIGTERM');
      const done = new AbortController();
      const overdue = sleep(graceMs, 'overdue' as const, { signal: done.signal }).catch(() => 'done' as const);
      if ((await Promise.race([exited, overdue])) === 'overdue') signal('SIGKILL');
      const status = await exited;
      done.abort();
      return status;
    },
    output: () => readFileSync(options.logFile).subarray(logOffset).toString('utf8'),
  };
};

/** Wraps the command so that, on Linux, the kernel signals the child when this process dies for any reason. */
const withDeathSignal = (options: ChildOptions): readonly string[] => {
  if (process.platform !== 'linux') return options.command;
  return ['setpriv', '--pdeathsig', options.deathSignal, '--', ...options.command];
};

/** Sends a signal, and ignores the error if the process has already exited. */
export const sendSignal = (pid: number, signal: NodeJS.Signals): void => {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ESRCH')) throw error;
  }
};

/** Checks whether a process is running. A zombie process counts as exited. */
export const isAlive = (pid: number): boolean => {
  if (process.platform === 'linux') {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
      return !/^[ZX]/.test(stat.slice(stat.lastIndexOf(')') + 2));
    } catch {
      return false;
    }
  }
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
};
