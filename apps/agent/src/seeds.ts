/** Creates the cloud-init seeds of this node's VMs, and keeps each seed in line with its VM's identity and NICs. */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type SeedVm, seedCalls } from '@quorate/core/compute/network-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { validateDiskHeader } from '@quorate/qemu/disk-header';
import { readSeed, writeSeed } from '@quorate/qemu/seed';
import { newSeedFiles, updatedSeedFiles } from '@quorate/qemu/seed-files';
import type { AgentContext } from './context';
import type { Pools } from './pools/service';

/** `img` is the path of qemu-img, or null if this host has none. */
type SeedDeps = { readonly img: string | null; readonly pools: Pick<Pools, 'create' | 'getPath' | 'replace'> };

/** Registers the calls that write and update seeds, and returns `update`, which the VM service calls before a start. */
export const startSeedService = async (context: Pick<AgentContext, 'dir' | 'handle'>, { img, pools }: SeedDeps) => {
  const scratch = join(context.dir, 'seeds');
  // An agent that was killed may have left files with password hashes behind.
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { recursive: true, mode: 0o700 });

  const toSeedImage = (path: string, { format }: Volume) => {
    if (img === null) throw new AppError('QEMU_MISSING', { message: 'qemu-img is not installed on this node' });
    return { img, path, format, scratch };
  };

  /**
   * Rewrites the VM's seed if it was copied from another VM or describes other NICs. A running QEMU keeps the old file.
   *
   * @throws AppError `IMAGE_INVALID`, `POOL_FULL`, `POOL_UNUSABLE`, `QEMU_FAILED` or `QEMU_MISSING`.
   */
  const update = async (vm: SeedVm, signal: AbortSignal): Promise<void> => {
    const { seed: volume } = vm;
    if (volume === null) return;
    const path = pools.getPath(volume);
    await validateDiskHeader({ ...volume, path });
    const current = await readSeed(toSeedImage(path, volume), signal);
    const files = current && updatedSeedFiles(current, vm);
    if (files !== null) await pools.replace(volume, (to) => writeSeed(files, toSeedImage(to, volume), signal));
  };

  context.handle(seedCalls.write, async ({ volume, ...seed }, { signal }) => {
    await pools.create(volume, (path) => writeSeed(newSeedFiles(seed), toSeedImage(path, volume), signal));
    return {};
  });
  context.handle(seedCalls.update, async (vm, { signal }) => {
    await update(vm, signal);
    return {};
  });
  return { update };
};
