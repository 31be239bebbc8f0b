/** The content of a VM's `tpmState` volume: the TPM's permanent state, now and in each of the VM's snapshots. */
import { basename } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import * as z from 'zod';
import type { DiskLocation } from '../disk-location';
import { readSmallVolume, type SmallVolumeTools, writeSmallVolume } from './small-volume';

/** The state file of swtpm in base64, or null for a TPM that has never been started. */
const StateSchema = z.base64().nullable();
// @stored pool/tpm-state
export const TpmArchiveSchema = z.object({
  v: z.literal(1),
  /** Each run of the VM writes a higher epoch than it has read, so an earlier run can tell that it was replaced. */
  epoch: z.number().int(),
  /** The ID of the working copy that was saved last. It distinguishes two runs that have the same epoch. */
  writer: z.string().optional(),
  state: StateSchema,
  snapshots: z.array(z.object({ name: z.string(), state: StateSchema })),
});
export type TpmArchive = z.infer<typeof TpmArchiveSchema>;

/** Returns an archive without snapshots. */
export const newTpmArchive = (state: string | null): TpmArchive => ({ v: 1, epoch: 0, state, snapshots: [] });

/** Reads an archive. Throws `IMAGE_INVALID` if the volume holds something else, or the errors of `readSmallVolume`. */
export const readTpmArchive = async (tools: SmallVolumeTools, volume: DiskLocation): Promise<TpmArchive> => {
  const content = await readSmallVolume(tools, volume);
  try {
    return TpmArchiveSchema.parse(JSON.parse(content.toString('utf8', 0, content.lastIndexOf('}') + 1)));
  } catch {
    // biome-ignore lint/style/useErrorCause: The parser's error can quote the TPM's secrets.
    throw new AppError('IMAGE_INVALID', {
      message: `volume ${basename(volume.path)} does not contain valid TPM state`,
      hint: 'Restore the VM from a backup.',
    });
  }
};

/** Returns the content of a volume that holds this archive. Zeros may follow the content. */
export const encodeTpmArchive = (archive: TpmArchive): Buffer => Buffer.from(JSON.stringify(archive));

/** Overwrites `path` with an archive. Throws `POOL_FULL` or `QEMU_FAILED`. */
export const writeTpmArchive = (tools: SmallVolumeTools, path: string, archive: TpmArchive): Promise<void> =>
  writeSmallVolume(tools, path, encodeTpmArchive(archive));
