/**
 * Reads and writes the inventory of a directory scan, line by line. The inventory is a JSON Lines file with a header,
 * followed by one line for each file in the order of the walk.
 */
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { tryParseJson } from '@quorate/core/text/json';
import { syncDirectory } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** One file: its path (`p`), size in bytes (`s`), modification time in nanoseconds (`m`) and SHA-256 in hex (`h`). */
// @stored data/scans/line
export const LineSchema = z.object({ p: z.string(), s: z.number(), m: z.string(), h: z.string() });
export type InventoryLine = z.infer<typeof LineSchema>;
// @stored data/scans/header
export const HeaderSchema = z.object({ v: z.literal(1), pool: z.string() });

/** A cursor over the lines of an inventory. */
export type InventoryReader = {
  /** Returns the current line, or null at the end. */
  readonly line: () => InventoryLine | null;
  readonly next: () => Promise<void>;
  /** Returns the fraction of the file that has been read, from 0 to 1, or null if there is no file. */
  readonly fractionRead: () => number | null;
  /** Returns false if reading stopped at a corrupt line, so that the rest of the inventory is unknown. */
  readonly isIntact: () => boolean;
  readonly close: () => void;
};

/** Opens an inventory at its first line. The inventory is empty if the file is missing or belongs to another pool. */
export const readInventory = async (path: string, pool: string): Promise<InventoryReader> => {
  const size = await stat(path).then(
    (found) => found.size,
    () => null,
  );
  if (size === null)
    return {
      line: () => null,
      next: async () => undefined,
      fractionRead: () => null,
      isIntact: () => true,
      close: () => undefined,
    };
  const stream = createReadStream(path, { encoding: 'utf8' });
  const lines = createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]();
  let line: InventoryLine | null = null;
  let isIntact = true;
  const read = async <S extends z.ZodType>(schema: S): Promise<z.output<S> | null> => {
    if (!isIntact) return null;
    const { value, done } = await lines.next().catch(() => ({ value: '', done: false }));
    if (done === true) return null;
    const parsed = schema.safeParse(tryParseJson(String(value)));
    isIntact = parsed.success;
    return parsed.success ? parsed.data : null;
  };
  const next = async (): Promise<void> => {
    line = await read(LineSchema);
  };
  const header = await read(HeaderSchema);
  if (header?.pool !== pool) isIntact = false;
  await next();
  return {
    line: () => line,
    next,
    fractionRead: () => (size === 0 ? 1 : stream.bytesRead / size),
    isIntact: () => isIntact,
    close: () => stream.destroy(),
  };
};

/** Writes a new inventory to a temporary file. */
export type InventoryWriter = {
  readonly add: (line: InventoryLine) => Promise<void>;
  /** Atomically replaces the previous inventory. */
  readonly finish: () => Promise<void>;
  /** Closes the file, and deletes it unless `finish` was called. */
  readonly close: () => Promise<void>;
};

const CHUNK_CHARS = 64 * 1024;

/**
 * Starts a new inventory, and deletes the temporary files of earlier attempts. `attemptId` makes the temporary file's
 * name unique.
 */
export const writeInventory = async (
  path: string,
  { pool, attemptId }: { readonly pool: string; readonly attemptId: string },
): Promise<InventoryWriter> => {
  const directory = dirname(path);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const prefix = `.${basename(path)}.`;
  for (const name of await readdir(directory))
    if (name.startsWith(prefix)) await rm(join(directory, name), { force: true });
  const temporary = join(directory, `${prefix}${attemptId}.tmp`);
  const file = await open(temporary, 'wx', 0o600);
  let pending = `${JSON.stringify({ v: 1, pool })}\n`;
  let isFinished = false;
  const flush = async (): Promise<void> => {
    const text = pending;
    pending = '';
    await file.writeFile(text);
  };
  return {
    add: async (line) => {
      pending += `${JSON.stringify(line)}\n`;
      if (pending.length >= CHUNK_CHARS) await flush();
    },
    finish: async () => {
      await flush();
      await file.sync();
      await rename(temporary, path);
      isFinished = true;
      await syncDirectory(directory);
    },
    close: async () => {
      await file.close();
      if (!isFinished) await rm(temporary, { force: true });
    },
  };
};
