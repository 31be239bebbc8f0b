/** What a node keeps of its machines: a directory for each, and the fences of those that it has forgotten. */
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MoveMarkSchema } from '@quorate/core/compute/move-calls';
import { PROCESS_STATES, VmIdSchema, VmSpecSchema } from '@quorate/core/compute/vm';
import { FencedSchema } from '@quorate/core/compute/vm-calls';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { z } from 'zod';

const FILE = 'machine.json';
const FenceSchema = FencedSchema.shape.fence;
const FORGOTTEN_KEPT = 500;

const RecordSchema = z.object({
  v: z.literal(1),
  spec: VmSpecSchema,
  fence: FenceSchema,
  /** Written before a process is begun, and taken back when that is known to have ended. `boot`: of the host, then. */
  run: z.object({ name: z.string(), boot: z.string(), spec: VmSpecSchema }).nullable(),
  /** What was seen last. While there is a process that is asked; this only tells since when, and whether it is news. */
  state: z.enum(PROCESS_STATES),
  since: z.string(),
  detail: z.string().nullable(),
  /** No replica has heard of it yet. */
  isNews: z.boolean(),
  /** While it is moved from or to this node, only the cluster can say whether it may run here. `isRunning`: whether it is to, where it ends up. */
  move: MoveMarkSchema.extend({
    isRunning: z.boolean(),
    isPaused: z.boolean(),
    /** In a migration within this node: the hardware of the process whose memory is saved. Removed when the memory has been loaded. */
    savedProcess: z.object({ board: z.string(), memoryBytes: z.number() }).optional(),
  }).nullable(),
});
export type MachineRecord = z.infer<typeof RecordSchema>;

export type Records = Awaited<ReturnType<typeof openRecords>>;

/** A record that cannot be read is passed over and left as it is. */
export const openRecords = async (root: string, logger: Logger) => {
  await mkdir(root, { recursive: true, mode: 0o700 });
  const dirOf = (id: string): string => join(root, id);
  const read = async <S extends z.ZodType>(file: string, schema: S): Promise<z.output<S> | null> => {
    try {
      const text = await readFileIfExists(file);
      // Version 0.3.2 did not flush a VM's first record at once, so a power failure could leave an empty file.
      return text === null || text === '' ? null : schema.parse(JSON.parse(text));
    } catch (err) {
      logger.error({ file, err }, 'failed to read a VM state file');
      return null;
    }
  };
  const ids = (await readdir(root)).filter((name) => VmIdSchema.safeParse(name).success);
  const found = await Promise.all(ids.map((id) => read(join(dirOf(id), FILE), RecordSchema)));
  const forgottenFile = join(root, 'forgotten.json');
  let forgotten = (await read(forgottenFile, z.array(z.tuple([z.string(), FenceSchema])))) ?? [];
  const inTurn = createOneAtATime();

  return {
    found: found.filter((record) => record !== null),
    dirOf,
    /** The highest fence of a machine that was here. */
    fenceOf: (id: string): string => forgotten.findLast(([one]) => one === id)?.[1] ?? '0',
    write: async (record: MachineRecord): Promise<void> => {
      await mkdir(dirOf(record.spec.id), { recursive: true, mode: 0o700 });
      await writeFileAtomic(join(dirOf(record.spec.id), FILE), JSON.stringify(record));
    },
    /** Its fence stays, so that a late call cannot bring it back. */
    forget: async (id: string, fence: string): Promise<void> => {
      forgotten = [...forgotten.filter(([one]) => one !== id), [id, fence] as [string, string]].slice(-FORGOTTEN_KEPT);
      // Deleting is how room is made on a full disk.
      await inTurn(() => writeFileAtomic(forgottenFile, JSON.stringify(forgotten)), new AbortController().signal).catch(
        (err: unknown) =>
          logger.warn({ id, err }, 'failed to save the fencing token of a deleted VM; keeping it in memory'),
      );
      await removeFile(join(dirOf(id), FILE));
      await rm(dirOf(id), { recursive: true, force: true });
    },
  };
};
