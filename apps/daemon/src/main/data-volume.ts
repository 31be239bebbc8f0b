/**
 * Prevents a replica from creating a new cluster in an empty data directory when its data volume is not mounted. A
 * replica that serves from a separate file system writes a marker file next to its configuration file, and checks the
 * marker at the next start.
 */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { DATA_MISSING } from '@quorate/core/exit-reasons/exit-reasons';
import { tryParseJson } from '@quorate/core/text/json';
import { isOnSeparateFileSystem } from '@quorate/host/disk';
import { pathExists, readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

// @stored data/volume-marker
export const VolumeMarkerSchema = z.object({ v: z.literal(1), dataDir: z.string() });

/** If `configFile` is null, there is no place for the marker file, and the check is skipped. */
type VolumeOptions = { readonly configFile: string | null; readonly paths: { readonly dataDir: string } };
const getMarkerFile = (configFile: string): string => `${configFile}.volume.json`;

/**
 * Checks that the data volume is mounted. Call this before anything is created in the data directory.
 *
 * @throws AppError `DATA_DIR_CORRUPT` with the reason `DATA_MISSING` if the volume is not mounted, or the file
 *   system's error if the directory is empty and the marker cannot be read.
 */
export const requireDataVolumeMounted = async ({ configFile, paths: { dataDir } }: VolumeOptions): Promise<void> => {
  if (configFile === null) return;
  // A missing directory is on no volume. Later steps of the start report a data directory that cannot be read.
  const isSeparate = await isOnSeparateFileSystem(dataDir).catch(() => false);
  if (isSeparate || (await pathExists(join(dataDir, 'identity.json')).catch(() => true))) return;
  const text = await readFileIfExists(getMarkerFile(configFile));
  if (VolumeMarkerSchema.safeParse(tryParseJson(text)).data?.dataDir !== dataDir) return;
  throw new AppError('DATA_DIR_CORRUPT', {
    message: `${dataDir} is empty and is on the system disk, but this replica stored its data on a separate volume that is not mounted`,
    hint: `Mount the volume. The replica will then start automatically. To start over without that data, delete ${getMarkerFile(configFile)}.`,
    data: { reason: DATA_MISSING },
  });
};

/**
 * Writes the marker file if the data directory is on a separate file system, and removes the marker otherwise. Call
 * this once the replica is serving. Throws the file system's errors.
 */
export const recordDataVolume = async ({ configFile, paths: { dataDir } }: VolumeOptions): Promise<void> => {
  if (configFile === null) return;
  const file = getMarkerFile(configFile);
  const isSeparate = await isOnSeparateFileSystem(dataDir);
  if (isSeparate === (await pathExists(file))) return;
  const marker = { v: 1, dataDir } satisfies z.output<typeof VolumeMarkerSchema>;
  await (isSeparate ? writeFileAtomic(file, `${JSON.stringify(marker)}\n`) : removeFile(file));
};
