/** What the machines of a node need of its other parts. Types only. */
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qemu } from '@quorate/qemu/probe';
import type { QemuProcess } from '@quorate/qemu/process';
import type { AgentHere } from '../here';
import type { Records } from './record';

/** `name`: of this run, and of its unit where there is a systemd. */
export type ClaimedProcess = QemuProcess & { readonly name: string; readonly dir: string };

/** The right to run a machine that has `ha`. */
export type Claims = {
  /** Its process holds the disks and has run nothing. The guest runs when this resolves; when it throws, the process is ended. */
  readonly hold: (spec: VmSpec, process: ClaimedProcess, signal: AbortSignal) => Promise<void>;
  /** An agent that began anew has found it running. */
  readonly resume: (spec: VmSpec, process: ClaimedProcess) => void;
  /** Its process is gone, whether or not it ever held a claim. Must not wait for a replica. */
  readonly release: (spec: VmSpec) => Promise<void> | void;
};

export type MachineNeeds = {
  /** Null: this host has none. */
  readonly qemu: Qemu | null;
  readonly pathOf: (volume: Volume) => string;
  /** Creates a volume from what `fill` writes to `path`, and flushes it to disk. Throws POOL_FULL. */
  readonly makeVolume: (volume: Volume, fill: (path: string) => Promise<void>) => Promise<void>;
  readonly removeVolume: (volume: Volume) => Promise<void>;
  /** Brings the VM's cloud-init seed in line with its NICs. */
  readonly updateSeed: (spec: VmSpec, signal: AbortSignal) => Promise<void>;
  readonly networks: {
    /** Before each process, which runs in `dir`. It opens all that its arguments name as the agent's user. */
    readonly connect: (
      spec: VmSpec,
      where: { readonly dir: string; readonly uid: null },
      signal: AbortSignal,
    ) => Promise<{ readonly args: readonly string[] }>;
    /** After each, also one that never began. */
    readonly release: (spec: VmSpec) => Promise<void> | void;
    readonly counters: (spec: VmSpec) => Promise<Traffic> | Traffic;
  };
  /** Without them a machine with `ha` is not started. */
  readonly claims?: Claims;
  readonly launcher: Launcher;
};
type Traffic = { readonly receivedBytes: number; readonly sentBytes: number };

/** What each machine is given. `boot` changes when all processes of the host have ended. */
export type Surroundings = MachineNeeds &
  Pick<AgentHere, 'logger' | 'clock' | 'signal' | 'ask'> & {
    readonly records: Records;
    readonly boot: string;
    /** The runs of all machines. */
    readonly runs: () => readonly { readonly name: string; readonly startOrder: number }[];
  };
