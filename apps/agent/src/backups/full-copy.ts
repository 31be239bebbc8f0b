/** Copies a VM's disks to standalone qcow2 volumes. */
import type { backupCalls } from '@quorate/core/compute/backup-calls';
import { listFirmwareKinds } from '@quorate/core/compute/firmware';
import type { VmDisk } from '@quorate/core/compute/vm';
import { getAttachedDisks } from '@quorate/core/compute/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { diskNode } from '@quorate/qemu/arguments';
import { validateDiskHeader } from '@quorate/qemu/disk-header';
import { onlineDisks } from '@quorate/qemu/disks';
import { copyRunningDisks } from '@quorate/qemu/live-backup';
import type { z } from 'zod';
import type { CallContext } from '../context';
import type { Pools } from '../pools/service';
import type { LockedVm } from '../vms/service';
import type { BackupContext } from './deps';

/**
 * Estimates the bytes that a standalone copy of a disk needs: the disk's file plus its backing file. The estimate can
 * be too low if the backing file is compressed.
 */
const estimateCopyBytes = async ({ getDriver }: Pools, { volume, sizeBytes }: VmDisk): Promise<number> => {
  const driver = getDriver(volume.pool);
  const file = await driver.describe(volume.name);
  const base = file?.base == null ? null : await driver.describe(file.base);
  return Math.min(sizeBytes, (file?.sizeBytes ?? 0) + (base?.sizeBytes ?? 0));
};

/** Copies all disks of a running or stopped VM to `volumes`, as standalone qcow2 files. */
export const takeBackup = async (
  { pools, qemu, launcher, vms }: BackupContext,
  { vm, volumes, firmware = {} }: { readonly vm: LockedVm } & Omit<z.output<typeof backupCalls.take.input>, 'id'>,
  call: CallContext,
) => {
  const { spec, qmp, runName } = vm;
  const { signal } = call;
  if (volumes.length !== spec.disks.length)
    throw new AppError('CONFLICT', { message: `the disks of VM ${spec.name} changed while the backup was starting` });
  const onPercent = (percent: number) => call.progress({ percent, words: `copying the disks of ${spec.name}` });
  let wasFrozen = false;
  const aroundStart = async (start: () => Promise<unknown>): Promise<void> => {
    if (vm.guestAgent === undefined) await start();
    else wasFrozen = await vm.guestAgent.whileFrozen(start, signal);
  };
  const copy = async (targets: readonly string[]): Promise<void> => {
    const live = { diskNodes: [] as string[], targets: [] as string[] };
    for (const [index, { volume, slot }] of getAttachedDisks(spec).entries()) {
      // A disk that no process has open is copied here. For the others, QEMU fills the empty target files below.
      const node = diskNode(slot);
      const [image] = qmp !== null && vm.diskNodes.includes(node) ? await onlineDisks(qmp, [node]).query() : [];
      const to = { path: targets[index] ?? '', format: 'qcow2' } as const;
      if (image === undefined) await validateDiskHeader({ ...volume, path: pools.getPath(volume) });
      if (image !== undefined) {
        await pools.tool.create({ ...to, sizeBytes: image['virtual-size'], base: null }, signal);
        live.diskNodes.push(node);
        live.targets.push(to.path);
      } else
        await pools.tool.convert(
          { from: { path: pools.getPath(volume), format: volume.format }, to, base: null },
          { signal, onPercent },
        );
    }
    if (qmp === null || runName === null) return;
    if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on this node' });
    await copyRunningDisks(
      { ...vm, ...live, qmp, runName, launcher, program: qemu.system, aroundStart },
      { signal, onPercent },
    );
  };
  /** Creates the volumes with nested calls, so that no volume gets its final name before all copies are complete. */
  const createVolumes = async (paths: readonly string[]): Promise<void> => {
    const volume = volumes[paths.length];
    const disk = spec.disks[paths.length];
    if (volume === undefined || disk === undefined) return copy(paths);
    return pools
      .getDriver(volume.pool)
      .create(volume.name, (path) => createVolumes([...paths, path]), await estimateCopyBytes(pools, disk));
  };
  await vms.firmware.copy(vm, firmware);
  await createVolumes([]);
  const copies = [...volumes, ...listFirmwareKinds(firmware).flatMap((kind) => firmware[kind] ?? [])];
  const created = await Promise.all(copies.map(({ pool, name }) => pools.getDriver(pool).describe(name)));
  return { wasRunning: qmp !== null, wasFrozen, virtualBytes: created.map((info) => info?.virtualBytes ?? 0) };
};
