/** What is asked of a node about backups of machines. */
import { z } from 'zod';
import { Sha256Schema } from '../api/files';
import { nodeCall } from './link';
import { VmIdSchema, VmSpecSchema, VolumeSchema } from './vm';

/** Characters that are kept of what a guest printed when it was proven. */
export const PROOF_TEXT_MAX = 1_000;

const CheckedVolumeSchema = z.object({ volume: VolumeSchema, sha256: Sha256Schema });

export const backupCalls = {
  /** Makes `volumes`, one for each disk and in its pool: what the guest sees at one instant, standing alone. All or none. Throws POOL_FULL. */
  take: nodeCall(
    'backup.take',
    z.object({ id: VmIdSchema, volumes: z.array(VolumeSchema) }),
    z.object({ wasRunning: z.boolean(), virtualBytes: z.array(z.number().int().positive()) }),
  ),
  /** Compares and checks the volumes, and starts a machine on top of them that is thrown away. What is wrong with them is an answer, not an error. */
  prove: nodeCall(
    'backup.prove',
    VmSpecSchema.pick({ cpus: true, memoryBytes: true }).extend({
      disks: z.array(CheckedVolumeSchema),
      /** Verified, but not attached: cloud-init would wait for NICs that the test VM does not have. */
      seed: CheckedVolumeSchema.optional(),
    }),
    z.object({ isGood: z.boolean(), words: z.string().max(1_000), consoleText: z.string().max(PROOF_TEXT_MAX) }),
  ),
};
