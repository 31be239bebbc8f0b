// Caches the member list in `members.json`, so that a replica can contact and display the other members while its own
// etcd is down.

import { join } from 'node:path';
import { type KnownMember, KnownMemberSchema } from '@quorate/core/join/known-member';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

// @stored data/members.json
export const MemberCacheSchema = z.object({ v: z.literal(1), members: z.array(KnownMemberSchema) });
export type CachedMember = KnownMember;

const cacheFile = (dataDir: string): string => join(dataDir, 'members.json');

/** Reads the cached members. Returns an empty list if the file is missing or corrupt. */
export const readMemberCache = async (dataDir: string): Promise<readonly CachedMember[]> => {
  const text = await readFileIfExists(cacheFile(dataDir));
  if (text === null) return [];
  try {
    return MemberCacheSchema.parse(JSON.parse(text)).members;
  } catch {
    return [];
  }
};

/** Replaces the member cache atomically. */
export const writeMemberCache = (dataDir: string, members: readonly CachedMember[]): Promise<void> =>
  writeFileAtomic(cacheFile(dataDir), `${JSON.stringify({ v: 1, members }, null, 2)}\n`);

/**
 * Returns a function that writes the member list if it differs from the last successful write. A failed write, for
 * example on a full disk, is retried by the next call.
 */
export const createMemberSaver = (
  dataDir: string,
  cached: readonly CachedMember[],
): ((members: readonly CachedMember[]) => Promise<void>) => {
  let written = JSON.stringify(cached);
  return async (members) => {
    const text = JSON.stringify(members);
    if (text === written) return;
    await writeMemberCache(dataDir, members);
    written = text;
  };
};
