/** Stores the review of the latest restore: its state, its list of changes and the filters that stay in force. */

import {
  type RestoreChange,
  RestoreChangeSchema,
  type RestoreReview,
  RestoreReviewSchema,
} from '@quorate/core/cluster-backups/restore/review';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored, tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { ListedChange } from './change-list';

// @stored etcd/restore-review/state
export const ReviewRecordSchema = RestoreReviewSchema.extend({
  v: z.literal(1),
  /** The last revision of the replaced data that was merged, in decimal, or null if that data was not available. */
  mergedRevision: z.string().regex(/^\d+$/).nullable(),
  /** True until the data has been compared. Such a record only makes the nodes keep their filters. */
  isProvisional: z.boolean().optional(),
});
export type ReviewRecord = z.output<typeof ReviewRecordSchema>;
export const reviewCodec = createCodec(ReviewRecordSchema);
// @stored etcd/restore-review/changes
export const changeCodec = createCodec(RestoreChangeSchema.extend({ v: z.literal(1) }));

const PAGE_SIZE = 250;
const MARKER_KINDS: Partial<Record<RestoreChange['kind'], string>> = {
  'security-group': 'group',
  network: 'network',
  'load-balancer': 'balancer',
};
const RELEASED_DETAIL =
  'A user has changed or deleted this resource since the restore. Nodes enforce that change, and nothing awaits acceptance.';
/** Sorts after every character of a key. */
export const LAST_CHARACTER = '\u{10ffff}';

/** Converts the stored review to its API form. */
export const toReview = (record: ReviewRecord): RestoreReview => RestoreReviewSchema.parse(record);

/** Returns the condition that the stored review is still the one that was read at this revision, or absent for 0. */
export const reviewUnchanged = (modRevision: bigint): Compare => ({
  kind: 'mod-revision',
  key: keys.reviewState,
  equals: modRevision,
});

type Acceptance = {
  readonly id: string;
  readonly by: string;
  readonly atMs: number;
  readonly toEvent: (review: RestoreReview) => Promise<Op>;
};

/** Replaces the differences of a resource that has a release marker, because they no longer wait for the acceptance. */
const markReleased = (change: RestoreChange, released: ReadonlySet<string>): RestoreChange => {
  const kind = MARKER_KINDS[change.kind];
  if (kind === undefined || !released.has(`${kind}/${change.name}`)) return change;
  return { ...change, details: [RELEASED_DETAIL], opensAccess: false, changesFilters: false };
};

export const createReviewStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'watch'>) => {
  const get = async (signal: AbortSignal): Promise<Stored<ReviewRecord> | null> => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.reviewState, { signal }));
    return kv === null ? null : reviewCodec.decode(kv);
  };
  return {
    /** Returns the review, or null if this data was never restored. The read is linearizable. */
    get,
    /** Yields the review, and again after each change. Throws the errors of a read and of a watch. */
    follow: async function* (signal: AbortSignal): AsyncGenerator<ReviewRecord | null> {
      const { kvs, revision } = await confirmedRead(etcd, () => etcd.range({ prefix: keys.reviewState }, { signal }));
      yield kvs[0] === undefined ? null : reviewCodec.decode(kvs[0]).value;
      for await (const { events } of etcd.watch({ prefix: keys.reviewState, fromRevision: revision + 1n, signal }))
        for (const { kind, kv } of events) yield kind === 'put' ? reviewCodec.decode(kv).value : null;
    },
    /** Yields the changes of a review in list order, starting at the cursor. */
    changes: async function* (id: string, cursor: string, signal: AbortSignal): AsyncGenerator<ListedChange> {
      const prefix = keys.reviewChanges(id);
      const markerRange = { prefix: keys.reviewReleased(id), keysOnly: true };
      const markers = await confirmedRead(etcd, () => etcd.range(markerRange, { signal }));
      const released = new Set(markers.kvs.map(({ key }) => key.slice(markerRange.prefix.length)));
      for (let from: string | null = `${prefix}${cursor}`; from !== null; ) {
        const range: { prefix: string; from: string; limit: number } = { prefix, from, limit: PAGE_SIZE };
        const { kvs, more } = await confirmedRead(etcd, () => etcd.range(range, { signal }));
        for (const kv of kvs) {
          const change = tryDecode(changeCodec, kv);
          const sortKey = kv.key.slice(prefix.length);
          if (change !== null) yield { sortKey, change: markReleased(RestoreChangeSchema.parse(change), released) };
        }
        from = more ? `${kvs.at(-1)?.key}\0` : null;
      }
    },
    /**
     * Accepts a pending review and deletes its filters, in one transaction with the event. A review that is not pending
     * is returned as it is.
     *
     * @throws AppError `NOT_FOUND` if the latest review has another ID, or `STARTING` if it is provisional.
     */
    accept: async ({ id, by, atMs, toEvent }: Acceptance, signal: AbortSignal): Promise<ReviewRecord> => {
      for (;;) {
        const stored = await get(signal);
        if (stored?.value.id !== id)
          throw new AppError('NOT_FOUND', {
            message: `${id} is not the latest restore of this cluster, so its changes cannot be accepted`,
            hint: 'Run "quorate restore status" to show the latest restore and its changes.',
          });
        if (stored.value.isProvisional)
          throw new AppError('STARTING', { message: `the changes of restore ${id} are still being listed` });
        if (stored.value.state !== 'pending') return stored.value;
        const acceptedAt = new Date(atMs).toISOString();
        const accepted: ReviewRecord = { ...stored.value, state: 'accepted', acceptedBy: by, acceptedAt };
        const filters = keys.reviewFilters(id);
        const then: Op[] = [
          { kind: 'put', key: keys.reviewState, value: reviewCodec.encode(accepted) },
          { kind: 'delete', key: filters, through: `${filters}${LAST_CHARACTER}` },
          await toEvent(accepted),
        ];
        if ((await commit({ etcd }, { compares: [reviewUnchanged(stored.modRevision)], then }, { signal })).ok)
          return accepted;
      }
    },
  };
};
