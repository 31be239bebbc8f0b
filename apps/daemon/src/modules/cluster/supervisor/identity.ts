// Reads and writes `identity.json`, which records the cluster and the member to which a data directory belongs.

import { join } from 'node:path';
import { MemberNameSchema } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { DATA_CORRUPT_REASON } from '@quorate/etcd/start-failure';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';

/** The contents of `identity.json`. A boot, a join or a restore writes the file before etcd first starts. */
// @stored data/identity.json
export const IdentitySchema = z.object({
  v: z.literal(1),
  clusterId: z.string().regex(/^[0-9a-f]{16}$/),
  memberName: MemberNameSchema,
  /** A counter that every restore or quorum recovery increments. The peer certificate contains it. */
  generation: z.number().int().positive(),
  /** The start of the generation, in Unix milliseconds, or null if this host does not know it. */
  generationSinceMs: z.number().int().nullable().default(null),
  /** The peer URL at the last boot. It is only informational, for users who read the file. */
  peerUrl: z.string(),
  /** The ID of the join that added this replica, or null if the replica created the cluster. */
  joinId: z.string().nullable(),
  /**
   * Whether etcd has ever served under this identity. If so, missing data means data loss and not a failed first start.
   */
  hasServed: z.boolean(),
  /** The etcd version that last served this data, or null if it is unknown. */
  servedBy: z.string().nullable().default(null),
});
export type Identity = z.infer<typeof IdentitySchema>;

const identityFile = (dataDir: string): string => join(dataDir, 'identity.json');

/**
 * Reads the identity file. Returns null if the file does not exist.
 *
 * @throws AppError `DATA_DIR_CORRUPT` if the file cannot be parsed.
 */
export const readIdentity = async (dataDir: string): Promise<Identity | null> => {
  const file = identityFile(dataDir);
  const text = await readFileIfExists(file);
  if (text === null) return null;
  try {
    return IdentitySchema.parse(JSON.parse(text));
  } catch (error) {
    throw new AppError('DATA_DIR_CORRUPT', {
      message: `cannot parse the replica identity file ${file}`,
      cause: error,
      data: { file, reason: DATA_CORRUPT_REASON },
    });
  }
};

/**
 * Writes the identity file atomically, readable only by its owner. The file also records this Quorate version, which
 * `requireSupportedData` checks.
 */
export const writeIdentity = (dataDir: string, identity: z.input<typeof IdentitySchema>): Promise<void> => {
  const text = JSON.stringify({ ...identity, quorateVersion: QUORATE_VERSION }, null, 2);
  return writeFileAtomic(identityFile(dataDir), `${text}\n`, { mode: 0o600 });
};
