/**
 * Puts a cluster on hold after a restore, keeps revocations and newer records in force, and stores the review. Every way
 * to switch the cluster's data calls `reviewDataSwitch`. See DESIGN.md.
 */

import type { ChangeSummary, RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import { needsAcceptance } from '@quorate/core/cluster-restore/restore/review-text';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { readRevision } from '@quorate/etcd/database-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type ReviewRecord, reviewCodec, reviewUnchanged } from '../../../platform/restore-hold';
import { keys, keysForKind, keysForResource } from '../../../platform/store/keys';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { type RecordsEtcd, type Stored, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import { codec as fenceOffsetCodec } from '../../jobs/fencing/store';
import { countChanges, toListedChange } from './change-list';
import { type DataSet, readChangedKeys, readFileData, readLiveData } from './data-sets';
import { assumeLostSuspension, keepHaSuspension } from './keep-ha-suspension';
import { planReview, type ReviewInput, readReview } from './plan-review';
import {
  type JobsEtcd,
  listExternalJobs,
  RESTORED_JOBS_CHANGE,
  RESTORED_JOBS_ID,
  UNVERIFIED_JOBS_CHANGE,
} from './restored-jobs';
import {
  commitGuarded,
  deleteOffers,
  type GuardedContext,
  LAST_CHARACTER,
  readAllChanges,
  toChangeWrite,
  toOfferWrite,
  toReview,
  writeInBatches,
} from './store';
import { listUnverifiedCredentials, releaseTokens, suspendTokens } from './unverified-credentials';

export type ReviewDeps = {
  readonly etcd: RecordsEtcd & JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Without it, every record counts as readable. */
  readonly validateRecord?: RecordCheck;
};
export type DataSwitch = Pick<ReviewInput, 'targetRevision' | 'isPartial' | 'lostRevisions' | 'newerCredentials'> & {
  /** The ID of the operation, which is the same on every replica. */
  readonly id: string;
  /** The etcd database file of the data that was replaced, or null if there is none. */
  readonly previousDatabase: string | null;
  /** The user who accepted the defaults in advance, or null. */
  readonly acceptedBy: string | null;
  /** True if the object store had the credentials of the lost cluster, even if they are not newer than the backup. */
  readonly hasOffSiteCredentials?: boolean;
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
const MAX_REVISION = 2n ** 63n;
const UNCHANGED: Previous = { data: null, revision: null, only: null };

/**
 * Stores a provisional review, which puts the cluster on hold, so that nodes can connect before `reviewDataSwitch` has
 * finished. It takes one transaction, regardless of the size of the data. Does nothing if the operation has a review.
 */
export const beginReview = async (
  { etcd, clock }: ReviewDeps,
  { id, acceptedBy }: Pick<DataSwitch, 'id' | 'acceptedBy'>,
  signal: AbortSignal,
): Promise<void> => {
  for (;;) {
    const kv = await etcd.get(keys.reviewState, { signal });
    const earlier = kv && tryDecode(reviewCodec, kv);
    if (earlier?.id === id) return;
    const value = reviewCodec.encode({
      v: 1,
      id,
      // If the data is compared with itself, it stays as incomplete as it was.
      newerState: earlier?.state === 'pending' ? earlier.newerState : 'known',
      counts: countChanges([]),
      hasAdministrator: true,
      ...decideState({ acceptedBy, isRequired: true, nowMs: clock.now() }),
      mergedRevision: null,
      isProvisional: true,
    });
    const then: Op[] = [{ kind: 'put', key: keys.reviewState, value }];
    if ((await commit({ etcd }, { compares: [reviewUnchanged(kv?.modRevision ?? 0n)], then }, { signal })).ok) return;
  }
};

/** Returns true if the stored record is the review of this operation, and is no longer provisional. */
export const isCompleteReview = (kv: KeyValue | null | undefined, id: string): boolean => {
  const review = kv ? tryDecode(reviewCodec, kv) : null;
  return review?.id === id && review.isProvisional !== true;
};

/**
 * Keeps revocations and newer records in the restored data in `etcd`, and stores the list of changes. The function is idempotent,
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
    const previous = await readPrevious(deps, options, existing?.value ?? null);
    if (existing !== null && (previous === null || previous.data === null)) return toReview(existing.value);
    const guard = reviewUnchanged(kv?.modRevision ?? 0n);
    const review = await writeReview({ ...deps, guard, signal }, options, { existing, previous }).catch(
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

type WriteContext = ReviewDeps & GuardedContext;
type ReviewState = {
  readonly existing: Stored<ReviewRecord> | null;
  readonly previous: Previous | null;
};

/** Plans and writes the review once. Throws `CONFLICT` after a concurrent write. */
const writeReview = async (
  context: WriteContext,
  options: DataSwitch,
  { existing, previous }: ReviewState,
): Promise<ReviewRecord> => {
  const { etcd, signal } = context;
  const { id } = options;
  if (previous?.data) await writeInBatches(context, keepHaSuspension(previous.data, previous.only), null);
  const target = await readLiveData(etcd, signal);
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
    isReadable: (kv) => (context.validateRecord?.(kv) ?? null) === null,
  });
  // A hold that has ended never begins again, so a late voter only keeps its newer records.
  const mayAsk = existing === null || existing.value.state === 'pending';
  const hasJobs = existing === null && previous !== UNCHANGED && !(await listExternalJobs(etcd, signal).next()).done;
  const jobsChange = previous === null ? UNVERIFIED_JOBS_CHANGE : RESTORED_JOBS_CHANGE;
  const listed = [...plan.changes, ...(hasJobs ? [toListedChange(jobsChange)] : [])];
  const entries = [
    ...listed.filter(({ change }) => mayAsk || !change.rollBackId).map((change) => toChangeWrite(id, change)),
    ...(mayAsk ? plan.kept.offers : []).map((offer) => toOfferWrite(id, offer)),
  ];
  // The list comes first. After the writes, the restored data no longer shows the differences.
  await writeInBatches(context, entries, null);
  await writeInBatches(context, plan.writes, target);
  // Nodes update their records as soon as they connect, and repeat an update that these writes replace.
  await writeInBatches(context, plan.kept.writes, null);
  if (existing === null) await reviewCredentials(context, options, plan.summary);
  const changes = await readAllChanges(etcd, id, signal);
  const summary = { ...plan.summary, counts: countChanges(changes) };
  const mergedRevision = previous?.revision?.toString() ?? null;
  const review: ReviewRecord = existing
    ? { ...existing.value, counts: summary.counts, hasAdministrator: summary.hasAdministrator, mergedRevision }
    : {
        v: 1,
        id,
        ...summary,
        ...decideState({ ...options, isRequired: needsAcceptance(summary), nowMs: context.clock.now() }),
        mergedRevision,
        vmOrder: findVmOrder({ previous, target }, options)?.toString(),
        hasRestoredJobs: changes.some(({ rollBackId }) => rollBackId === RESTORED_JOBS_ID),
      };
  await commitGuarded(context, {
    compares: [],
    then: [
      { kind: 'put', key: keys.reviewState, value: reviewCodec.encode(review) },
      ...deleteOthers(keysForKind('restore-review/changes').prefix, id),
      ...deleteOthers(keysForKind('restore-review/offers').prefix, id),
      ...(review.state === 'pending' ? [] : [deleteOffers(id)]),
    ],
  });
  return review;
};

/** Suspends the tokens if newer revocations are unknown. A backup can itself contain suspended tokens. */
const reviewCredentials = async (
  context: WriteContext,
  { id, acceptedBy, hasOffSiteCredentials }: DataSwitch,
  { newerState }: ChangeSummary,
): Promise<void> => {
  const areRevocationsLost = newerState === 'lost' && !hasOffSiteCredentials;
  if (areRevocationsLost) await listUnverifiedCredentials(context, id);
  await (areRevocationsLost && acceptedBy === null
    ? suspendTokens(context, context.clock.now())
    : releaseTokens(context));
};

/**
 * Returns the order up to which the VM records include every signed copy, or undefined if the cluster has no nodes. A
 * value that is too low only makes more records follow their nodes.
 */
const findVmOrder = (
  { previous, target }: { readonly previous: Previous | null; readonly target: DataSet },
  { targetRevision }: DataSwitch,
): bigint | undefined => {
  const latest = previous?.data ?? target;
  const select = (data: DataSet, plural: string) =>
    [...data.values()].filter(({ key }) => key.startsWith(keysForResource(plural).prefix));
  if (select(latest, 'nodes').length + select(target, 'nodes').length === 0) return undefined;
  const unfinished = readReview(latest)?.vmOrder;
  if (unfinished !== undefined) return BigInt(unfinished);
  const revision =
    previous?.revision ?? targetRevision ?? maxRevision([0n, ...select(latest, 'vms').map((kv) => kv.modRevision)]);
  const offset = latest.get(keys.jobs.fenceOffset);
  return revision + BigInt((offset && tryDecode(fenceOffsetCodec, offset)?.offset) ?? 0);
};

const decideState = ({
  acceptedBy,
  isRequired,
  nowMs,
}: {
  acceptedBy: string | null;
  isRequired: boolean;
  nowMs: number;
}): Pick<ReviewRecord, 'state' | 'createdAt' | 'acceptedBy' | 'acceptedAt'> => {
  const createdAt = new Date(nowMs).toISOString();
  if (isRequired && acceptedBy !== null) return { state: 'accepted', createdAt, acceptedBy, acceptedAt: createdAt };
  return { state: isRequired ? 'pending' : 'not-required', createdAt, acceptedBy: null, acceptedAt: null };
};

/** Deletes the keys of all reviews but one. The restored data contains the review of its own last restore. */
const deleteOthers = (prefix: string, id: string): Op[] => [
  { kind: 'delete', key: prefix, through: `${prefix}${id}` },
  { kind: 'delete', key: `${prefix}${id}0`, through: `${prefix}${LAST_CHARACTER}` },
];
