/** How a QEMU comes to run apart from the agent, and how it is killed. */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/compute/vm';
import { execDetached } from '@quorate/kit/exec-detached';
import { FILES } from './arguments';
import { exitOf, exitRecord } from './exit-report';
import { confinementArguments, type GuestUsers } from './guest-users';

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
  /** The program switches to an unprivileged user itself, and writes no files after that. */
  readonly changesUser?: boolean;
};

export type Launcher = {
  /** Null if VMs and the switch must run as the daemon's user. */
  readonly users: GuestUsers | null;
  /** Resolves to its pid; 0 when it has ended already. It is the agent's user, without privileges, and writes in `cwd` alone. */
  readonly helper: (helper: Helper) => Promise<number>;
  /** Resolves to its pid; 0 when it has ended already. */
  readonly launch: (launch: Launch) => Promise<number>;
  /** Does not wait for its end. */
  readonly kill: (run: { readonly name: string; readonly pid: number }) => Promise<void>;
};

/**
 * As a process in a session of its own: where no service manager ends all that the agent has started.
 *
 * @param users - Requires a daemon that can change users (`canChangeUser`).
 */
export const detachedLauncher = (searchPath: string, users: GuestUsers | null = null, qemuVersion = ''): Launcher => ({
  users,
  helper: ({ file, args, cwd, logPath }) =>
    execDetached(file, args, { cwd, env: { PATH: searchPath }, logFile: logPath }),
  launch: ({ spec, name, dir, command: [file = '', ...args] }) => {
    // The VM's user must reach the sockets in its working directory. The parent directory keeps all other users out.
    if (users !== null) chmodSync(dir, 0o711);
    return execDetached(file, [...args, ...confinementArguments(users?.ofVm(spec.id) ?? null, qemuVersion)], {
      cwd: dir,
      env: { PATH: searchPath },
      logFile: join(dir, FILES.log),
      exitLine: (status, signal) => exitRecord(name, exitOf(status, signal)),
    });
  },
  kill: async ({ pid }) => {
    try {
      process.kill(pid, 'SIGKILL');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  },
});
