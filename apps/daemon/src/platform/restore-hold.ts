/**
 * Reads the hold: the state of the whole cluster after a restore, or after a recovery that may have lost writes. Every
 * module asks this file whether it may act. `modules/cluster-restore/review` starts and ends the hold. See its DESIGN.md.
 */

import { StoredReviewSchema } from '@quorate/core/cluster-restore/restore/review';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, type Wording } from '@quorate/core/steps/advice';
import type { Compare, EtcdClient, KeyValue } from '@quorate/etcd/api';
import { createFeed } from '@quorate/kit/feed';
import * as z from 'zod';
import { confirmedRead } from './store/confirmed-read';
import { keys } from './store/keys';
import { createCodec, type RecordsEtcd, tryDecode } from './store/records';

const DigitsSchema = z.string().regex(/^\d+$/);
// @stored etcd/restore-review/state
export const ReviewRecordSchema = StoredReviewSchema.extend({
  v: z.literal(1),
  /** The last revision of the replaced data that was merged, in decimal, or null if that data was not available. */
  mergedRevision: DigitsSchema.nullable(),
  /** True until the restored data has been compared with the newer data. */
  isProvisional: z.boolean().optional(),
  /** Set until the VM records were compared with the nodes. A signed copy above this order is newer than the records. */
  vmOrder: DigitsSchema.optional(),
  /** Set until the restored webhooks and commands were canceled or rolled back. */
  hasRestoredJobs: z.boolean().optional(),
});
export type ReviewRecord = z.output<typeof ReviewRecordSchema>;
export const reviewCodec = createCodec(ReviewRecordSchema);

/** The review of a cluster that is on hold, with the etcd revision of its last change. */
export type Hold = ReviewRecord & { readonly modRevision: bigint };
export type RestoreHold = ReturnType<typeof createRestoreHold>;

/** Returns true while the VM records may be outdated. */
export const awaitsNodes = (review: ReviewRecord | null): boolean =>
  review !== null && (review.isProvisional === true || review.vmOrder !== undefined);

export const isOnHold = (review: ReviewRecord): boolean =>
  review.state === 'pending' || review.hasRestoredJobs === true || awaitsNodes(review);

/** Returns the condition that the stored review is still the one that was read at this revision, or absent for 0. */
export const reviewUnchanged = (modRevision: bigint): Compare => ({
  kind: 'mod-revision',
  key: keys.reviewState,
  equals: modRevision,
});

/** Builds the error `CLUSTER_ON_HOLD`. `refusal` says what is not possible, and until when. */
export const onHoldError = (refusal: Wording): AppError =>
  new AppError('CLUSTER_ON_HOLD', {
    message: advice`the cluster is on hold after a restore or a recovery, so ${refusal}`,
  });

export const vmsOnHoldError = (): AppError =>
  onHoldError('no VM can be changed until every host has reported or is confirmed as off');

const toHold = (kv: KeyValue | null | undefined): Hold | null => {
  const review = kv && tryDecode(reviewCodec, kv);
  return kv && review && isOnHold(review) ? { ...review, modRevision: kv.modRevision } : null;
};

/** Creates a replica's view of the hold. A hold begins only before a replica serves, so its end is final. */
export const createRestoreHold = (etcd: RecordsEtcd & Pick<EtcdClient, 'watch'>) => {
  /** Undefined until `follow` has read the hold. */
  const feed = createFeed<Hold | null | undefined>(undefined);
  const until = async (isDone: (hold: Hold | null) => boolean, signal: AbortSignal): Promise<void> => {
    for await (const hold of feed.watch(signal)) if (hold !== undefined && isDone(hold)) return;
    throw signal.reason;
  };
  return {
    /** The hold as the local member has it, null if there is none, or undefined until the replica serves. */
    feed: feed as Pick<typeof feed, 'get' | 'watch'>,
    /** The nodes for which this replica is waiting. The VMs module sets them. */
    awaitedNodes: createFeed<readonly string[]>([]),
    /** Returns the hold, or null. It costs a linearizable read only until the hold is known to have ended. */
    read: async (signal: AbortSignal): Promise<Hold | null> =>
      feed.get() === null ? null : toHold(await confirmedRead(etcd, () => etcd.get(keys.reviewState, { signal }))),
    /** Resolves once the VM records are current. Rejects only with the signal's reason. */
    untilNodesReported: (signal: AbortSignal) => until((hold) => !awaitsNodes(hold), signal),
    /** Resolves once there is no hold. Rejects only with the signal's reason. */
    untilEnded: (signal: AbortSignal) => until((hold) => hold === null, signal),
    /** Updates `feed` until the hold has ended. It needs no quorum. Throws the errors of a read and of a watch. */
    follow: async (signal: AbortSignal): Promise<void> => {
      if (feed.get() === null) return;
      const { kvs, revision } = await etcd.range({ prefix: keys.reviewState, serializable: true }, { signal });
      feed.set(toHold(kvs[0]));
      if (feed.get() === null) return;
      for await (const { events } of etcd.watch({ prefix: keys.reviewState, fromRevision: revision + 1n, signal })) {
        for (const { kind, kv } of events) feed.set(kind === 'put' ? toHold(kv) : null);
        if (feed.get() === null) return;
      }
    },
  };
};
