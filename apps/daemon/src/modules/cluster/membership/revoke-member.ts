import { isAppError } from '@quorate/core/errors/app-error';
import { JoinRecordSchema } from '@quorate/core/join/join-record';
import type { Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createRecords } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';
import { buildRevokeOps, type RevocationEtcd } from '../../certificates/revocations-store';
import { ReplicaRecordSchema } from '../definitions/replica';

/**
 * Returns the etcd operations that revoke all certificates of a member: those in its replica record and those that were
 * issued for its join.
 */
export const buildRevokeMemberOps = async (
  etcd: RevocationEtcd,
  { memberId, atMs }: { readonly memberId: string; readonly atMs: number },
  write: CommitOptions,
): Promise<Op[]> => {
  const read = write.signal ? { signal: write.signal } : {};
  const replicas = createRecords(etcd, { schema: ReplicaRecordSchema, prefix: keys.replicas, getKey: keys.replica });
  const joins = createRecords(etcd, { schema: JoinRecordSchema, prefix: keys.joins, getKey: keys.join });
  const replica = await replicas.get(memberId, read).catch((error: unknown) => {
    // After any other error the removal must be retried, or the member's certificates would never be revoked.
    if (!isAppError(error, 'RECORD_UNREADABLE')) throw error;
    return null;
  });
  const memberJoins = (await joins.list(read)).records.filter(({ value }) => value.memberId === memberId);
  const serials = new Set([
    ...(replica?.value.certificates ?? []),
    ...memberJoins.flatMap(({ value }) => value.certificates ?? []),
  ]);
  return buildRevokeOps(etcd, { serials: [...serials], atMs }, write);
};
