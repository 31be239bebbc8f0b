/**
 * The memory size of a VM's QEMU process, which can be 8 KiB more than the VM's configured memory.
 *
 * Under emulation (TCG), QEMU before 9.0 can miss a guest's writes during a live migration and still report success.
 * Its fast path for reading the dirty bitmap does not reset the emulated TLB, so later writes to a page that was
 * already sent go unnoticed. The fast path is used for memory blocks whose size is a multiple of 64 pages.
 * Source: `cpu_physical_memory_sync_dirty_bitmap` in QEMU's include/exec/ram_addr.h, fixed in March 2024.
 */

import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { pluralize } from '../text/format';
import { compareNatural } from '../text/natural-order';
import { MIB } from '../units';
import type { SnapshotMemory, VmSpec } from './vm';

/** A node's QEMU. `version` is QEMU's version, for example "7.2.22". */
type Emulator = { readonly accel: 'kvm' | 'tcg'; readonly version: string };

const FIRST_FIXED_VERSION = '9.0.0';
const FAST_PATH_ALIGNMENT_BYTES = 64 * 4_096;
/** QEMU rounds the memory size up to a multiple of 8 KiB, so this is the smallest possible padding. */
const PADDING_BYTES = 8 * 1_024;

/** Why a guest is paused while its memory is copied, for users. */
export const MIGRATION_PAUSE_REASON =
  'QEMU before 9.0 can lose memory writes during a live migration without KVM; a stop and a start avoid this pause, except with Secure Boot';

/** Whether a QEMU process with this much guest memory must be paused before its memory is migrated. */
export const mustPauseToMigrate = ({ accel, version }: Emulator, memoryBytes: number): boolean =>
  accel === 'tcg' && compareNatural(version, FIRST_FIXED_VERSION) < 0 && memoryBytes % FAST_PATH_ALIGNMENT_BYTES === 0;

/**
 * The memory size in bytes for a VM that boots: the configured size, padded if that makes live migration safe.
 *
 * A VM with Secure Boot gets no padding, and is paused for migrations instead, because its firmware expects the
 * configured size.
 */
export const bootMemoryBytes = (
  emulator: Emulator,
  { memoryBytes, secureBoot = false }: Pick<VmSpec, 'memoryBytes' | 'secureBoot'>,
): number => (!secureBoot && mustPauseToMigrate(emulator, memoryBytes) ? memoryBytes + PADDING_BYTES : memoryBytes);

/** A memory size in bytes without padding. Configured sizes are whole MiB. */
export const withoutPadding = (memoryBytes: number): number => memoryBytes - (memoryBytes % MIB);

/** Every memory size in bytes that a process of a VM with this configured size can have, on any node. */
export const possibleMemorySizes = (configuredBytes: number): readonly number[] => {
  const unpadded = withoutPadding(configuredBytes);
  return [unpadded, unpadded + PADDING_BYTES];
};

/**
 * Returns the size limit for the saved memory of a snapshot. A page that the guest changes during the save is written
 * again, so the guest is paused after `pauseAtBytes`. The rest of `maxBytes` fits all memory and device state.
 */
export const getSavedMemoryLimits = (memoryBytes: number): { pauseAtBytes: number; maxBytes: number } => {
  const mebibytes = withoutPadding(memoryBytes) / MIB;
  return { pauseAtBytes: (Math.ceil(1.4 * mebibytes) + 16) * MIB, maxBytes: (Math.ceil(2.5 * mebibytes) + 64) * MIB };
};

/** Throws `VM_STATE` if a VM's vCPU count or memory size was edited since a snapshot saved its memory. */
export const requireSameSize = (spec: VmSpec, snapshot: string, { cpus, sizeBytes }: SnapshotMemory): void => {
  if (cpus === spec.cpus && possibleMemorySizes(spec.memoryBytes).includes(sizeBytes)) return;
  const mebibytes = withoutPadding(sizeBytes) / MIB;
  const size = `${pluralize(cpus, 'vCPU')} and ${mebibytes} MiB of memory`;
  throw new AppError('VM_STATE', {
    message: `snapshot ${snapshot} includes memory, so VM ${spec.name} must have its earlier size of ${size}`,
    hint: advice`Change the size with ${step('edit-vm', spec.name, `--cpus ${cpus} --memory ${mebibytes}MiB`)}, and then revert the VM.`,
  });
};
