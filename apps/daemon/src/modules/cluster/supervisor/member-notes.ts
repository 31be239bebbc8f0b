/**
 * How far the logs of all members were, as this replica knows it: kept beside etcd's data, so that data which went back in time are noticed. What is noted
 * was on the disk of that member for certain: the newest entry it told of may still have been on its way there, so only the one before counts.
 */
import { join } from 'node:path';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

const IndexSchema = z.string().regex(/^\d+$/);
const NotesSchema = z.object({
  v: z.literal(1),
  generation: z.number().int().positive(),
  members: z.record(z.string(), IndexSchema),
});

export type MemberNotes = {
  /** The newest entry that this member surely had; null: never heard of. By its id, hexadecimal. */
  readonly of: (memberId: string) => bigint | null;
  /** It tells that its log is committed up to there. Less than before means nothing: after a start it learns anew what is committed. */
  readonly hear: (memberId: string, index: bigint) => void;
  /** It goes on with older data. */
  readonly forget: (memberId: string) => void;
  /** Writes what has changed. Throws what the file system throws. */
  readonly save: () => Promise<void>;
};

const fileOf = (dataDir: string): string => join(dataDir, 'member-notes.json');

/** Notes of another generation are about other data. A file that cannot be read is none. */
export const openMemberNotes = async (dataDir: string, generation: number): Promise<MemberNotes> => {
  const known = new Map<string, { sure: bigint | null; newest: bigint }>();
  for (const [id, index] of Object.entries(await readNotes(dataDir, generation)))
    known.set(id, { sure: BigInt(index), newest: BigInt(index) });
  let isChanged = false;
  return {
    of: (id) => known.get(id)?.sure ?? null,
    hear: (id, index) => {
      const before = known.get(id);
      if (before !== undefined && index <= before.newest) return;
      known.set(id, { sure: before?.newest ?? null, newest: index });
      isChanged = true;
    },
    forget: (id) => {
      isChanged = known.delete(id) || isChanged;
    },
    save: async () => {
      if (!isChanged) return;
      isChanged = false;
      const members = Object.fromEntries(
        [...known].flatMap(([id, { sure }]) => (sure === null ? [] : [[id, String(sure)]])),
      );
      try {
        await writeFileAtomic(fileOf(dataDir), `${JSON.stringify({ v: 1, generation, members })}\n`);
      } catch (error) {
        isChanged = true;
        throw error;
      }
    },
  };
};

const readNotes = async (dataDir: string, generation: number): Promise<Readonly<Record<string, string>>> => {
  const text = await readFileIfExists(fileOf(dataDir));
  try {
    const notes = NotesSchema.parse(JSON.parse(text ?? ''));
    return notes.generation === generation ? notes.members : {};
  } catch {
    return {};
  }
};
