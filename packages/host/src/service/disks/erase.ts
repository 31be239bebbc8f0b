/** The only code that erases a disk on which the host service has no file system. */

import { open } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import type { DiskSelection, DiskUse, OldStorageKind } from '@quorate/core/hosts/disks';
import { advice, step } from '@quorate/core/steps/advice';
import { requireNoBackupsOn } from './backups';
import { type BlockDisk, getDevicePaths } from './block-devices';
import { type ClaimedDisk, claimDisk, findOtherUses, type OwnedStorage } from './inspect';
import { run } from './programs';
import type { ReservedDisks } from './reserved-disks';

export type EraseHost = {
  readonly listDisks: () => Promise<readonly BlockDisk[]>;
  readonly owned: OwnedStorage;
  readonly reserved: ReservedDisks;
};
type EraseRequest<T> = EraseHost & {
  readonly selections: readonly DiskSelection[];
  /** The kinds of storage that the user has agreed to destroy. Only `wipe.ts` sets this, after its own checks. */
  readonly destroy?: readonly OldStorageKind[];
  /** Runs after all checks have passed. If it throws, no disk is erased. */
  readonly beforeErase: (disks: readonly BlockDisk[]) => Promise<void>;
  /** Receives the blank disks. Their paths cannot refer to other disks until it returns. */
  readonly use: (disks: readonly BlockDisk[]) => Promise<T>;
};

/**
 * Removes all signatures from the selected disks. Erases none of them unless all pass the checks.
 *
 * @throws AppError `NOT_FOUND`, `DISK_IN_USE`, `DISK_CHANGED`, `DISK_HAS_BACKUPS` or `HOST_COMMAND_FAILED`.
 */
export const withErasedDisks = async <T>(request: EraseRequest<T>): Promise<T> => {
  // The search has to mount the file systems, which a claim would prevent. The disks are therefore checked twice.
  const signatures = await withClaims(request, async (claimed) => claimed.flatMap((entry) => entry.signatures));
  await requireNoBackupsOn(signatures);
  // The kernel gives a device's name to no other disk while the device is open.
  const pins: Awaited<ReturnType<typeof open>>[] = [];
  try {
    const disks = await withClaims(request, async (claimed) => {
      const selected = claimed.map(({ disk }) => disk);
      for (const { kname } of selected) pins.push(await open(kname, 'r'));
      await request.beforeErase(selected);
      // Without --force, wipefs would fail because of our own claim.
      for (const disk of selected) await run('wipefs', ['--all', '--force', ...getDevicePaths(disk).toReversed()]);
      return selected;
    });
    for (const disk of disks) if (getDevicePaths(disk).length > 1) await dropPartitions(disk.kname);
    return await request.use(disks);
  } finally {
    await Promise.all(pins.map((pin) => pin.close()));
  }
};

/** Makes the kernel forget the erased partitions. That fails while udev examines one of them after the erase. */
const dropPartitions = async (path: string, attempts = 5): Promise<unknown> => {
  await run('udevadm', ['settle']).catch(() => undefined);
  return run('blockdev', ['--rereadpt', path]).catch((error: unknown) =>
    attempts > 1 ? dropPartitions(path, attempts - 1) : Promise.reject(error),
  );
};

const withClaims = async <T>(
  { selections, listDisks, owned, reserved, destroy = [] }: Omit<EraseRequest<T>, 'beforeErase' | 'use'>,
  use: (claimed: readonly ClaimedDisk[]) => Promise<T>,
): Promise<T> => {
  const claimed: ClaimedDisk[] = [];
  try {
    const disks = await listDisks();
    const otherUses = await findOtherUses(reserved);
    for (const { id, fingerprint } of selections) {
      const disk = findDisk(disks, id);
      const result = await claimDisk(disk, owned, { otherUses, destroy });
      if ('kind' in result) throw inUseError(disk, result);
      claimed.push(result);
      if (result.fingerprint !== fingerprint) throw changedError(id);
    }
    // Another disk could have taken a path between the list and the claim.
    const current = await listDisks();
    for (const { disk } of claimed)
      if (current.find(({ id }) => id === disk.id)?.kname !== disk.kname) throw changedError(disk.id);
    return await use(claimed);
  } finally {
    await Promise.all(claimed.map(({ claim }) => claim.close()));
  }
};

/** Throws `NOT_FOUND` if no disk has the ID. */
export const findDisk = (disks: readonly BlockDisk[], id: string): BlockDisk => {
  const disk = disks.find((candidate) => candidate.id === id);
  if (disk !== undefined) return disk;
  throw new AppError('NOT_FOUND', {
    message: `the host has no disk with the ID ${id}`,
    hint: advice`Run ${step('show-host-disks')} to list the disks.`,
  });
};

export const inUseError = ({ id, kname }: BlockDisk, { kind, message }: DiskUse): AppError =>
  new AppError('DISK_IN_USE', { message: `disk ${id} (${kname}) ${message}`, data: { use: kind } });

export const changedError = (id: string): AppError =>
  new AppError('DISK_CHANGED', { message: `disk ${id} has changed since it was listed, so it was not erased` });
