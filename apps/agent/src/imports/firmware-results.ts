/**
 * Stores what the conversion of an import's firmware state has reported. A later attempt skips a part whose volumes
 * exist, and a new volume does not show why it has replaced the state of the source.
 */
import { join } from 'node:path';
import { tryParseJson } from '@quorate/core/text/json';
import { type FirmwareVolumeKind, FirmwareVolumeKindSchema } from '@quorate/core/vms/firmware';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { mkdir, readdir, rm, stat } from '@quorate/kit/isolated-fs';
import * as z from 'zod';

const ResultSchema = z.object({ note: z.string().nullable(), secureBoot: z.boolean().optional() });
export type FirmwareResult = z.infer<typeof ResultSchema>;
// @stored node/imported-firmware
export const ResultFileSchema = z.object({ v: z.literal(1), result: ResultSchema });

/** A job does not discard its import on a node that it considers lost. No import takes this long. */
const ABANDONED_AFTER_MS = 30 * 24 * 3_600_000;

/** Opens the results in `dir`, and deletes those of abandoned imports. The methods throw file system errors. */
export const openFirmwareResults = async (dir: string) => {
  await mkdir(dir, { recursive: true, mode: 0o700 });
  for (const name of await readdir(dir))
    if (Date.now() - (await stat(join(dir, name))).mtimeMs > ABANDONED_AFTER_MS) await rm(join(dir, name));
  const getPath = (jobId: string, kind: FirmwareVolumeKind) => join(dir, `${encodeURIComponent(jobId)}.${kind}.json`);
  return {
    /** Returns undefined if no attempt of the job has converted this state. */
    read: async (jobId: string, kind: FirmwareVolumeKind): Promise<FirmwareResult | undefined> =>
      ResultFileSchema.safeParse(tryParseJson(await readFileIfExists(getPath(jobId, kind)))).data?.result,
    write: (jobId: string, kind: FirmwareVolumeKind, { note, secureBoot }: FirmwareResult): Promise<void> =>
      writeFileAtomic(getPath(jobId, kind), JSON.stringify({ v: 1, result: { note, secureBoot } })),
    remove: async (jobId: string): Promise<void> => {
      for (const kind of FirmwareVolumeKindSchema.options) await rm(getPath(jobId, kind), { force: true });
    },
  };
};
export type FirmwareResults = Awaited<ReturnType<typeof openFirmwareResults>>;
