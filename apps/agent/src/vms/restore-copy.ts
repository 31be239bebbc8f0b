/**
 * Copies the disks of a VM from its backup while the VM is running or stopped. See "Instant restore" in
 * ../backups/DESIGN.md.
 */
import { constants } from 'node:fs';
import { join } from 'node:path';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { getRestoringDisks } from '@quorate/core/vm-backups/instant-restore';
import { MAX_CHANGE_ERROR_LENGTH } from '@quorate/core/vms/change-result';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { SlottedDisk } from '@quorate/core/vms/vm-disks';
import { untilAborted } from '@quorate/kit/abort';
import { randomHex } from '@quorate/kit/ids';
import { abortOnHang } from '@quorate/kit/isolated-directories';
import { open } from '@quorate/kit/isolated-fs';
import { diskNode, FILES } from '@quorate/qemu/arguments';
import { flushDisk, isIoError, releaseStream, streamDisk, withOfflineNode } from '@quorate/qemu/backup/restore-stream';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { buildDiskNodeArguments } from '@quorate/qemu/hardware/devices';
import type { Qmp } from '@quorate/qemu/qmp';
import { needsRestoreMap, restoreMapNode } from '@quorate/qemu/restore-map';
import type { ManagedVm } from './managed-vm';
import { requireQemu } from './power';
import { dropCachedPages, findIncompleteDisks, isPoolLow, listRestoreMaps } from './restore-disks';
import { createCopyTurns } from './restore-state';

type Target = { readonly id: string; readonly restoreId: string };
type Source = {
  readonly disks: readonly SlottedDisk[];
  readonly socketPath: string;
  readonly onReadError: (error: unknown, signal: AbortSignal) => Promise<'retry' | 'fail'>;
  readonly trackRead: (read: Promise<void>) => Promise<void>;
};
/** Serves the backups of the disks over NBD until `signal` aborts. */
type Serve = (source: Source, signal: AbortSignal) => Promise<{ readonly close: () => Promise<void> }>;
type Copy = {
  readonly vm: ManagedVm;
  readonly spec: VmSpec;
  readonly turns: ReturnType<typeof createCopyTurns>;
  readonly signal: AbortSignal;
};

const RETRY_MS = 2_000;
const TURN_POLL_MS = 500;
/** Corrupt data can become readable again, for example after a later backup has stored the same data. */
const CORRUPT_RETRY_MS = 60_000;
/** Limits the progress that a crash loses while no guest flushes the disk. */
const OFFLINE_FLUSH_MS = 10_000;

/** Creates the operations. The caller must call `wake` whenever the status of a VM may have changed. */
export const createRestoreCopies = (vms: ReadonlyMap<string, ManagedVm>) => {
  const waiters = new Set<() => void>();
  const turns = createCopyTurns();
  const findRestoring = ({ id, restoreId }: Target) => {
    const vm = vms.get(id);
    return vm?.isStored && vm.record.spec.restore?.id === restoreId ? vm : undefined;
  };
  const waitUntilFree = (target: Target, signal: AbortSignal) =>
    new Promise<ManagedVm>((resolve, reject) => {
      const check = (): void => {
        const vm = findRestoring(target);
        if (signal.aborted) reject(signal.reason);
        else if (vm?.restore.isCopying === false) resolve(vm);
        else return;
        waiters.delete(check);
        signal.removeEventListener('abort', check);
      };
      waiters.add(check);
      signal.addEventListener('abort', check);
      check();
    });
  return {
    wake: (): void => {
      for (const check of waiters) check();
    },
    /** Implements `backupCalls.awaitRestore`. */
    awaitTurn: async (input: Target & { readonly problem: string | null }, signal: AbortSignal) => {
      const vm = await waitUntilFree(input, signal);
      const { spec } = vm.record;
      if (input.problem !== null) vm.restore.update(spec, { state: 'waiting', detail: toDetail(input.problem) });
      try {
        if ((await findIncompleteDisks(vm.context, spec)).length > 0) return { isComplete: false };
        // The cluster releases the backup and the old disks next, so the final headers must be durable.
        for (const disk of getRestoringDisks(spec)) await syncFile(vm, disk, async () => undefined);
        await releaseStreams(vm, signal);
        for (const { volume } of getRestoringDisks(spec))
          await vm.context.getDriver(volume.pool).restores?.removeMap(volume.name);
        return { isComplete: true };
      } catch (error) {
        vm.restore.update(spec, { state: 'waiting', detail: toDetail(error) });
        throw error;
      }
    },
    /** Implements `backupCalls.copyRestore`. */
    copy: async (target: Target, serve: Serve, signal: AbortSignal): Promise<void> => {
      const vm = findRestoring(target);
      if (vm === undefined || vm.restore.isCopying)
        throw new AppError('VM_BUSY', { message: 'the restore has ended, or another host is copying the disks' });
      const { spec } = vm.record;
      vm.restore.isCopying = true;
      try {
        await serveAndCopy({ vm, spec, turns, signal: AbortSignal.any([signal, vm.context.signal]) }, serve);
      } catch (error) {
        const state = isAppError(error, 'REPOSITORY_CORRUPT') ? 'failed' : 'waiting';
        vm.restore.update(spec, signal.aborted ? { state: 'waiting' } : { state, detail: toDetail(error) });
        throw error;
      } finally {
        vm.restore.isCopying = false;
        vm.context.onStatusChange();
      }
    },
  };
};

const toDetail = (problem: unknown): string =>
  (typeof problem === 'string' ? problem : toAppError(problem).message).slice(0, MAX_CHANGE_ERROR_LENGTH);

/**
 * Runs `flush`, and fails the restore permanently after an I/O error of a file in the page cache. Linux does not write
 * the affected pages again, so a later flush would succeed although the data is not on the disk.
 */
const guardFlush = async (vm: ManagedVm, { volume }: SlottedDisk, flush: () => Promise<void>): Promise<void> => {
  const { spec, failedRestoreId } = vm.record;
  if (spec.restore === undefined || spec.restore.id !== failedRestoreId) {
    try {
      return await flush();
    } catch (error) {
      const options = { path: vm.context.getPath(volume), ha: false };
      if (!isIoError(error) || (await getBlockDriver(volume).prepare(volume, options)).isDirect) throw error;
      await vm.trySave({ failedRestoreId: spec.restore?.id });
    }
  }
  const message = "the host's storage reported an I/O error, and may have lost copied data";
  vm.restore.update(spec, { state: 'failed', detail: message });
  throw new AppError('POOL_UNUSABLE', { message });
};

const syncFile = (vm: ManagedVm, disk: SlottedDisk, flush: () => Promise<void>): Promise<void> =>
  guardFlush(vm, disk, async () => {
    if (needsRestoreMap(disk.volume)) return flush();
    const path = vm.context.getPath(disk.volume);
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      await file.sync();
      await flush();
      // Linux reports a failed write-back to every descriptor that was open at the time.
      await file.sync();
    } finally {
      await file.close();
    }
  });

/** An agent that was interrupted can also have left the backup's node open. */
const releaseStreams = async (vm: ManagedVm, signal: AbortSignal): Promise<void> => {
  // A process that starts now opens only complete disks.
  if (vm.activeRun === null || vm.transientState === 'starting') return;
  const qmp = vm.requireMonitor('the QEMU process does not respond');
  for (const { slot } of getRestoringDisks(vm.record.spec)) await releaseStream(qmp, slot, signal);
};

/** Serves the backup until all disks are complete. Only a failure of the repository ends this early. */
const serveAndCopy = async ({ vm, spec, turns, signal: callSignal }: Copy, serve: Serve): Promise<void> => {
  const { context, restore } = vm;
  const failure = new AbortController();
  const signal = AbortSignal.any([callSignal, failure.signal]);
  const hasFailed = (): boolean => restore.getReport(spec)?.state === 'failed';
  const isKnownCorrupt = hasFailed();
  // QEMU repeats the read when a replica has called again, which renews the access to the repository.
  const onReadError: Source['onReadError'] = async (error, readSignal) => {
    if (isKnownCorrupt && isAppError(error, 'REPOSITORY_CORRUPT')) {
      // The copy may have passed other data that has been repaired.
      if (!hasFailed()) restore.update(spec, { state: 'failed', detail: toDetail(error) });
      return 'fail';
    }
    failure.abort(error);
    await untilAborted(readSignal);
    return 'retry';
  };
  const source = { disks: getRestoringDisks(spec), socketPath: join(vm.dir, FILES.restoreSource), onReadError };
  const server = await restore.waits.track(serve({ ...source, trackRead: restore.waits.track }, signal));
  restore.servedId = spec.restore?.id ?? null;
  try {
    if (!restore.getReport(spec)?.detail) restore.update(spec, { state: 'copying' });
    for (let isComplete = false; !isComplete;)
      isComplete = await copyNextDisk({ vm, spec, turns, signal }).catch(async (error: unknown) => {
        turns.release(spec.id);
        signal.throwIfAborted();
        if (!vm.isStored || vm.record.spec.restore?.id !== spec.restore?.id) throw error;
        restore.update(spec, { state: 'waiting', detail: toDetail(error) });
        if (hasFailed() && vm.record.failedRestoreId !== spec.restore?.id) restore.recordStoppedCopy(spec);
        await context.clock.sleep(hasFailed() ? CORRUPT_RETRY_MS : RETRY_MS, signal);
        return false;
      });
    restore.completeId = restore.servedId;
  } finally {
    turns.release(spec.id);
    restore.servedId = null;
    await server.close();
  }
};

const requireRestoring = ({ vm, spec }: Copy): void => {
  if (!vm.isStored || vm.record.spec.restore?.id !== spec.restore?.id)
    throw new AppError('VM_BUSY', { message: 'the restore has ended' });
};

/** Returns true if the pool has space and the VM has a turn. A copy that waits for space gives up its turn. */
const mayCopy = async ({ vm: { context, restore }, spec, turns }: Copy, { volume }: SlottedDisk): Promise<boolean> => {
  if (context.spaceGuard.isCrowding(spec) || (await isPoolLow(context, volume))) {
    turns.release(spec.id);
    restore.update(spec, { state: 'waiting', detail: `storage pool ${volume.pool.name} is nearly full` });
    return false;
  }
  if (turns.take(spec.id)) return true;
  // Waiting for a turn is not a problem, so an earlier reason must not keep the health check failing.
  if (restore.getReport(spec)?.state === 'waiting') restore.update(spec, { state: 'copying', detail: null });
  return false;
};

/** Copies one disk, or returns early if the VM starts, stops or needs its lock. Returns true if no disk was left. */
const copyNextDisk = async (copy: Copy): Promise<boolean> => {
  const { vm, spec, signal } = copy;
  const [disk] = await findIncompleteDisks(vm.context, spec);
  if (disk === undefined) return true;
  if (vm.activeRun === null && !(await mayCopy(copy, disk))) {
    requireRestoring(copy);
    await vm.context.clock.sleep(TURN_POLL_MS, signal);
    return false;
  }
  const yielded = new AbortController();
  const locked = vm.withLock(null, AbortSignal.any([signal, yielded.signal]), async (lockSignal) => {
    requireRestoring(copy);
    if (vm.activeRun !== null) return vm.requireMonitor('the QEMU process does not respond');
    await copyOffline({ ...copy, spec: vm.record.spec, signal: lockSignal }, disk);
    return null;
  });
  vm.restore.yieldLock = () => yielded.abort();
  const qmp = await locked.catch((error: unknown) =>
    !signal.aborted && (yielded.signal.aborted || isAppError(error, 'CANCELLED')) ? null : Promise.reject(error),
  );
  if (qmp === null) return false;
  // The guest's QEMU copies without the lock, so that the VM can be stopped and edited.
  await copyDisk(copy, { qmp, disk }).catch((error: unknown) => {
    const hasStopped = vm.activeRun?.qmp !== qmp || vm.activeRun.requestedExit !== null;
    if (!hasStopped) throw error;
  });
  return false;
};

const copyOffline = async ({ vm, spec, turns, signal: lockSignal }: Copy, disk: SlottedDisk): Promise<void> => {
  const { context, dir } = vm;
  const { system } = requireQemu(context);
  const { searchPath } = context;
  const path = context.getPath(disk.volume);
  const access = await getBlockDriver(disk.volume).prepare(disk.volume, { path, ha: spec.ha });
  if (!access.isDirect) await dropCachedPages(context, path, lockSignal);
  const nodeArgs = buildDiskNodeArguments({ ...disk, base: null, access, isIncomplete: true }, context.getPath);
  // This process must not outlive a takeover either. It has no claim, so it never fences a client that is connected.
  const run = { name: `quorate-restore-${randomHex(6)}`, spec };
  await context.fencing.fence({ ...spec, ha: false }, async () => undefined);
  const aroundOpen = async (openDisk: () => Promise<Qmp>): Promise<Qmp> => {
    const qmp = await context.fencing.record(run, [disk.volume, ...listRestoreMaps([disk])], openDisk);
    await context.fencing.requireNoOtherRun(run);
    return qmp;
  };
  await abortOnHang([path], lockSignal, (signal) => {
    let flushedAtMs = context.clock.monotonic();
    const use = (qmp: Qmp) => {
      const saveProgress = async (): Promise<void> => {
        if (context.clock.monotonic() - flushedAtMs < OFFLINE_FLUSH_MS) return;
        await guardFlush(vm, disk, () => flushDisk({ qmp, dir }, getStreamNode(disk), signal));
        flushedAtMs = context.clock.monotonic();
      };
      return copyDisk({ vm, spec, turns, signal }, { qmp, disk, saveProgress });
    };
    return withOfflineNode({ system, searchPath, dir, nodeArgs, aroundOpen }, use, signal);
  }).finally(() => context.fencing.release(run));
};

const getStreamNode = ({ slot, volume }: SlottedDisk): string =>
  needsRestoreMap(volume) ? restoreMapNode(slot) : diskNode(slot);

type DiskCopy = { readonly qmp: Qmp; readonly disk: SlottedDisk; readonly saveProgress?: () => Promise<void> };

const copyDisk = async (copy: Copy, { qmp, disk, saveProgress }: DiskCopy): Promise<void> => {
  const { vm, spec, signal } = copy;
  const { restore } = vm;
  const disks = getRestoringDisks(spec);
  const sum = (some: readonly SlottedDisk[]) => some.reduce((bytes, { sizeBytes }) => bytes + sizeBytes, 0);
  const startBytes = sum(disks.filter(({ slot }) => slot < disk.slot));
  let lastOffsetBytes: number | undefined;
  const onProgress = async (offsetBytes: number): Promise<boolean> => {
    await saveProgress?.();
    if (!(await mayCopy(copy, disk))) return false;
    // A new job first skips the data that is already copied, which does not show that a problem has ended.
    const percent = Math.floor((100 * (startBytes + Math.min(offsetBytes, disk.sizeBytes))) / sum(disks));
    const hasAdvanced = offsetBytes > (lastOffsetBytes ?? offsetBytes);
    if (hasAdvanced && percent >= (restore.getReport(spec)?.percent ?? 0)) restore.advance(spec, percent);
    lastOffsetBytes = offsetBytes;
    return true;
  };
  const request = { dir: vm.dir, slot: disk.slot, node: getStreamNode(disk), onProgress };
  await streamDisk(qmp, { ...request, syncFile: (flush) => syncFile(vm, disk, flush) }, signal);
  await vm.context.getDriver(disk.volume.pool).restores?.complete(disk.volume.name);
};
