/**
 * Defines how QEMU and helper processes are started so that they outlive the agent, and implements this with detached
 * processes. `unit-launcher.ts` implements it with systemd units.
 */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/vms/vm';
import { execDetached } from '@quorate/kit/exec-detached';
import { FILES } from './arguments';
import { formatExitRecord, toExit } from './exit-report';
import { confinementArguments, type GuestUsers } from './guest-users';

/** What the sandbox of a QEMU process allows: no networking, only TAP devices, or also IP sockets on the host. */
export const NETWORK_ACCESS_LEVELS = ['none', 'tap', 'ip'] as const;
export type NetworkAccess = (typeof NETWORK_ACCESS_LEVELS)[number];

/** What a QEMU process may use in addition to its directory and KVM. The default of each field allows nothing. */
type Sandbox = {
  readonly network?: NetworkAccess;
  readonly writablePaths?: readonly string[];
  /** Files in /dev, or device classes such as `char-usb_device`. */
  readonly hostDevices?: readonly string[];
};

export type LaunchOptions = {
  readonly spec: VmSpec;
  /** A name that is unique to this run of the VM. */
  readonly name: string;
  readonly dir: string;
  /** The command line. It ends with QEMU's arguments, so the launcher can append more. */
  readonly command: readonly string[];
  readonly sandbox: Sandbox;
  /** The runs of other VMs, which determine the order of shutdown. */
  readonly others: readonly { readonly name: string; readonly project: string; readonly startOrder: number }[];
  /** If true, a host shutdown stops QEMU without waiting for the guest to shut down. */
  readonly isDisposable?: boolean;
  /** Aborts a start that still waits for the service manager. No process is left then. */
  readonly signal: AbortSignal;
};

/**
 * A helper process for VMs, such as the HA watchdog or a TPM emulator. `name` is one or two hyphenated words for the
 * unit name. `mayKill` allows the helper to send signals to QEMU.
 */
export type Helper = {
  readonly name: string;
  readonly file: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly logPath: string;
  readonly mayKill?: boolean;
  /** Lets the helper open IP sockets on the host. */
  readonly usesNetwork?: boolean;
  /** The path of a device that the helper may write to. */
  readonly device?: string;
  /** The program switches to an unprivileged user itself, and writes no files after that. */
  readonly changesUser?: boolean;
  /** Lets the helper read the files in /usr/lib/modules. It still cannot load a module. */
  readonly readsKernelModules?: boolean;
};

export type Launcher = {
  /** Null if VMs must run as the daemon's user. */
  readonly users: GuestUsers | null;
  /** Returns what the sandbox allows for the lifetime of a process that requires this access. Default: `ip`. */
  readonly getNetworkAccess?: (required: NetworkAccess) => NetworkAccess;
  /**
   * Starts a helper and returns its PID, or 0 if it has already exited. The helper runs unprivileged as the agent's
   * user, and writes only to `cwd`.
   */
  readonly helper: (helper: Helper) => Promise<number>;
  /** Starts QEMU and returns its PID, or 0 if it has already exited. */
  readonly launch: (launch: LaunchOptions) => Promise<number>;
  /** Returns true while the service manager shuts the host down. If this is missing, a shutdown is not detected. */
  readonly isHostStopping?: () => Promise<boolean>;
  /** Sends SIGKILL without waiting for the exit. */
  readonly kill: (run: { readonly name: string; readonly pid: number }) => Promise<void>;
};

/**
 * Creates a launcher that starts each process in its own session. Use it only if no service manager kills the agent's
 * children.
 * @param users - Requires a daemon that can change users (`canChangeUser`).
 */
export const detachedLauncher = (searchPath: string, users: GuestUsers | null = null, qemuVersion = ''): Launcher => ({
  users,
  helper: ({ file, args, cwd, logPath }) =>
    execDetached(file, args, { cwd, env: { PATH: searchPath }, logFile: logPath }),
  launch: ({ spec, name, dir, command: [file = '', ...args] }) => {
    // The VM's user must reach the sockets in its working directory. The parent directory keeps all other users out.
    if (users !== null) chmodSync(dir, 0o711);
    return execDetached(file, [...args, ...confinementArguments(users?.forVm(spec.id) ?? null, qemuVersion)], {
      cwd: dir,
      env: { PATH: searchPath },
      logFile: join(dir, FILES.log),
      exitLine: (status, signal) => formatExitRecord(name, toExit(status, signal)),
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
