/** The rules for a VM whose disks are still being copied from a backup. The functions are pure. */

import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { getOwnedVolumes, includesVolume, type RestoreReport, type VmSpec, type Volume } from '../vms/vm';
import { getAttachedDisks, type SlottedDisk } from '../vms/vm-disks';

type Request = { readonly id: string; readonly backup: string; readonly copyFirst?: boolean | undefined };

/**
 * Returns the field `restore` for a VM that gets these disks from a backup, or undefined if all of them are copied
 * before the VM can start.
 */
export const planInstantRestore = (spec: VmSpec, { id, backup, copyFirst }: Request): VmSpec['restore'] => {
  const slots = getAttachedDisks(spec).map(({ slot }) => slot);
  return copyFirst || slots.length === 0 ? undefined : { id, backup, slots };
};

/** Returns the disks that the VM's instant restore copies in the background. Some may already be complete. */
export const getRestoringDisks = (spec: VmSpec): SlottedDisk[] =>
  getAttachedDisks(spec).filter(({ slot }) => spec.restore?.slots.includes(slot));

/** Returns the volumes that an in-place restore has replaced, and keeps until its copy is complete. */
export const getKeptVolumes = (spec: VmSpec): Volume[] => {
  const previous = spec.restore?.previous;
  const volumes = previous === undefined ? [] : getOwnedVolumes({ ...previous, seed: null });
  return volumes.filter((volume) => !includesVolume(getOwnedVolumes(spec), volume));
};

/** Returns the volumes, including kept ones, that a VM no longer needs after its spec has changed. */
export const listReleasedVolumes = (before: VmSpec, after: VmSpec): Volume[] => {
  const listAll = (spec: VmSpec) => [...getOwnedVolumes(spec), ...getKeptVolumes(spec)];
  return listAll(before).filter((volume) => !includesVolume(listAll(after), volume));
};

/**
 * Rejects an operation that reads, changes or moves the VM's disks as a whole.
 *
 * @throws AppError `VM_BUSY`, which a job retries.
 */
export const requireRestoreComplete = ({ name, restore }: Pick<VmSpec, 'name' | 'restore'>): void => {
  if (restore === undefined) return;
  throw new AppError('VM_BUSY', {
    message: `VM ${name} is still being restored, and this operation requires complete disks`,
    hint: advice`Wait for the copy with ${step('wait-for-vm-restore', name)}, and retry.`,
    data: { isFinal: false },
  });
};

/** Returns a sentence about the progress of an instant restore, for the CLI and the dashboard. */
export const describeRestore = ({ state, percent, detail }: Omit<RestoreReport, 'id'>): string => {
  const reason = detail === null ? '' : `: ${detail}`;
  if (state === 'copying') return `Copying the disks from the backup (${percent}%).`;
  if (state === 'failed') return `The copy cannot finish (${percent}%)${reason}.`;
  return `The copy of the disks is waiting (${percent}%)${reason || ': connecting to the backup repository'}.`;
};
