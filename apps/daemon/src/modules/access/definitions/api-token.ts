// The etcd records of API tokens.

import { ProjectRolesSchema, RoleSchema, ScopeSchema } from '@quorate/core/access/role';
import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';

/** A stored API token. It contains the token's digest, never the plaintext. Times are in Unix milliseconds. */
// @stored etcd/access/api-tokens
export const ApiTokenRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  name: z.string(),
  role: RoleSchema,
  projectRoles: ProjectRolesSchema.optional(),
  /** If true, the token also has the current project roles of its parent token, or else of its owner. */
  inheritsProjectRoles: z.boolean().optional(),
  scopes: z.array(ScopeSchema).nullable(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  /**
   * The user who owns the token, or null if it originates from the admin socket. The token is invalid while its owner
   * is disabled or deleted.
   */
  ownerId: z.string().nullable(),
  /** The token that created this token, if any. This token becomes invalid together with its parent. */
  parentId: z.string().nullable().optional(),
  expiresAtMs: z.number().int().nullable(),
  revokedAtMs: z.number().int().nullable(),
  /** Set while a restore whose newer revocations are unknown waits for its review. The token does not work meanwhile. */
  awaitsReview: z.boolean().optional(),
  lastUsedAtMs: z.number().int().nullable(),
  lastUsedFrom: z.string().nullable(),
});
export type ApiTokenRecord = z.infer<typeof ApiTokenRecordSchema>;
export const apiTokenCodec = createCodec(ApiTokenRecordSchema);

/** How long an expired or revoked token stays listed, so that its last use can be looked up. */
const RETENTION_SECONDS = 7 * 24 * 3600;

/** Creates the store for API tokens. Every write is a compare-and-swap on the record's revision. */
export const createApiTokensStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const put = (
    record: ApiTokenRecord,
    expectedRevision: bigint,
    options: CommitOptions & { lease: bigint },
  ): Promise<CommitResult> => {
    const key = keys.apiToken(record.id);
    const value = apiTokenCodec.encode(record);
    const lease = options.lease === 0n ? {} : { lease: options.lease };
    return commit(
      { etcd },
      {
        compares: [{ kind: 'mod-revision', key, equals: expectedRevision }],
        then: [{ kind: 'put', key, value, ...lease }],
      },
      options,
    );
  };
  return {
    get: async (id: string, signal: AbortSignal): Promise<Stored<ApiTokenRecord> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(keys.apiToken(id), { signal }));
      return kv ? apiTokenCodec.decode(kv) : null;
    },
    /** Creates the record with a lease that deletes it 7 days after the token expires, if the token expires. */
    create: async (record: ApiTokenRecord, options: CommitOptions): Promise<CommitResult> => {
      const lease =
        record.expiresAtMs === null
          ? 0n
          : await grantLease(
              { etcd },
              Math.ceil((record.expiresAtMs - record.createdAtMs) / 1_000) + RETENTION_SECONDS,
              options,
            );
      return put(record, 0n, { ...options, lease });
    },
    /** Updates the record and keeps its lease. Used to save the last use. */
    replace: (stored: Stored<ApiTokenRecord>, record: ApiTokenRecord, options: CommitOptions): Promise<CommitResult> =>
      put(record, stored.modRevision, { ...options, lease: stored.lease }),
    /** Updates the record with a new lease that deletes it after 7 days. */
    revoke: async (
      stored: Stored<ApiTokenRecord>,
      record: ApiTokenRecord,
      options: CommitOptions,
    ): Promise<CommitResult> =>
      put(record, stored.modRevision, { ...options, lease: await grantLease({ etcd }, RETENTION_SECONDS, options) }),
  };
};
export type ApiTokensStore = ReturnType<typeof createApiTokensStore>;
