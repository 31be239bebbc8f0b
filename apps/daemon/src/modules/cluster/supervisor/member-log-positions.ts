/**
 * Tracks how far the Raft log of each member has advanced, in a file outside etcd's data, so that a member whose data
 * was reverted to an older state can be detected. The newest index that a member reported may not have reached its disk
 * yet, so only the previously reported index is considered durable.
 */
import { join } from 'node:path';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

const IndexSchema = z.string().regex(/^\d+$/);
// @stored data/member-notes.json
export const PositionsFileSchema = z.object({
  v: z.literal(1),
  generation: z.number().int().positive(),
  /** The etcd cluster whose Raft log the positions refer to, in hexadecimal. */
  etcdClusterId: z.string().optional(),
  members: z.record(z.string(), IndexSchema),
});

/** The last known Raft log position of each member. */
export type MemberLogPositions = {
  /**
   * Returns the highest index that the member is known to have stored, or null if there is none. The ID is hexadecimal.
   */
  readonly get: (memberId: string) => bigint | null;
  /**
   * Records the commit index that a member reported. A lower index than before is ignored, because a restarted member
   * has to relearn the commit index.
   */
  readonly record: (memberId: string, index: bigint) => void;
  /** Forgets the position of a member that continues with older data. */
  readonly forget: (memberId: string) => void;
  /**
   * Sets the etcd cluster of the local data, and forgets the positions in another cluster's log. A restore with etcdutl
   * starts a new log, in which a member can have its former ID.
   */
  readonly setEtcdCluster: (clusterId: bigint) => void;
  /** Writes the positions to disk if they have changed. File system errors are passed on to the caller. */
  readonly save: () => Promise<void>;
};

const positionsFile = (dataDir: string): string => join(dataDir, 'member-notes.json');

/**
 * Loads the log positions from `member-notes.json`. The file is ignored if it cannot be parsed or belongs to another
 * generation.
 */
export const openMemberLogPositions = async (dataDir: string, generation: number): Promise<MemberLogPositions> => {
  const positions = new Map<string, { durable: bigint | null; newest: bigint }>();
  const stored = await readPositions(dataDir, generation);
  let etcdClusterId = stored?.etcdClusterId;
  for (const [id, index] of Object.entries(stored?.members ?? {}))
    positions.set(id, { durable: BigInt(index), newest: BigInt(index) });
  let isChanged = false;
  return {
    get: (id) => positions.get(id)?.durable ?? null,
    record: (id, index) => {
      const previous = positions.get(id);
      if (previous !== undefined && index <= previous.newest) return;
      positions.set(id, { durable: previous?.newest ?? null, newest: index });
      isChanged = true;
    },
    forget: (id) => {
      isChanged = positions.delete(id) || isChanged;
    },
    setEtcdCluster: (clusterId) => {
      const id = clusterId.toString(16);
      if (id === etcdClusterId) return;
      if (etcdClusterId !== undefined) positions.clear();
      etcdClusterId = id;
      isChanged = true;
    },
    save: async () => {
      if (!isChanged) return;
      isChanged = false;
      const members = Object.fromEntries(
        [...positions].flatMap(([id, { durable }]) => (durable === null ? [] : [[id, String(durable)]])),
      );
      try {
        await writeFileAtomic(
          positionsFile(dataDir),
          `${JSON.stringify({ v: 1, generation, etcdClusterId, members })}\n`,
        );
      } catch (error) {
        isChanged = true;
        throw error;
      }
    },
  };
};

const readPositions = async (
  dataDir: string,
  generation: number,
): Promise<z.output<typeof PositionsFileSchema> | null> => {
  const text = await readFileIfExists(positionsFile(dataDir));
  try {
    const stored = PositionsFileSchema.parse(JSON.parse(text ?? ''));
    return stored.generation === generation ? stored : null;
  } catch {
    return null;
  }
};
