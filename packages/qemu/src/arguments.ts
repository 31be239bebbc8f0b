/** The names that a VM's QEMU command line uses for its files and disks. `hardware/` builds the command line. */
import { haveDevicesChanged } from '@quorate/core/placement/devices';
import type { VmSpec } from '@quorate/core/vms/vm';
import { haveBootSettingsChanged } from '@quorate/core/vms/vm-settings';

/** The names of the files in a VM's directory. */
export const FILES = {
  monitor: 'qmp.sock',
  /** A QMP monitor for administrators and their tools. Each monitor serves one client, and the agent uses the first. */
  spareMonitor: 'qmp-spare.sock',
  /** The QMP monitor through which the agent passes files to QEMU. */
  fileMonitor: 'qmp-files.sock',
  serial: 'serial.sock',
  vnc: 'vnc.sock',
  /** The channel to the QEMU guest agent. */
  guestAgent: 'guest-agent.sock',
  incoming: 'incoming.sock',
  /** The NBD server from which QEMU reads the backup during an instant restore. */
  restoreSource: 'restore.sock',
  /** The monitor of the process that copies the disks of a stopped VM from its backup. */
  restoreMonitor: 'qmp-restore.sock',
  /** Contains the key of an RBD pool while a running QEMU opens a volume in that pool. */
  cephConfig: 'ceph.conf',
  consoleLog: 'console.log',
  /** QEMU's own output from its latest run. */
  log: 'qemu.log',
  pid: 'qemu.pid',
  /** A marker file that exists once a host shutdown has started to shut down the guest. */
  hostShutdownMarker: 'host-stops',
} as const;

/** Returns the QMP block node name of the disk in a slot. */
export const diskNode = (slot: number): string => `disk${slot}`;

/** Returns the block node of the backup from which the disk in a slot is being restored. */
export const restoreSourceNode = (slot: number): string => `restore-source${slot}`;

/** Returns the disk's node for a node that a backup has added to that disk. Any other name is returned unchanged. */
export const withoutBackupPrefix = (node: string): string => node.replace(/^backup-[a-z]+-/, '');

/** Returns true if a QEMU process that was started with one spec also matches the other spec. */
export const isSameVmConfig = (a: VmSpec, b: VmSpec): boolean =>
  a.cpus === b.cpus && a.memoryBytes === b.memoryBytes && !haveDevicesChanged(a, b) && !haveBootSettingsChanged(a, b);
