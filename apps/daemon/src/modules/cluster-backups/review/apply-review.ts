/**
 * Keeps revocations in force in data that was just restored, and stores the review. Every way to switch the cluster's
 * data calls `reviewDataSwitch`. See DESIGN.md.
 */

import type { RestoreChange, RestoreReview } from '@quorate/core/cluster-backups/restore/review';
import { needsAcceptance } from '@quorate/core/cluster-backups/restore/review-text';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { readRevision } from '@quorate/etcd/database-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { keys, keysForKind } from '../../../platform/store/keys';
import { type RecordsEtcd, type Stored, tryDecode } from '../../../platform/store/records';
import { commit, grantLease } from '../../../platform/store/txn';
import { keyToPath } from '../../../platform/store/walk-records';
import { countChanges } from './change-list';
import { type DataSet, readChangedKeys, readFileData, readLiveData } from './data-sets';
import { ABSENT_RECORD } from './held-filters';
import { assumeLostSuspension, keepHaSuspension } from './keep-ha-suspension';
import type { RecordWrite } from './keep-revocations';
import { planReview, type ReviewInput } from './plan-review';
import {
  changeCodec,
  createReviewStore,
  LAST_CHARACTER,
  type ReviewRecord,
  reviewCodec,
  reviewUnchanged,
  toReview,
} from './store';

export type ReviewDeps = {
  readonly etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant' | 'watch'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
};
export type DataSwitch = Pick<ReviewInput, 'targetRevision' | 'isPartial' | 'lostRevisions'> & {
  /** The ID of the operation, which is the same on every replica. */
  readonly id: string;
  /** The etcd database file of the data that was replaced, or null if there is none. */
  readonly previousDatabase: string | null;
  /** The user who accepted the changes in advance, or null. */
  readonly acceptedBy: string | null;
  /** True if no data was replaced, as in a quorum recovery. */
  readonly keepsData?: boolean;
  /** The ID of the restore that created the replaced data, if this replica has never reviewed that restore. */
  readonly unreviewedId?: string | null;
};

/** The replaced data. `only` is set if a review already covers all keys but these. */
type Previous = {
  /** Null if nothing was revoked or changed, so that the restored data is compared with itself. */
  readonly data: DataSet | null;
  readonly revision: bigint | null;
  readonly only: ReadonlySet<string> | null;
};

const MAX_ATTEMPTS = 20;
const MAX_BATCH_OPS = 500;
const MAX_BATCH_BYTES = 700_000;
const MAX_REVISION = 2n ** 63n;
const UNCHANGED: Previous = { data: null, revision: null, only: null };

/**
 * Stores a provisional review, with which nodes keep their filters and can connect before `reviewDataSwitch` has
 * finished. It takes one transaction, regardless of the size of the data. Does nothing if the operation has a review.
 */
export const beginReview = async (
  { etcd, clock }: ReviewDeps,
  { id, acceptedBy }: Pick<DataSwitch, 'id' | 'acceptedBy'>,
  signal: AbortSignal,
): Promise<void> => {
  const value = reviewCodec.encode({
    v: 1,
    id,
    newerState: 'lost',
    counts: countChanges([]),
    hasAdministrator: true,
    ...decideState(null, { acceptedBy, isRequired: true, nowMs: clock.now() }),
    mergedRevision: null,
    isProvisional: true,
  });
  const then: Op[] = [{ kind: 'put', key: keys.reviewState, value }];
  for (;;) {
    const kv = await etcd.get(keys.reviewState, { signal });
    if (kv !== null && tryDecode(reviewCodec, kv)?.id === id) return;
    if ((await commit({ etcd }, { compares: [reviewUnchanged(kv?.modRevision ?? 0n)], then }, { signal })).ok) return;
  }
};

/** Returns true if the stored record is the review of this operation, and is no longer provisional. */
export const isCompleteReview = (kv: KeyValue | null | undefined, id: string): boolean => {
  const review = kv ? tryDecode(reviewCodec, kv) : null;
  return review?.id === id && review.isProvisional !== true;
};

/**
 * Removes revoked grants from the restored data in `etcd`, and stores the list of changes. The function is idempotent,
 * and replicas may call it concurrently. A replica whose previous data is newer than the data that was merged adds the
 * difference. Previous data that cannot be read counts as lost.
 *
 * @throws AppError `CONFLICT` after too many concurrent writes, and the errors of an etcd write.
 */
export const reviewDataSwitch = async (
  deps: ReviewDeps,
  options: DataSwitch,
  signal: AbortSignal,
): Promise<RestoreReview> => {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const kv = await deps.etcd.get(keys.reviewState, { signal });
    const found = kv && tryDecode(reviewCodec, kv);
    const own = kv !== null && found?.id === options.id ? { ...kv, value: found } : null;
    const existing = own?.value.isProvisional ? null : own;
    const describedAt = own?.value.isProvisional ? own.modRevision - 1n : undefined;
    const previous = await readPrevious(deps, options, existing?.value ?? null);
    if (existing !== null && (previous === null || previous.data === null)) return toReview(existing.value);
    const guard = reviewUnchanged(kv?.modRevision ?? 0n);
    const review = await writeReview({ ...deps, guard, signal }, options, { existing, previous, describedAt }).catch(
      (error: unknown) => {
        // A lease of a restored record can expire between the read and the write.
        if (isAppError(error, 'NOT_FOUND') || isAppError(error, 'CONFLICT')) return null;
        throw error;
      },
    );
    if (review !== null) return toReview(review);
  }
  throw new AppError('CONFLICT', { message: 'failed to review the restored data because of concurrent writes' });
};

/** Reads the replaced data. Returns null if it is unavailable, or if it has nothing that the review lacks. */
const readPrevious = async (
  { logger }: ReviewDeps,
  { previousDatabase: file, keepsData, unreviewedId }: DataSwitch,
  existing: ReviewRecord | null,
): Promise<Previous | null> => {
  if (keepsData) return UNCHANGED;
  if (file === null) return null;
  try {
    const merged = existing?.mergedRevision ?? null;
    const only = merged === null ? null : await readChangedKeys(file, BigInt(merged));
    if (only?.size === 0) return null;
    const data = await readFileData(file);
    // Restored data that was never reviewed has accepted no credential. What it lacks is newer, and was not revoked.
    if (unreviewedId && !isCompleteReview(data.get(keys.reviewState), unreviewedId)) return UNCHANGED;
    return { data, revision: await readRevision(file), only };
  } catch (error) {
    logger.warn({ file, chain: errorChain(error) }, 'failed to read the data from before the restore');
    return null;
  }
};

type WriteContext = ReviewDeps & { readonly guard: Compare; readonly signal: AbortSignal };
type ReviewState = {
  readonly existing: Stored<ReviewRecord> | null;
  readonly previous: Previous | null;
  /** The last revision before the provisional review, if there is one. */
  readonly describedAt: bigint | undefined;
};

/** Plans and writes the review once. Throws `CONFLICT` after a concurrent write. */
const writeReview = async (
  context: WriteContext,
  options: DataSwitch,
  { existing, previous, describedAt }: ReviewState,
): Promise<ReviewRecord> => {
  const { etcd, signal } = context;
  const { id } = options;
  if (previous?.data) await writeInBatches(context, keepHaSuspension(previous.data, previous.only), null);
  const target = await readLiveData(etcd, signal, describedAt);
  if (existing === null && (previous === null || options.isPartial))
    await writeInBatches(context, await assumeLostSuspension(etcd, previous?.data ?? target, signal), null);
  const sinceReview = existing === null ? [] : [{ from: existing.modRevision, to: MAX_REVISION }];
  const plan = planReview({
    ...options,
    current: previous === null ? null : (previous.data ?? target),
    target,
    only: previous?.only ?? null,
    lostRevisions: previous === null || options.isPartial ? (options.lostRevisions ?? null) : null,
    newerRevisions: sinceReview,
  });
  // The list comes first. After the writes, the restored data no longer shows what stays revoked.
  const entries = plan.changes.map(({ sortKey, change }) => ({
    key: `${keys.reviewChanges(id)}${sortKey}`,
    value: changeCodec.encode({ v: 1, ...change }),
  }));
  await writeInBatches(context, entries, null);
  await writeInBatches(context, plan.writes, target);
  const changes: RestoreChange[] = [];
  for await (const { change } of createReviewStore(etcd).changes(id, '', signal)) changes.push(change);
  const summary = { ...plan.summary, counts: countChanges(changes) };
  const review: ReviewRecord = {
    v: 1,
    id,
    ...summary,
    ...decideState(existing?.value ?? null, {
      ...options,
      isRequired: needsAcceptance(summary),
      nowMs: context.clock.now(),
    }),
    mergedRevision: previous?.revision?.toString() ?? null,
  };
  const held = [...(review.state === 'pending' ? plan.held : [])].map(([key, kv]) => ({
    key: `${keys.reviewFilters(id)}${keyToPath(key)}`,
    value: kv?.value ?? ABSENT_RECORD,
  }));
  await writeInBatches(context, held, null);
  await commitOrThrow(
    context,
    [],
    [
      { kind: 'put', key: keys.reviewState, value: reviewCodec.encode(review) },
      ...deleteOthers(keysForKind('restore-review/changes').prefix, id),
      ...deleteOthers(keysForKind('restore-review/filters').prefix, id),
    ],
  );
  return review;
};

const decideState = (
  existing: ReviewRecord | null,
  { acceptedBy, isRequired, nowMs }: { acceptedBy: string | null; isRequired: boolean; nowMs: number },
): Pick<ReviewRecord, 'state' | 'createdAt' | 'acceptedBy' | 'acceptedAt'> => {
  const createdAt = existing?.createdAt ?? new Date(nowMs).toISOString();
  if (existing?.state === 'accepted')
    return { state: 'accepted', createdAt, acceptedBy: existing.acceptedBy, acceptedAt: existing.acceptedAt };
  if (isRequired && acceptedBy !== null) return { state: 'accepted', createdAt, acceptedBy, acceptedAt: createdAt };
  return { state: isRequired ? 'pending' : 'not-required', createdAt, acceptedBy: null, acceptedAt: null };
};

/** Deletes the keys of all reviews but one. The restored data contains the review of its own last restore. */
const deleteOthers = (prefix: string, id: string): Op[] => [
  { kind: 'delete', key: prefix, through: `${prefix}${id}` },
  { kind: 'delete', key: `${prefix}${id}0`, through: `${prefix}${LAST_CHARACTER}` },
];

/** Applies the writes in their order. A record in `read` keeps its lease, and must not have changed since. */
const writeInBatches = async (context: WriteContext, writes: readonly RecordWrite[], read: DataSet | null) => {
  const leases = new Map<number, bigint>();
  let batch = { compares: [] as Compare[], then: [] as Op[], bytes: 0 };
  for (const { key, value, ttlSeconds } of writes) {
    if (batch.then.length === MAX_BATCH_OPS || batch.bytes > MAX_BATCH_BYTES) {
      await commitOrThrow(context, batch.compares, batch.then);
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
  if (batch.then.length > 0) await commitOrThrow(context, batch.compares, batch.then);
};

const commitOrThrow = async (context: WriteContext, compares: readonly Compare[], then: readonly Op[]) => {
  const { ok } = await commit(context, { compares: [context.guard, ...compares], then }, { signal: context.signal });
  if (!ok) throw new AppError('CONFLICT', { message: 'another replica is reviewing the restored data' });
};
