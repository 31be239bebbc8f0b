/**
 * Stores the certificates that were revoked because their member was removed or their join was rolled back. Each
 * certificate has one etcd key, with a lease that expires only after the certificate itself has expired.
 */
import type { EtcdClient, Op } from '@quorate/etcd/api';
import type { RevokedCertificate } from '@quorate/pki/revocation-list';
import * as z from 'zod';
import { keysForKind } from '../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../platform/store/txn';
import { watchForWakeUps } from '../../platform/store/wake-watch';

/** How long a revocation is kept. Leaf certificates are valid for at most a year. */
export const REVOCATION_TTL_MS = 400 * 86_400_000;

/** The record of one revoked certificate. `atMs` is the revocation time in Unix milliseconds. */
// @stored etcd/revoked-certificates
export const RevocationSchema = z.object({ v: z.literal(1), serial: z.string(), atMs: z.number().int() });
const codec = createCodec(RevocationSchema);
const REVOCATION_KEYS = keysForKind('revoked-certificates');

export type RevocationEtcd = RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>;

/** Yields an item whenever a revocation is added or expires, until the signal is aborted. */
export const watchRevocations = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  watchForWakeUps(etcd, { prefix: REVOCATION_KEYS.prefix, signal });

export const createRevocationsStore = (etcd: RevocationEtcd) => {
  const records = createRecords(etcd, { schema: RevocationSchema, ...REVOCATION_KEYS });
  return {
    list: async (read: ReadOptions = {}): Promise<RevokedCertificate[]> =>
      (await records.list(read)).records.map(({ value: { serial, atMs } }) => ({ serial, atMs })),
    /** Adds revocations that are missing from etcd, for example after a restore of older data. */
    add: async (revoked: readonly RevokedCertificate[], write: CommitOptions = {}): Promise<void> => {
      for (const { serial, atMs } of revoked) {
        const [putOp] = await buildRevokeOps(etcd, { serials: [serial], atMs }, write);
        if (putOp !== undefined)
          await commit(
            { etcd },
            { compares: [{ kind: 'create-revision', key: REVOCATION_KEYS.getKey(serial), equals: 0n }], then: [putOp] },
            write,
          );
      }
    },
  };
};
export type RevocationsStore = ReturnType<typeof createRevocationsStore>;

/**
 * Returns the etcd operations that revoke these certificates. The caller adds them to the transaction that removes the
 * member or ends the join.
 */
export const buildRevokeOps = async (
  etcd: RevocationEtcd,
  { serials, atMs }: { readonly serials: readonly string[]; readonly atMs: number },
  write: CommitOptions,
): Promise<Op[]> => {
  if (serials.length === 0) return [];
  const lease = await grantLease({ etcd }, REVOCATION_TTL_MS / 1_000, write);
  return serials.map((serial) => ({
    kind: 'put',
    key: REVOCATION_KEYS.getKey(serial),
    value: codec.encode({ v: 1, serial, atMs }),
    lease,
  }));
};
