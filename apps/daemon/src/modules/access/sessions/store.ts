import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit, grantLease } from '../../../platform/store/txn';

/** A session at rest: the digest of its cookie, never the cookie. Times in wall-clock milliseconds. */
export const SessionRowSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  userId: z.string(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  /** Good while it equals that of the user's credentials. */
  epoch: z.number().int(),
  createdAtMs: z.number().int(),
  /** Behind the truth by some minutes: see modules/access/authentication/last-used.ts. */
  lastUsedAtMs: z.number().int(),
  expiresAtMs: z.number().int(),
  from: z.string(),
  agent: z.string(),
  method: z.enum(['password', 'password+second-factor', 'passkey', 'oidc', 'setup']),
  /** What the identity provider said when the session began there, sealed: it tells the provider who signs out. Absent for all others. */
  idToken: z.string().optional(),
});
export type SessionRow = z.infer<typeof SessionRowSchema>;
export const sessionCodec = createCodec(SessionRowSchema);

const SpentRowSchema = z.object({ v: z.literal(1), by: z.string() });
const spentCodec = createCodec(SpentRowSchema);

export const createSessionsStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => ({
  get: async (id: string, signal: AbortSignal): Promise<Stored<SessionRow> | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.session(id), { signal }));
    return kv ? sessionCodec.decode(kv) : null;
  },
  /** A lease that ends with the session. */
  grantLease: (row: SessionRow, write: CommitOptions): Promise<bigint> =>
    grantLease({ etcd }, Math.max(1, Math.ceil((row.expiresAtMs - row.createdAtMs) / 1_000)), write),
  replace: (stored: Stored<SessionRow>, row: SessionRow, write: CommitOptions): Promise<CommitResult> => {
    const key = keys.session(row.id);
    const value = sessionCodec.encode(row);
    return commit(
      { etcd },
      {
        compares: [{ kind: 'mod-revision', key, equals: stored.modRevision }],
        then: [{ kind: 'put', key, value, lease: stored.lease }],
      },
      write,
    );
  },
  /** Resolves to the ids that were still there; whoever was faster counts them. */
  remove: async (
    ids: readonly string[],
    write: CommitOptions,
  ): Promise<{ removed: readonly string[]; revision: bigint }> => {
    let revision = 0n;
    const removed: string[] = [];
    for (const id of ids) {
      const key = keys.session(id);
      const kv = await confirmedRead(etcd, () => etcd.get(key, write.signal ? { signal: write.signal } : {}));
      if (!kv) continue;
      // Compared with its creation alone: a change of the last use in between must not keep a session alive.
      const result = await commit(
        { etcd },
        { compares: [{ kind: 'create-revision', key, equals: kv.createRevision }], then: [{ kind: 'delete', key }] },
        write,
      );
      if (!result.ok) continue;
      removed.push(id);
      revision = result.revision;
    }
    return { removed, revision };
  },
  /** Marks a secret as used; false when somebody else did so before. `by` says who: unlike any other, and the same when the same one asks again. */
  spend: async (use: { id: string; by: string; ttlSeconds: number }, write: CommitOptions): Promise<boolean> => {
    const lease = await grantLease({ etcd }, use.ttlSeconds, write);
    const key = keys.spent(use.id);
    const value = spentCodec.encode({ v: 1, by: use.by });
    const result = await commit(
      { etcd },
      { compares: [{ kind: 'create-revision', key, equals: 0n }], then: [{ kind: 'put', key, value, lease }] },
      write,
    );
    if (result.ok) return true;
    const kv = await confirmedRead(etcd, () => etcd.get(key, write.signal ? { signal: write.signal } : {}));
    return kv !== null && spentCodec.decode(kv).value.by === use.by;
  },
});
export type SessionsStore = ReturnType<typeof createSessionsStore>;
