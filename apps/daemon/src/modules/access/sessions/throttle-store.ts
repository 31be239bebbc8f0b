import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';

/** Wrong attempts at one account. Times in wall-clock milliseconds. */
export const AccountPauseRowSchema = z.object({
  v: z.literal(1),
  failures: z.number().int(),
  blockedUntilMs: z.number().int(),
  atMs: z.number().int(),
  /** Unlike that of any other attempt, so that each write is told apart from its competitors. */
  attempt: z.string(),
});
export type AccountPauseRow = z.infer<typeof AccountPauseRowSchema>;
/** Wrong attempts from one address since `sinceMs`. */
const AddressCountRowSchema = z.object({
  v: z.literal(1),
  count: z.number().int(),
  sinceMs: z.number().int(),
  attempt: z.string(),
});
export type AddressCountRow = z.infer<typeof AddressCountRowSchema>;
export const accountPauseCodec = createCodec(AccountPauseRowSchema);
const addressCountCodec = createCodec(AddressCountRowSchema);

/** Forgotten when nobody tried for this long. */
const FORGET_SECONDS = 3_600;

export type ThrottleState = {
  readonly account: Stored<AccountPauseRow> | null;
  readonly address: Stored<AddressCountRow> | null;
};
export type ThrottleKeys = { readonly accountId: string | null; readonly addressId: string };

/** What wrong sign-ins leave behind, shared by all replicas. */
export const createThrottleStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => ({
  read: async (of: ThrottleKeys, signal: AbortSignal): Promise<ThrottleState> => {
    const wanted = [
      keys.addressCount(of.addressId),
      ...(of.accountId === null ? [] : [keys.accountPause(of.accountId)]),
    ];
    const { gets } = await confirmedRead(etcd, () =>
      etcd.txn({ compares: [], then: wanted.map((key) => ({ kind: 'get', key })) }, { signal }),
    );
    return { address: decode(addressCountCodec, gets[0]), account: decode(accountPauseCodec, gets[1]) };
  },
  /** Both at once, when nobody was faster; null removes. */
  write: async (
    of: ThrottleKeys,
    change: { before: ThrottleState; account: AccountPauseRow | null; address: AddressCountRow | null },
    write: CommitOptions,
  ): Promise<boolean> => {
    const lease = change.account || change.address ? await grantLease({ etcd }, FORGET_SECONDS, write) : 0n;
    const rows: { key: string; before: Stored<unknown> | null; value: Uint8Array | null }[] = [
      {
        key: keys.addressCount(of.addressId),
        before: change.before.address,
        value: change.address && addressCountCodec.encode(change.address),
      },
    ];
    if (of.accountId !== null)
      rows.push({
        key: keys.accountPause(of.accountId),
        before: change.before.account,
        value: change.account && accountPauseCodec.encode(change.account),
      });
    const compares = rows.map(
      ({ key, before }): Compare => ({ kind: 'mod-revision', key, equals: before?.modRevision ?? 0n }),
    );
    const then = rows.map(
      ({ key, value }): Op => (value ? { kind: 'put', key, value, lease } : { kind: 'delete', key }),
    );
    return (await commit({ etcd }, { compares, then }, write)).ok;
  },
  /** Removes pauses, whatever they are now. Safe to repeat. */
  clear: async (accountIds: readonly string[], write: CommitOptions): Promise<void> => {
    for (const id of accountIds) {
      const key = keys.accountPause(id);
      for (;;) {
        const kv = await confirmedRead(etcd, () => etcd.get(key, write.signal ? { signal: write.signal } : {}));
        if (!kv) break;
        const { ok } = await commit(
          { etcd },
          { compares: [{ kind: 'mod-revision', key, equals: kv.modRevision }], then: [{ kind: 'delete', key }] },
          write,
        );
        if (ok) break;
      }
    }
  },
});
export type ThrottleStore = ReturnType<typeof createThrottleStore>;

/** A record that cannot be read counts as none: it must not lock everybody out. */
const decode = <T>(
  codec: { decode: (kv: KeyValue) => Stored<T> },
  kv: KeyValue | null | undefined,
): Stored<T> | null => {
  if (!kv) return null;
  try {
    return codec.decode(kv);
  } catch {
    return null;
  }
};
