// Stores the daemon's last fatal error in `last-error.json` in the data directory. Commands that wait for the daemon
// read the file when the admin socket no longer responds.

import { join } from 'node:path';
import type { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

// @stored data/last-error.json
export const LastErrorSchema = z.object({ code: z.string(), message: z.string(), hint: z.string(), pid: z.number() });
export type LastError = z.infer<typeof LastErrorSchema>;

const lastErrorPath = (dataDir: string): string => join(dataDir, 'last-error.json');

/** Writes the error. This never throws, because it is called while another failure is being handled. */
export const writeLastError = (dataDir: string, error: AppError): Promise<void> =>
  writeFileAtomic(
    lastErrorPath(dataDir),
    JSON.stringify({ code: error.code, message: error.message, hint: error.hint, pid: process.pid }),
  ).catch(() => undefined);

/** Deletes the stored error. Never throws. */
export const clearLastError = (dataDir: string): Promise<void> =>
  removeFile(lastErrorPath(dataDir)).catch(() => undefined);

/** Returns the stored error, or null if there is none or the file is invalid. */
export const readLastError = async (dataDir: string): Promise<LastError | null> => {
  const parsed = LastErrorSchema.safeParse(tryParseJson(await readFileIfExists(lastErrorPath(dataDir))));
  return parsed.success ? parsed.data : null;
};
