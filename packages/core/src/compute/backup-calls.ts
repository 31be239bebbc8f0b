/** The calls that a replica makes to a node's agent to create and verify VM backups. */

import { z } from 'zod';
import { Sha256Schema } from '../api/files';
import { FirmwareVolumesSchema } from './firmware';
import { nodeCall } from './link';
import { VmDiskSchema, VmIdSchema, VmSpecSchema, VolumeSchema } from './vm';
import { VM_SETTING_FIELDS } from './vm-settings';

/** The maximum number of characters of console output that a boot test returns. */
export const MAX_BOOT_TEST_OUTPUT_CHARS = 1_000;

const CheckedVolumeSchema = z.object({ volume: VolumeSchema, sha256: Sha256Schema });

export const backupCalls = {
  /**
   * Copies the VM's disks, as of one instant, to the standalone `volumes`. There is one volume for each disk, in that
   * disk's pool. Either all volumes are created or none. Throws `POOL_FULL`.
   */
  take: nodeCall(
    'backup.take',
    z.object({
      id: VmIdSchema,
      volumes: z.array(VolumeSchema),
      /** The volumes for the copies of the UEFI variables and the TPM state, which are created just before the others. */
      firmware: FirmwareVolumesSchema.optional(),
    }),
    z.object({
      wasRunning: z.boolean(),
      /** True if the guest agent froze the file systems. Absent on 0.3.2 nodes. */
      wasFrozen: z.boolean().optional(),
      /** The sizes of the disks, followed by those of the firmware volumes. */
      virtualBytes: z.array(z.number().int().positive()),
    }),
  ),
  /**
   * Verifies the checksums and the structure of the volumes, then boots a temporary VM from them. A bad backup is not
   * an error: the response has `isGood: false`, and `words` holds the message.
   */
  prove: nodeCall(
    'backup.prove',
    VmSpecSchema.pick({ cpus: true, memoryBytes: true }).extend({
      settings: z.object(VM_SETTING_FIELDS).optional(),
      disks: z.array(CheckedVolumeSchema.extend(VmDiskSchema.pick({ slot: true, bus: true, serial: true }).shape)),
      firmwareVars: CheckedVolumeSchema.optional(),
      tpmState: CheckedVolumeSchema.optional(),
      /**
       * The cloud-init seed. It is verified but not attached, because cloud-init would wait for NICs that the test VM
       * does not have.
       */
      seed: CheckedVolumeSchema.optional(),
    }),
    z.object({
      isGood: z.boolean(),
      words: z.string().max(1_000),
      consoleText: z.string().max(MAX_BOOT_TEST_OUTPUT_CHARS),
    }),
  ),
};
