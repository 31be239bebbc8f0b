/** The disk with a VM's cloud-init seed, and its Ignition configuration. See "Cloud-init seeds" in ../DESIGN.md. */
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/vms/vm';
import { rm, writeFile } from '@quorate/kit/isolated-fs';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { buildSeedArguments } from '@quorate/qemu/hardware/devices';
import { buildIgnitionArguments, IGNITION_FILE } from '@quorate/qemu/ignition';
import type { VmContext } from '../deps';
import type { Device } from './device';

const validateSeed = async ({ getPath }: VmContext, { seed }: VmSpec): Promise<void> => {
  if (seed !== null) await resolveBacking({ volume: seed, image: null }, getPath);
};

const removeIgnitionFile = ({ dir }: { readonly dir: string }) => rm(join(dir, IGNITION_FILE), { force: true });

export const SEED_DEVICE: Device = {
  requireSupport: validateSeed,
  prepare: async ({ context, spec, dir, isIncoming, signal }) => {
    await validateSeed(context, spec);
    // A guest that is migrated here keeps the seed that it booted with.
    if (!isIncoming) await context.updateSeed(spec, signal);
    if (spec.seed === null) return {};
    const args = buildSeedArguments(spec.seed, context.getPath);
    const ignition = await context.readIgnitionConfig?.(spec.seed, signal);
    if (ignition) {
      await writeFile(join(dir, IGNITION_FILE), ignition, { mode: 0o600 });
      args.push(...buildIgnitionArguments());
    }
    return { args, readOnlyVolumes: [spec.seed] };
  },
  // QEMU has read the file by now, and the file may contain secrets.
  attach: removeIgnitionFile,
  release: removeIgnitionFile,
};
