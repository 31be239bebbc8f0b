// The etcd records that count failed sign-in attempts per account and per IP address, for all replicas together.

import { tryOrNull } from '@quorate/core/errors/attempt';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, modifyRecord, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';

/** The consecutive failed attempts and the lockout of one account. Times are in Unix milliseconds. */
// @stored etcd/access/account-lockouts
export const AccountLockoutRecordSchema = z.object({
  v: z.literal(1),
  failures: z.number().int(),
  blockedUntilMs: z.number().int(),
  atMs: z.number().int(),
  /** The random ID of the last attempt, which distinguishes its write from concurrent writes. */
  attempt: z.string(),
});
export type AccountLockoutRecord = z.infer<typeof AccountLockoutRecordSchema>;
/** The number of failed attempts from one IP address since `sinceMs`. */
// @stored etcd/access/address-counts
export const AddressCountRecordSchema = z.object({
  v: z.literal(1),
  count: z.number().int(),
  sinceMs: z.number().int(),
  attempt: z.string(),
});
export type AddressCountRecord = z.infer<typeof AddressCountRecordSchema>;
export const accountLockoutCodec = createCodec(AccountLockoutRecordSchema);
const addressCountCodec = createCodec(AddressCountRecordSchema);

/** A counter expires after this long without attempts. */
const COUNTER_TTL_SECONDS = 3_600;

export type ThrottleState = {
  readonly account: Stored<AccountLockoutRecord> | null;
  readonly address: Stored<AddressCountRecord> | null;
};
export type ThrottleKeys = { readonly accountId: string | null; readonly addressId: string };

/** Creates the store for the counters of failed sign-in attempts. */
export const createThrottleStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => ({
  read: async (ids: ThrottleKeys, signal: AbortSignal): Promise<ThrottleState> => {
    const keysToRead = [
      keys.addressCount(ids.addressId),
      ...(ids.accountId === null ? [] : [keys.accountLockout(ids.accountId)]),
    ];
    const { gets } = await confirmedRead(etcd, () =>
      etcd.txn({ compares: [], then: keysToRead.map((key) => ({ kind: 'get', key })) }, { signal }),
    );
    return { address: decode(addressCountCodec, gets[0]), account: decode(accountLockoutCodec, gets[1]) };
  },
  /**
   * Writes both counters in one transaction, and deletes a counter that is null. Returns false if either has changed
   * since `before` was read.
   */
  write: async (
    ids: ThrottleKeys,
    change: { before: ThrottleState; account: AccountLockoutRecord | null; address: AddressCountRecord | null },
    options: CommitOptions,
  ): Promise<boolean> => {
    const lease = change.account || change.address ? await grantLease({ etcd }, COUNTER_TTL_SECONDS, options) : 0n;
    const writes: { key: string; before: Stored<unknown> | null; value: Uint8Array | null }[] = [
      {
        key: keys.addressCount(ids.addressId),
        before: change.before.address,
        value: change.address && addressCountCodec.encode(change.address),
      },
    ];
    if (ids.accountId !== null)
      writes.push({
        key: keys.accountLockout(ids.accountId),
        before: change.before.account,
        value: change.account && accountLockoutCodec.encode(change.account),
      });
    const compares = writes.map(
      ({ key, before }): Compare => ({ kind: 'mod-revision', key, equals: before?.modRevision ?? 0n }),
    );
    const then = writes.map(
      ({ key, value }): Op => (value ? { kind: 'put', key, value, lease } : { kind: 'delete', key }),
    );
    return (await commit({ etcd }, { compares, then }, options)).ok;
  },
  /** Deletes the given account lockout records, regardless of their state. The operation is idempotent. */
  clear: async (accountIds: readonly string[], options: CommitOptions): Promise<void> => {
    for (const id of accountIds) {
      const key = keys.accountLockout(id);
      await modifyRecord(etcd, { key, codec: accountLockoutCodec, ifUnreadable: null, ...options }, () => ({
        value: null,
      }));
    }
  },
});
export type ThrottleStore = ReturnType<typeof createThrottleStore>;

/** Treats an unreadable record as missing, so that it cannot block all sign-ins. */
const decode = <T>(
  codec: { decode: (kv: KeyValue) => Stored<T> },
  kv: KeyValue | null | undefined,
): Stored<T> | null => {
  if (!kv) return null;
  return tryOrNull(() => codec.decode(kv));
};
