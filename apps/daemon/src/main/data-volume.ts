/**
 * Data that lie on a disk of their own are away when it is not mounted, and their directory is empty: a replica would begin a new cluster there. So whoever has
 * served from another disk than the system's writes that beside its configuration, and looks at the next start.
 */
import { join } from 'node:path';
import { DATA_AWAY } from '@quorate/core/endings/endings';
import { AppError } from '@quorate/core/errors/app-error';
import { isOnOwnDisk } from '@quorate/host/disk';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

const VolumeSchema = z.object({ v: z.literal(1), dataDir: z.string() });

/** `configFile` null: there is none, and nothing to write beside. */
type Place = { readonly configFile: string | null; readonly paths: { readonly dataDir: string } };
const noteOf = (configFile: string): string => `${configFile}.volume.json`;

/** Before anything is made in the data directory. Throws DATA_DIR_CORRUPT with the reason that they are away. */
export const refuseAwayVolume = async ({ configFile, paths: { dataDir } }: Place): Promise<void> => {
  if (configFile === null) return;
  const text = await readFileIfExists(noteOf(configFile)).catch(() => null);
  if (text === null || VolumeSchema.safeParse(parse(text)).data?.dataDir !== dataDir) return;
  if ((await isOnOwn(dataDir)) || (await readFileIfExists(join(dataDir, 'identity.json')).catch(() => '')) !== null)
    return;
  throw new AppError('DATA_DIR_CORRUPT', {
    message: `${dataDir} is empty and is on the system disk, but this replica stored its data on a separate volume that is not mounted`,
    hint: `Mount the volume. The replica will then start automatically. To start over without that data, delete ${noteOf(configFile)}.`,
    data: { reason: DATA_AWAY },
  });
};

/** Once this replica has served. What cannot be written is not there the next time, as before. */
export const rememberVolume = async ({ configFile, paths: { dataDir } }: Place): Promise<void> => {
  if (configFile === null) return;
  const file = noteOf(configFile);
  const isKnown = (await readFileIfExists(file).catch(() => null)) !== null;
  const isOwn = await isOnOwn(dataDir);
  if (isOwn === isKnown) return;
  if (isOwn)
    await writeFileAtomic(file, `${JSON.stringify({ v: 1, dataDir } satisfies z.output<typeof VolumeSchema>)}\n`).catch(
      () => undefined,
    );
  else await removeFile(file).catch(() => undefined);
};

/** A directory that is not there yet is on none. */
const isOnOwn = (dataDir: string): Promise<boolean> => isOnOwnDisk(dataDir).catch(() => false);

const parse = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
