/** Stores the review of the latest restore: its list of changes, and the old values that can be rolled back. */

import {
  type RestoreChange,
  RestoreChangeSchema,
  type RestoreReview,
  RestoreReviewSchema,
} from '@quorate/core/cluster-restore/restore/review';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { isOnHold, type ReviewRecord, reviewCodec } from '../../../platform/restore-hold';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, readAll, type Stored, tryDecode } from '../../../platform/store/records';
import { commit, grantLease, type Txn } from '../../../platform/store/txn';
import { keyToPath, pathToKey } from '../../../platform/store/walk-records';
import type { ListedChange } from './change-list';
import type { DataSet } from './data-sets';
import type { RecordWrite } from './keep-revocations';

/** `guard` is the condition that the review is unchanged. */
export type GuardedContext = {
  readonly etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>;
  readonly guard: Compare;
  readonly signal: AbortSignal;
};

// @stored etcd/restore-review/changes
export const changeCodec = createCodec(RestoreChangeSchema.extend({ v: z.literal(1) }));
/** `value` is the record in the backup, or null if the backup does not have it. */
// @stored etcd/restore-review/offers
export const offerCodec = createCodec(z.object({ v: z.literal(1), value: z.base64().nullable() }));

const PAGE_SIZE = 250;
const MAX_BATCH_OPS = 500;
const MAX_BATCH_BYTES = 700_000;
/** Sorts after every character of a key. */
export const LAST_CHARACTER = '\u{10ffff}';

/** Converts the stored review to its API form. */
export const toReview = (record: ReviewRecord, awaitedNodes: readonly string[] = []): RestoreReview =>
  RestoreReviewSchema.parse({
    ...record,
    isOnHold: isOnHold(record),
    awaitedNodes: record.vmOrder ? awaitedNodes : [],
  });

/** Returns the review, or null if this data was never restored. The read is linearizable. */
export const readStoredReview = async (
  etcd: RecordsEtcd,
  signal: AbortSignal,
): Promise<Stored<ReviewRecord> | null> => {
  const kv = await confirmedRead(etcd, () => etcd.get(keys.reviewState, { signal }));
  return kv === null ? null : reviewCodec.decode(kv);
};

export const toChangeWrite = (id: string, { sortKey, change }: ListedChange): RecordWrite => ({
  key: `${keys.reviewChanges(id)}${sortKey}`,
  value: changeCodec.encode({ v: 1, ...change }),
});

/** Yields the changes of a review in list order, starting at the cursor. */
export async function* readChanges(
  etcd: RecordsEtcd,
  { id, cursor = '' }: { readonly id: string; readonly cursor?: string | undefined },
  signal: AbortSignal,
): AsyncGenerator<ListedChange> {
  const prefix = keys.reviewChanges(id);
  for (let from: string | null = `${prefix}${cursor}`; from !== null;) {
    const range: { prefix: string; from: string; limit: number } = { prefix, from, limit: PAGE_SIZE };
    const { kvs, more } = await confirmedRead(etcd, () => etcd.range(range, { signal }));
    for (const kv of kvs) {
      const change = tryDecode(changeCodec, kv);
      if (change !== null) yield { sortKey: kv.key.slice(prefix.length), change: RestoreChangeSchema.parse(change) };
    }
    from = more ? `${kvs.at(-1)?.key}\0` : null;
  }
}

export const readAllChanges = async (etcd: RecordsEtcd, id: string, signal: AbortSignal): Promise<RestoreChange[]> => {
  const changes: RestoreChange[] = [];
  for await (const { change } of readChanges(etcd, { id }, signal)) changes.push(change);
  return changes;
};

/** Returns the write that stores `offer`, which would roll a record back. */
export const toOfferWrite = (id: string, { key, value }: RecordWrite): RecordWrite => ({
  key: `${keys.reviewOffers(id)}${keyToPath(key)}`,
  value: offerCodec.encode({ v: 1, value: value && Buffer.from(value).toString('base64') }),
});

/** Returns the writes that would roll back the records of a pending review. */
export const readOffers = async (etcd: RecordsEtcd, id: string, signal: AbortSignal): Promise<RecordWrite[]> => {
  const prefix = keys.reviewOffers(id);
  return (await readAll(etcd, { prefix, pageSize: PAGE_SIZE, signal })).map((kv) => {
    const { value } = offerCodec.decode(kv).value;
    return { key: pathToKey(kv.key.slice(prefix.length)), value: value === null ? null : Buffer.from(value, 'base64') };
  });
};

export const deleteOffers = (id: string): Op => ({
  kind: 'delete',
  key: keys.reviewOffers(id),
  through: `${keys.reviewOffers(id)}${LAST_CHARACTER}`,
});

/** Commits a transaction with the guard. Throws `CONFLICT` if a condition fails. */
export const commitGuarded = async (context: GuardedContext, { compares, then }: Txn): Promise<void> => {
  const { ok } = await commit(context, { compares: [context.guard, ...compares], then }, { signal: context.signal });
  if (!ok) throw new AppError('CONFLICT', { message: 'the review of the restore was changed concurrently' });
};

/**
 * Applies the writes in their order. A record in `read` keeps its lease, and must not have changed since.
 *
 * @throws AppError `CONFLICT` after a concurrent write. The earlier batches then stay applied.
 */
export const writeInBatches = async (context: GuardedContext, writes: readonly RecordWrite[], read: DataSet | null) => {
  const leases = new Map<number, bigint>();
  let batch = { compares: [] as Compare[], then: [] as Op[], bytes: 0 };
  for (const { key, value, ttlSeconds } of writes) {
    if (batch.then.length === MAX_BATCH_OPS || batch.bytes > MAX_BATCH_BYTES) {
      await commitGuarded(context, batch);
      batch = { compares: [], then: [], bytes: 0 };
    }
    const stored = read?.get(key);
    if (ttlSeconds !== undefined && !leases.has(ttlSeconds))
      leases.set(ttlSeconds, await grantLease(context, ttlSeconds, { signal: context.signal }));
    const lease = ttlSeconds === undefined ? stored?.lease : leases.get(ttlSeconds);
    if (stored !== undefined) batch.compares.push({ kind: 'mod-revision', key, equals: stored.modRevision });
    batch.then.push(
      value === null ? { kind: 'delete', key } : { kind: 'put', key, value, ...(lease ? { lease } : {}) },
    );
    batch.bytes += 2 * key.length + (value?.length ?? 0);
  }
  if (batch.then.length > 0) await commitGuarded(context, batch);
};
