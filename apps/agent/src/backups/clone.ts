/** Copies the disks of a VM that may be running to the volumes of its clone, from a backup's point in time. */
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import type { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { getOwnedVolumes, getSlot, type VmDisk, type Volume } from '@quorate/core/vms/vm';
import { getAttachedDisks, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import type { NbdClient } from '@quorate/qemu/backup/nbd-client';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import type { DiskLocation } from '@quorate/qemu/disk-location';
import type * as z from 'zod';
import type { CallContext } from '../context';
import { type PoolEntry, withWriteLimit } from '../pools/driver';
import { type DiskContent, withCapture } from './capture';
import type { BackupContext } from './deps';

type Input = z.output<typeof backupCalls.clone.input>;
type Context = BackupContext & CallContext;

/** The unit in which the copy is compared with its base image and written. */
const BLOCK_BYTES = 256 * 1_024;

/** Implements `backupCalls.clone`. */
export const cloneVm = (backupContext: BackupContext, { id, to }: Input, call: CallContext) =>
  backupContext.vms.use({ id, fence: null }, call.signal, async (vm, signal) => {
    const context = { ...backupContext, ...call, signal };
    const { pools } = context;
    const volumes = getOwnedVolumes({ ...to, seed: null });
    const existing: Volume[] = [];
    for (const volume of volumes)
      if ((await pools.getDriver(volume.pool).fileSize(volume.name)) !== null) existing.push(volume);
    if (existing.length === volumes.length) return { wasFrozen: null };
    if (!isDeepStrictEqual(describeDisks(vm.spec.disks), describeDisks(to.disks)))
      throw new AppError('CONFLICT', {
        message: `the disks of VM ${vm.spec.name} were changed after the clone was requested`,
      });
    // The volumes of an interrupted attempt are from another instant.
    for (const { pool, name } of existing) await pools.getDriver(pool).remove(name);
    await pools.activation.requireNotFull(vm.spec);
    await context.vms.firmware.copy(vm, to);
    return withCapture(context, { vm, destination: null, isFull: true }, async (capture) => {
      for (const [index, disk] of getAttachedDisks(vm.spec).entries()) {
        const volume = to.disks[index]?.volume;
        if (volume !== undefined)
          await capture.withDisk(disk, (content) => copyDisk(context, content, { disk, volume }));
      }
      return { wasFrozen: capture.wasFrozen };
    });
  });

const describeDisks = (disks: readonly VmDisk[]) =>
  disks.map((disk, index) => [getSlot(disk, index), disk.sizeBytes, disk.image, disk.volume.pool.name]);

const findBase = async ({ pools }: Context, disk: SlottedDisk): Promise<PoolEntry | null> => {
  const driver = pools.getDriver(disk.volume.pool);
  if (!driver.capabilities.hasNativeClones) return resolveBacking(disk, pools.getPath);
  const name = (await driver.describe(disk.volume.name))?.base;
  return name ? { name, format: 'raw' } : null;
};

/** Creates `volume` on the same base image as `disk`, so that the copy takes no more space than its original. */
const copyDisk = async (
  context: Context,
  content: DiskContent,
  { disk, volume }: { readonly disk: SlottedDisk; readonly volume: Volume },
): Promise<void> => {
  const driver = context.pools.getDriver(volume.pool);
  const base = await findBase(context, disk);
  const needsBytes = Math.min(content.sizeBytes, (await driver.describe(disk.volume.name))?.sizeBytes ?? 0);
  const onPercent = (percent: number) => context.progress({ percent, message: `copying disk ${disk.slot}` });
  await withWriteLimit(driver, context.signal, (signal) => {
    const fill = (target: DiskLocation) =>
      withDiskServer({ ...context, signal }, { ...target, isWritable: true }, (copy) =>
        writeDifferences(content, copy, onPercent),
      );
    return driver.createDisk({ ...volume, sizeBytes: content.sizeBytes, base, needsBytes, fill }, signal);
  });
};

const writeDifferences = async (source: DiskContent, copy: NbdClient, onPercent: (percent: number) => void) => {
  const isListed = new Uint8Array(Math.ceil(source.sizeBytes / BLOCK_BYTES));
  // The copy shows the data of the base image, also where the guest has discarded that data.
  for (const extents of [source.allocated ?? [{ offset: 0, length: source.sizeBytes }], copy.listExtents()])
    for await (const { offset, length } of extents)
      isListed.fill(1, Math.floor(offset / BLOCK_BYTES), Math.ceil((offset + length) / BLOCK_BYTES));
  const blockCount = isListed.reduce((sum, value) => sum + value, 0);
  const sourceBuffer = Buffer.alloc(BLOCK_BYTES);
  const copyBuffer = Buffer.alloc(BLOCK_BYTES);
  let doneCount = 0;
  for (let block = isListed.indexOf(1); block >= 0; block = isListed.indexOf(1, block + 1)) {
    const offset = block * BLOCK_BYTES;
    const data = sourceBuffer.subarray(0, source.sizeBytes - offset);
    const current = copyBuffer.subarray(0, data.length);
    await Promise.all([source.read(data, offset), copy.read(current, offset)]);
    if (!data.equals(current)) await copy.write(data, offset);
    doneCount += 1;
    onPercent(Math.floor((100 * doneCount) / blockCount));
  }
};
