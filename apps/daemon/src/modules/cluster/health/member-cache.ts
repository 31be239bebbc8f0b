import { join } from 'node:path';
import { type KnownMember, KnownMemberSchema } from '@quorate/core/join/known-member';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

/** What a replica remembers of the others on disk, so that it can find and show them while its own etcd does not answer. */
const MemberCacheSchema = z.object({ v: z.literal(1), members: z.array(KnownMemberSchema) });
export type CachedMember = KnownMember;

const cacheFile = (dataDir: string): string => join(dataDir, 'members.json');

/** Remembered members; empty when there are none. A damaged cache is no cache. */
export const readMemberCache = async (dataDir: string): Promise<readonly CachedMember[]> => {
  const text = await readFileIfExists(cacheFile(dataDir));
  if (text === null) return [];
  try {
    return MemberCacheSchema.parse(JSON.parse(text)).members;
  } catch {
    return [];
  }
};

export const writeMemberCache = (dataDir: string, members: readonly CachedMember[]): Promise<void> =>
  writeFileAtomic(cacheFile(dataDir), `${JSON.stringify({ v: 1, members }, null, 2)}\n`);

/** Writes the members when they have changed since they were written last: what a full disk refused is written with the next call. */
export const createMemberSaver = (
  dataDir: string,
  remembered: readonly CachedMember[],
): ((members: readonly CachedMember[]) => Promise<void>) => {
  let written = JSON.stringify(remembered);
  return async (members) => {
    const text = JSON.stringify(members);
    if (text === written) return;
    await writeMemberCache(dataDir, members);
    written = text;
  };
};
