/** The inventory of a pool as a file: a head, then a line for each file in the order of the walk. Read and written line by line. */
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { syncDirectory } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** Path, size in bytes, time of the last change in nanoseconds, SHA-256 in hex. */
const LineSchema = z.object({ p: z.string(), s: z.number(), m: z.string(), h: z.string() });
export type InventoryLine = z.infer<typeof LineSchema>;
const HeadSchema = z.object({ v: z.literal(1), pool: z.string() });

export type InventoryReader = {
  /** The line it stands at; null: there are no more. */
  readonly line: () => InventoryLine | null;
  readonly next: () => Promise<void>;
  /** 0 to 1; null without a file. */
  readonly share: () => number | null;
  /** False: it ended at a line that cannot be read; what would follow is not known. */
  readonly isSound: () => boolean;
  readonly close: () => void;
};

/** Stands at the first line. Without a file, or with one of another pool, it is empty. */
export const readInventory = async (path: string, pool: string): Promise<InventoryReader> => {
  const size = await stat(path).then(
    (found) => found.size,
    () => null,
  );
  if (size === null)
    return {
      line: () => null,
      next: async () => undefined,
      share: () => null,
      isSound: () => true,
      close: () => undefined,
    };
  const stream = createReadStream(path, { encoding: 'utf8' });
  const lines = createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]();
  let line: InventoryLine | null = null;
  let isSound = true;
  const read = async <S extends z.ZodType>(schema: S): Promise<z.output<S> | null> => {
    if (!isSound) return null;
    const { value, done } = await lines.next().catch(() => ({ value: '', done: false }));
    if (done === true) return null;
    const parsed = schema.safeParse(jsonOf(String(value)));
    isSound = parsed.success;
    return parsed.success ? parsed.data : null;
  };
  const next = async (): Promise<void> => {
    line = await read(LineSchema);
  };
  const head = await read(HeadSchema);
  if (head?.pool !== pool) isSound = false;
  await next();
  return {
    line: () => line,
    next,
    share: () => (size === 0 ? 1 : stream.bytesRead / size),
    isSound: () => isSound,
    close: () => stream.destroy(),
  };
};

export type InventoryWriter = {
  readonly add: (line: InventoryLine) => Promise<void>;
  /** Puts it in the place of the one before, as a whole. */
  readonly finish: () => Promise<void>;
  /** Removes what was written; nothing after `finish`. */
  readonly close: () => Promise<void>;
};

const CHUNK_CHARS = 64 * 1024;

/** `by` tells this try from others; what they left behind is removed. */
export const writeInventory = async (
  path: string,
  { pool, by }: { readonly pool: string; readonly by: string },
): Promise<InventoryWriter> => {
  const directory = dirname(path);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const prefix = `.${basename(path)}.`;
  for (const name of await readdir(directory))
    if (name.startsWith(prefix)) await rm(join(directory, name), { force: true });
  const temporary = join(directory, `${prefix}${by}.tmp`);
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

const jsonOf = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
