// The etcd records of sessions, and the markers for single-use secrets that have been used.

import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';

/** A stored session. It contains the cookie's digest, never the cookie. Times are in Unix milliseconds. */
// @stored etcd/access/sessions
export const SessionRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  userId: z.string(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  /** The session is valid only while this equals the epoch of the user's credentials. */
  epoch: z.number().int(),
  createdAtMs: z.number().int(),
  /** This value can be several minutes out of date. See `authentication/last-used.ts`. */
  lastUsedAtMs: z.number().int(),
  expiresAtMs: z.number().int(),
  from: z.string(),
  agent: z.string(),
  method: z.enum(['password', 'password+two-factor', 'passkey', 'oidc', 'setup']),
  /** The encrypted ID token of an OIDC session, which is used as a hint for signing out at the provider. */
  idToken: z.string().optional(),
});
export type SessionRecord = z.infer<typeof SessionRecordSchema>;
export const sessionCodec = createCodec(SessionRecordSchema);

// @stored etcd/access/used-nonces
export const UsedMarkerSchema = z.object({ v: z.literal(1), by: z.string() });
const usedMarkerCodec = createCodec(UsedMarkerSchema);

/** Creates the store for sessions. New sessions are written by the users store, together with the credentials. */
export const createSessionsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => ({
  get: async (id: string, signal: AbortSignal): Promise<Stored<SessionRecord> | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.session(id), { signal }));
    return kv ? sessionCodec.decode(kv) : null;
  },
  /** Grants a lease that expires together with the session. */
  grantLease: (record: SessionRecord, options: CommitOptions): Promise<bigint> =>
    grantLease({ etcd }, Math.max(1, Math.ceil((record.expiresAtMs - record.createdAtMs) / 1_000)), options),
  replace: (stored: Stored<SessionRecord>, record: SessionRecord, options: CommitOptions): Promise<CommitResult> => {
    const key = keys.session(record.id);
    const value = sessionCodec.encode(record);
    return commit(
      { etcd },
      {
        compares: [{ kind: 'mod-revision', key, equals: stored.modRevision }],
        then: [{ kind: 'put', key, value, lease: stored.lease }],
      },
      options,
    );
  },
  /**
   * Deletes sessions. `removed` lists only the IDs that this call deleted, so concurrent calls never count one twice.
   */
  remove: async (
    ids: readonly string[],
    options: CommitOptions,
  ): Promise<{ removed: readonly string[]; revision: bigint }> => {
    let revision = 0n;
    const removed: string[] = [];
    for (const id of ids) {
      const key = keys.session(id);
      const kv = await confirmedRead(etcd, () => etcd.get(key, options.signal ? { signal: options.signal } : {}));
      if (!kv) continue;
      // Compare the create revision, so that a concurrent update of the last-used time cannot prevent the deletion.
      const result = await commit(
        { etcd },
        { compares: [{ kind: 'create-revision', key, equals: kv.createRevision }], then: [{ kind: 'delete', key }] },
        options,
      );
      if (!result.ok) continue;
      removed.push(id);
      revision = result.revision;
    }
    return { removed, revision };
  },
  /**
   * Marks a single-use secret as used. Returns false if another request has already used it. `by` must be unique to the
   * request and stay the same when the request is retried.
   */
  markUsed: async (use: { id: string; by: string; ttlSeconds: number }, options: CommitOptions): Promise<boolean> => {
    const lease = await grantLease({ etcd }, use.ttlSeconds, options);
    const key = keys.usedNonce(use.id);
    const value = usedMarkerCodec.encode({ v: 1, by: use.by });
    const result = await commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }], then: [{ kind: 'put', key, value, lease }] },
      options,
    );
    if (result.ok) return true;
    const kv = await confirmedRead(etcd, () => etcd.get(key, options.signal ? { signal: options.signal } : {}));
    return kv !== null && usedMarkerCodec.decode(kv).value.by === use.by;
  },
});
export type SessionsStore = ReturnType<typeof createSessionsStore>;
