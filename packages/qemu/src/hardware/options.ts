/**
 * Formats QEMU options. QEMU treats a comma as an option separator, so paths are passed only as JSON. Options that do
 * not accept JSON use fixed file names relative to QEMU's working directory.
 */

import type { VmSpec } from '@quorate/core/vms/vm';

/** The properties of a device or block node, as the command line and QMP both take them. */
export type Properties = Readonly<Record<string, unknown>>;

/** What the board of a VM is built from. */
export type HardwareInput = {
  readonly spec: VmSpec;
  readonly accel: 'kvm' | 'tcg';
  /** The QEMU machine type, or null for the latest. Saved or migrated memory requires the type on which it ran. */
  readonly machineType: string | null;
};

/** Formats an option whose value is JSON. Undefined properties are left out. */
export const jsonOption = (option: string, value: Properties): string[] => [option, JSON.stringify(value)];

export const deviceOption = (properties: Properties): string[] => jsonOption('-device', properties);

/** An I/O error pauses the guest, and the request is retried when the guest resumes. */
export const PAUSE_ON_DISK_ERROR = { werror: 'stop', rerror: 'stop' } as const;
