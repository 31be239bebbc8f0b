/**
 * Keeps the dirty bitmaps of a stopped VM's disks in the VM's directory. For each disk, an otherwise empty qcow2 image
 * holds the bitmaps, and an index says for which state of the disk's file they are valid. Without its index, an image
 * means nothing. A failure here only causes a full read. See "Changed blocks" in ../backups/DESIGN.md.
 */
import { constants, existsSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_DISKS, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { getAttachedDisks, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { chmod, open } from '@quorate/kit/isolated-fs';
import { diskNode } from '@quorate/qemu/arguments';
import {
  exportBitmaps,
  GRANULARITY_BYTES,
  importBitmaps,
  listTrackingNames,
  planTracking,
  queryBlockNodes,
  type TrackedBackup,
} from '@quorate/qemu/backup/bitmaps';
import { validateDiskHeader } from '@quorate/qemu/disk-header';
import { createDiskTool } from '@quorate/qemu/disk-tool';
import type { Qmp } from '@quorate/qemu/qmp';
import * as z from 'zod';
import type { ActiveRun, ExportedBitmaps } from './active-run';
import type { VmContext } from './deps';
import type { DeviceVm } from './devices/device';

/** `dir` is the VM's directory. */
type Store = {
  readonly context: Pick<VmContext, 'getDriver' | 'getPath' | 'logger' | 'searchPath' | 'signal'>;
  readonly dir: string;
};

/** A stop and a start wait at most this long for each step. */
const TIMEOUT_MS = 10_000;
const ALL_SLOTS = Array.from({ length: MAX_DISKS }, (_, slot) => slot);
// @stored node/vms/bitmaps
export const IndexSchema = z.object({ v: z.literal(1), stamp: z.string(), names: z.array(z.string()) });
type Index = z.infer<typeof IndexSchema>;
const ShutdownSchema = z.object({ status: z.literal('shutdown') });

const getImageName = (slot: number): string => `bitmaps-${slot}.qcow2`;
const getIndexPath = (dir: string, slot: number): string => join(dir, `bitmaps-${slot}.json`);

const logFailure =
  ({ context, dir }: Store) =>
  (err: unknown): undefined => {
    context.logger.warn({ dir, err }, "failed to keep a disk's changed blocks; the next backup reads the whole disk");
    return undefined;
  };

/**
 * Returns a text that changes with every write to a volume, by any program on any host. Returns null for a volume that
 * is not a file, because Ceph has no such information.
 */
const readStamp = async ({ context }: Store, volume: Volume): Promise<string | null> => {
  if (!context.getDriver(volume.pool).capabilities.storesFiles) return null;
  const read = async (): Promise<string> => {
    // Opening the file makes an NFS client ask its server for the attributes.
    const file = await open(context.getPath(volume), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      // A power failure must not take the file back to a state before its stamp.
      await file.sync();
      const { ino, size, mtimeMs, ctimeMs } = await file.stat();
      return [volume.pool.name, volume.name, ino, size, mtimeMs, ctimeMs].join(' ');
    } finally {
      await file.close();
    }
  };
  return raceAbort(read(), withTimeout(undefined, TIMEOUT_MS));
};

const readIndex = async ({ dir }: Store, slot: number): Promise<Index | null> => {
  try {
    const text = await readFileIfExists(getIndexPath(dir, slot));
    return text === null ? null : IndexSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};

/** Validates and flushes an image that QEMU may have written, and then makes it count. */
const writeIndex = async ({ dir }: Store, slot: number, index: Index): Promise<void> => {
  const name = getImageName(slot);
  const path = join(dir, name);
  if ((await validateDiskHeader({ path, name, format: 'qcow2' })) !== null) return;
  const file = await open(path, 'r');
  await file.sync().finally(() => file.close());
  await writeFileAtomic(getIndexPath(dir, slot), JSON.stringify(index));
};

const createImage = async ({ context, dir }: Store, slot: number, sizeBytes: number): Promise<void> => {
  const path = join(dir, getImageName(slot));
  await createDiskTool(context.searchPath).create({ path, format: 'qcow2', sizeBytes, base: null }, context.signal);
  // QEMU opens the file after it has changed its user. Other users cannot reach the VM's directory.
  await chmod(path, 0o666);
};

/** Durably discards the stored bitmaps of these disks. Call this before you change a disk. Throws system errors. */
export const discardStoredBitmaps = async (dir: string, slots: readonly number[]): Promise<void> => {
  for (const path of slots.map((slot) => getIndexPath(dir, slot))) if (existsSync(path)) await removeFile(path);
};

/** Has QEMU copy its bitmaps to files, once the guest has shut down. Never rejects. */
export const exportBitmapsAtShutdown = async (vm: Store, activeRun: ActiveRun): Promise<void> => {
  const { qmp, run } = activeRun;
  if (qmp === null) return;
  const exported: ExportedBitmaps[] = [];
  let hasResumed = false;
  const exportAll = async (): Promise<readonly ExportedBitmaps[]> => {
    // A reset can still resume the guest, whose writes the files would then miss.
    qmp.listen((event) => {
      if (event !== 'RESUME') return;
      hasResumed = true;
      exported.length = 0;
    });
    if (!ShutdownSchema.safeParse(await qmp.run('query-status')).success) return [];
    const nodes = await queryBlockNodes(qmp);
    for (const { slot, volume } of getAttachedDisks(run.spec)) {
      const node = nodes.find((entry) => entry['node-name'] === diskNode(slot));
      const names = node === undefined ? [] : listTrackingNames(node);
      // QEMU has flushed the disk and still has its lock, so the stamp and the bitmaps describe the same content.
      const stamp = names.length === 0 ? null : await readStamp(vm, volume);
      if (node === undefined || stamp === null) continue;
      await createImage(vm, slot, node.image['virtual-size']);
      await exportBitmaps(qmp, { node: diskNode(slot), file: getImageName(slot), names });
      if (!hasResumed) exported.push({ slot, stamp, names });
    }
    return exported;
  };
  activeRun.bitmapExport ??= raceAbort(exportAll(), withTimeout(undefined, TIMEOUT_MS)).catch((error: unknown) => {
    logFailure(vm)(error);
    return [];
  });
  await activeRun.bitmapExport;
};

/** Makes the exported bitmaps of a process count, after that process has exited. */
export const storeExportedBitmaps = async (vm: DeviceVm): Promise<void> => {
  for (const { slot, stamp, names } of (await vm.activeRun?.bitmapExport) ?? [])
    await writeIndex(vm, slot, { v: 1, stamp, names: [...names] });
};

/**
 * Removes the stored bitmaps before a process starts, so that a crash of that process leaves none behind.
 *
 * @returns A function that gives the bitmaps to the process before its guest runs, or null if there are none.
 */
export const takeStoredBitmaps = async (
  vm: Store,
  { spec, isIncoming }: { readonly spec: VmSpec; readonly isIncoming: boolean },
): Promise<((qmp: Qmp) => Promise<void>) | null> => {
  const stored: (SlottedDisk & Index)[] = [];
  for (const disk of isIncoming ? [] : getAttachedDisks(spec)) {
    const index = await readIndex(vm, disk.slot);
    if (index !== null) stored.push({ ...disk, ...index });
  }
  await discardStoredBitmaps(vm.dir, ALL_SLOTS);
  if (stored.length === 0) return null;
  return async (qmp) => {
    // The process has locked its disks, so nothing can change them after this comparison.
    for (const { slot, volume, stamp, names } of stored)
      await readStamp(vm, volume)
        .then(async (current) => {
          if (current === stamp) await importBitmaps(qmp, { node: diskNode(slot), file: getImageName(slot), names });
        })
        .catch(logFailure(vm));
  };
};

/**
 * Returns the stored bitmaps of a stopped VM's disk, or null if its pool cannot have any. The caller must hold the disk
 * open, so that nothing can change it. `names` is empty if the disk has changed since its bitmaps were stored.
 */
export const openStoredBitmaps = async (vm: Store, { slot, volume }: SlottedDisk, sizeBytes: number) => {
  const stamp = await readStamp(vm, volume).catch(logFailure(vm));
  if (typeof stamp !== 'string') return null;
  const index = await readIndex(vm, slot);
  const names = index?.stamp === stamp ? index.names : [];
  const path = join(vm.dir, getImageName(slot));
  const track = async (backup: TrackedBackup): Promise<void> => {
    const { searchPath, signal } = vm.context;
    const tool = createDiskTool(searchPath);
    const { added, removed } = planTracking(names, backup);
    await discardStoredBitmaps(vm.dir, [slot]);
    if (names.length === 0) await createImage(vm, slot, sizeBytes);
    for (const name of removed) await tool.setBitmap(path, { name, granularityBytes: null }, signal);
    await tool.setBitmap(path, { name: added, granularityBytes: GRANULARITY_BYTES }, signal);
    await writeIndex(vm, slot, { v: 1, stamp, names: [added, ...names.filter((name) => !removed.includes(name))] });
  };
  return {
    names,
    /** The qcow2 image that has the bitmaps. */
    path,
    /** Makes a backup of the disk's current content the parent of the next backup. Never rejects. */
    commit: (backup: TrackedBackup): Promise<void> => track(backup).catch(logFailure(vm)),
  };
};
