/** Provides the content of a VM's disks as of one instant, with the ranges that a backup has to read. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { PoolLocation, VmDisk } from '@quorate/core/vms/vm';
import { getAttachedDisks, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import { diskNode } from '@quorate/qemu/arguments';
import {
  type BlockNode,
  commitTracking,
  copyChanges,
  findParent,
  listTrackingNames,
  queryBlockNodes,
  startTracking,
  type TrackedBackup,
} from '@quorate/qemu/backup/bitmaps';
import { withDiskServer } from '@quorate/qemu/backup/disk-server';
import {
  openPointInTime,
  preparePointInTime,
  removePointInTime,
  startPointInTime,
} from '@quorate/qemu/backup/point-in-time';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { validateDiskHeader } from '@quorate/qemu/disk-header';
import type { Qmp } from '@quorate/qemu/qmp';
import type { DiskSource } from '@quorate/restic/snapshot-writer';
import * as z from 'zod';
import type { LockedVm } from '../vms/service';
import { openStoredBitmaps } from '../vms/stored-bitmaps';
import { type BackupContext, LOCAL_POOL_LOCATION } from './deps';
import { planScratchBytes, type Scratch, withScratchLimit } from './scratch-limit';

export type DiskContent = Omit<DiskSource, 'name' | 'onProgress'>;
type Context = BackupContext & { readonly signal: AbortSignal };
type UseContent<T> = (content: DiskContent) => Promise<T>;
type Capture = {
  readonly wasFrozen: boolean;
  readonly withDisk: <T>(disk: SlottedDisk, use: UseContent<T>) => Promise<T>;
  /** Makes the stored snapshot the parent of the next backup. Never throws. */
  readonly commit: (snapshotId: string) => Promise<void>;
};
/** `destination` is a stable name for the repository, or null for a copy whose changes are not tracked. */
type CaptureRequest = { readonly vm: LockedVm; readonly destination: string | null; readonly isFull: boolean };
type RunningVm = LockedVm & { readonly qmp: Qmp; readonly isPaused: boolean };
type LiveDisk = Scratch & {
  readonly disk: SlottedDisk;
  readonly node: BlockNode;
  readonly parent: ReturnType<typeof findParent>;
};

const SCRATCH_METADATA_BYTES = 2 ** 20;
const PausedSchema = z.object({ running: z.literal(false) });

/** Captures all attached disks of a VM while `use` runs. Throws `POOL_FULL`, `QEMU_FAILED` or `VM_STATE`. */
export const withCapture = async <T>(
  context: Context,
  request: CaptureRequest,
  use: (capture: Capture) => Promise<T>,
): Promise<T> => {
  const { qmp, runName, spec } = request.vm;
  if (runName === null) return use(captureStoppedVm(context, request));
  if (qmp === null)
    throw new AppError('VM_STATE', {
      message: `cannot read the disks of VM ${spec.name} because QEMU is not responding`,
    });
  // The commands that follow have no timeout.
  const status = await qmp.run('query-status', {}, { signal: context.signal });
  const vm = { ...request.vm, qmp, isPaused: PausedSchema.safeParse(status).success };
  await removePointInTime(vm);
  try {
    return await use(await captureRunningVm(context, { ...request, vm }));
  } finally {
    // This fails if QEMU has exited or the agent is stopping. The next agent repeats the cleanup.
    await removePointInTime(vm).catch((err: unknown) =>
      context.logger.warn({ vm: spec.name, err }, 'failed to clean up after a backup'),
    );
  }
};

const captureStoppedVm = (context: Context, { vm, destination, isFull }: CaptureRequest): Capture => {
  const store = { context: { ...context, ...context.pools }, dir: vm.dir };
  const commits: ((backup: TrackedBackup) => Promise<void>)[] = [];
  return {
    wasFrozen: false,
    withDisk: (disk, use) =>
      withIdleDisk(context, disk, async (content) => {
        const stored = destination === null ? null : await openStoredBitmaps(store, disk, content.sizeBytes);
        if (destination === null || stored === null) return use(content);
        commits.push(stored.commit);
        const bitmap = isFull ? undefined : findParent(stored.names, destination);
        return use({ ...content, parent: bitmap && (await readStoredChanges(context, stored.path, bitmap)) });
      }),
    commit: async (snapshotId) => {
      if (destination !== null) for (const commit of commits) await commit({ destination, snapshotId });
    },
  };
};

/** Reads a stored bitmap completely before it is used, so that an unreadable one only causes a full read. */
const readStoredChanges = async (
  context: Context,
  path: string,
  { name, snapshotId }: NonNullable<LiveDisk['parent']>,
): Promise<DiskContent['parent']> => {
  try {
    await validateDiskHeader({ path, name: 'the file with the changed blocks', format: 'qcow2' });
    const changed: { readonly offset: number; readonly length: number }[] = [];
    await withDiskServer(context, { path, format: 'qcow2', isWritable: false, bitmap: name }, async (server) => {
      for await (const extent of server.listExtents()) changed.push(extent);
    });
    return { snapshotId, changed };
  } catch (err) {
    context.signal.throwIfAborted();
    context.logger.warn({ path, err }, "failed to read a disk's changed blocks; the backup reads the whole disk");
    return undefined;
  }
};

const captureRunningVm = async (
  context: Context,
  { vm, destination, isFull }: CaptureRequest & { readonly vm: RunningVm },
): Promise<Capture> => {
  const { qmp, spec } = vm;
  const { logger, signal } = context;
  const allNodes = await queryBlockNodes(qmp);
  const liveDisks: LiveDisk[] = [];
  for (const disk of getAttachedDisks(spec)) {
    // A disk that is attached only after the next restart has no node.
    const node = allNodes.find((entry) => entry['node-name'] === diskNode(disk.slot));
    if (node === undefined) continue;
    const scratch = await prepareDisk(context, vm, { disk, node });
    const parent = isFull || destination === null ? undefined : findParent(listTrackingNames(node), destination);
    liveDisks.push({ disk, node, ...scratch, parent });
  }
  const nodes = liveDisks.map(({ node }) => node);
  // A write between these steps is marked for both this backup and the next. In any other order, it could be missed.
  const start = async (): Promise<void> => {
    if (nodes.length === 0) return;
    if (destination !== null) await startTracking(qmp, nodes);
    await startPointInTime(vm, nodes);
    for (const { node, parent } of liveDisks) if (parent !== undefined) await copyChanges(qmp, node, parent.name);
  };
  return {
    wasFrozen: await (vm.guestAgent?.whileFrozen(start, signal) ?? start().then(() => false)),
    withDisk: (disk, use) => {
      const live = liveDisks.find((entry) => entry.disk.slot === disk.slot);
      const readSpace = (pool: PoolLocation) => context.pools.getDriver(pool).space();
      return withScratchLimit({ readSpace, signal }, liveDisks, (limitedSignal) => {
        const limited = { ...context, signal: limitedSignal };
        return live === undefined ? withIdleDisk(limited, disk, use) : withLiveDisk(limited, { ...live, vm }, use);
      });
    },
    commit: async (snapshotId) => {
      if (destination === null) return;
      await commitTracking(qmp, nodes, { destination, snapshotId }).catch((err: unknown) =>
        logger.warn({ vm: spec.name, err }, 'failed to track the changes since a backup'),
      );
    },
  };
};

/** Prepares a disk with a scratch file in its own pool, or else in the local pool. Returns its pool and limit. */
const prepareDisk = (
  { pools, signal }: Context,
  vm: RunningVm,
  { disk, node }: Pick<LiveDisk, 'disk' | 'node'>,
): Promise<Scratch> => {
  const prepareIn = async (pool: PoolLocation): Promise<Scratch> => {
    const driver = pools.getDriver(pool);
    const shareBytes = Math.floor(planScratchBytes(pool, await driver.space(), vm) / vm.spec.disks.length);
    const maxBytes = Math.min(shareBytes, 2 * node.image['virtual-size'] + SCRATCH_METADATA_BYTES);
    await driver.scratch((path) => preparePointInTime({ ...vm, signal }, node, { path, maxBytes, tool: pools.tool }));
    return { scratchPool: pool, scratchBytes: maxBytes };
  };
  if (!pools.getDriver(disk.volume.pool).capabilities.storesFiles) return prepareIn(LOCAL_POOL_LOCATION);
  return prepareIn(disk.volume.pool).catch((error: unknown) => {
    if (!isAppError(error, 'POOL_FULL')) throw error;
    return prepareIn(LOCAL_POOL_LOCATION);
  });
};

const withLiveDisk = async <T>(
  context: Context,
  { vm, disk, node, parent, scratchBytes }: LiveDisk & { readonly vm: RunningVm },
  use: UseContent<T>,
): Promise<T> => {
  const { signal } = context;
  const view = await openPointInTime({ ...vm, signal }, node, { hasChanges: parent !== undefined });
  try {
    return await use({
      sizeBytes: view.sizeBytes,
      read: view.read,
      allocated: view.listData(),
      parent: parent && { snapshotId: parent.snapshotId, changed: view.listChanged() },
    });
  } catch (cause) {
    if (!isAppError(cause, 'QEMU_FAILED')) throw cause;
    // This reports a process that has exited.
    await vm.qmp.run('query-status', {}, { signal });
    throw new AppError('QEMU_FAILED', {
      message: `failed to read disk ${disk.slot} of VM ${vm.spec.name} as it was when the backup or clone started: either the guest overwrote more than the ${formatBytes(scratchBytes)} of temporary space, or the storage is full, too slow or failing`,
      hint: 'Free up space in the storage pool of the disk (the local pool for a disk in Ceph), or retry when the guest writes less.',
      cause,
    });
  } finally {
    view.close();
  }
};

/** Opens a volume that no process is writing. Throws the errors of `resolveBacking` and `withDiskServer`. */
export const withIdleDisk = async <T>(
  context: Context,
  disk: Pick<VmDisk, 'volume' | 'image'>,
  use: UseContent<T>,
): Promise<T> => {
  await context.pools.getDriver(disk.volume.pool).requireReadable?.();
  await resolveBacking(disk, context.pools.getPath);
  return withDiskServer(context, { ...context.pools.locate(disk.volume), isWritable: false }, (server) =>
    use({ sizeBytes: server.sizeBytes, read: server.read, allocated: server.listExtents() }),
  );
};
