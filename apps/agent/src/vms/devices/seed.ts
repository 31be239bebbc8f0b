/** The disk with a VM's cloud-init seed. See "Cloud-init seeds" in ../DESIGN.md. */
import type { VmSpec } from '@quorate/core/compute/vm';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { buildSeedArguments } from '@quorate/qemu/hardware/devices';
import type { VmContext } from '../deps';
import type { Device } from './device';

const validateSeed = async ({ getPath }: VmContext, { seed }: VmSpec): Promise<void> => {
  if (seed !== null) await resolveBacking({ volume: seed, image: null }, getPath);
};

export const SEED_DEVICE: Device = {
  requireSupport: validateSeed,
  prepare: async ({ context, spec, isIncoming, signal }) => {
    await validateSeed(context, spec);
    // A guest that is migrated here keeps the seed that it booted with.
    if (!isIncoming) await context.updateSeed(spec, signal);
    if (spec.seed === null) return {};
    return { args: buildSeedArguments(spec.seed, context.getPath), readOnlyVolumes: [spec.seed] };
  },
};
