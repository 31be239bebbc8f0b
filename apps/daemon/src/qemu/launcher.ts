/** How a QEMU comes to run apart from the agent, and how it is killed. */
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/compute/vm';
import { execDetached } from '../kit/exec-detached';
import { FILES } from './arguments';
import { exitOf, exitRecord } from './exit-report';

export type Launch = {
  readonly spec: VmSpec;
  /** Of this one run. */
  readonly name: string;
  readonly dir: string;
  /** Ends with QEMU's arguments: more may be added. */
  readonly command: readonly string[];
  /** Files that it writes, outside of its directory. */
  readonly disks: readonly string[];
  /** Runs of other machines. */
  readonly others: readonly { readonly name: string; readonly startOrder: number }[];
  /** Aborts a start that still waits for the service manager. No process is left then. */
  readonly signal: AbortSignal;
};

/** A program that machines need beside them. `name`: a word or two with hyphens, for its unit. `mayKill`: it may send signals to a QEMU. */
export type Helper = {
  readonly name: string;
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly logPath: string;
  readonly mayKill?: boolean;
};

export type Launcher = {
  /** Resolves to its pid; 0 when it has ended already. It is the agent's user, without privileges, and writes in `cwd` alone. */
  readonly helper: (helper: Helper) => Promise<number>;
  /** Resolves to its pid; 0 when it has ended already. */
  readonly launch: (launch: Launch) => Promise<number>;
  /** Does not wait for its end. */
  readonly kill: (run: { readonly name: string; readonly pid: number }) => Promise<void>;
};

/** As a process in a session of its own: where no service manager ends all that the agent has started. */
export const detachedLauncher = (searchPath: string): Launcher => ({
  helper: ({ file, args, cwd, logPath }) => execDetached(file, args, { cwd, env: { PATH: searchPath }, logFile: logPath }),
  launch: ({ name, dir, command: [file = '', ...args] }) =>
    execDetached(file, [...args, '-sandbox', 'on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny'], {
      cwd: dir,
      env: { PATH: searchPath },
      logFile: join(dir, FILES.log),
      exitLine: (status, signal) => exitRecord(name, exitOf(status, signal)),
    }),
  kill: async ({ pid }) => {
    try {
      process.kill(pid, 'SIGKILL');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  },
});
