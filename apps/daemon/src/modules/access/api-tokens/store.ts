import { RoleSchema, ScopeSchema } from '@quorate/core/access/role';
import { legacyScope } from '@quorate/core/versions/legacy-names';
import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';

/** An API token at rest: its digest, never the plaintext. Times in wall-clock milliseconds. */
export const ApiTokenRowSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  name: z.string(),
  role: RoleSchema,
  scopes: z.array(ScopeSchema).nullable(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  /** The user whose fate it shares; null for one that was made on the host itself. */
  ownerId: z.string().nullable(),
  /** The token that made it, whose fate it shares as well; null or absent: none did. */
  parentId: z.string().nullable().optional(),
  expiresAtMs: z.number().int().nullable(),
  revokedAtMs: z.number().int().nullable(),
  lastUsedAtMs: z.number().int().nullable(),
  lastUsedFrom: z.string().nullable(),
});
export type ApiTokenRow = z.infer<typeof ApiTokenRowSchema>;
export const apiTokenCodec = createCodec(ApiTokenRowSchema, (row) => ({
  ...row,
  scopes: row.scopes?.map(legacyScope) ?? null,
}));

/** How long a token stays listed after its end, so that its last use can be looked up. */
const KEEP_SECONDS = 7 * 24 * 3600;

export const createApiTokensStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const put = (row: ApiTokenRow, expected: bigint, write: CommitOptions & { lease: bigint }): Promise<CommitResult> => {
    const key = keys.apiToken(row.id);
    const value = apiTokenCodec.encode(row);
    const lease = write.lease === 0n ? {} : { lease: write.lease };
    return commit(
      { etcd },
      { compares: [{ kind: 'mod-revision', key, equals: expected }], then: [{ kind: 'put', key, value, ...lease }] },
      write,
    );
  };
  return {
    get: async (id: string, signal: AbortSignal): Promise<Stored<ApiTokenRow> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.apiToken(id), { signal }));
      return kv ? apiTokenCodec.decode(kv) : null;
    },
    /** The record removes itself 7 days after the token expired; one that never expires stays. */
    create: async (row: ApiTokenRow, write: CommitOptions): Promise<CommitResult> => {
      const lease =
        row.expiresAtMs === null
          ? 0n
          : await grantLease({ etcd }, Math.ceil((row.expiresAtMs - row.createdAtMs) / 1_000) + KEEP_SECONDS, write);
      return put(row, 0n, { ...write, lease });
    },
    /** As `create` leaves it, but for its last use. */
    replace: (stored: Stored<ApiTokenRow>, row: ApiTokenRow, write: CommitOptions): Promise<CommitResult> =>
      put(row, stored.modRevision, { ...write, lease: stored.lease }),
    /** The record stays for 7 more days. */
    revoke: async (stored: Stored<ApiTokenRow>, row: ApiTokenRow, write: CommitOptions): Promise<CommitResult> =>
      put(row, stored.modRevision, { ...write, lease: await grantLease({ etcd }, KEEP_SECONDS, write) }),
  };
};
export type ApiTokensStore = ReturnType<typeof createApiTokensStore>;
