/** Shows and accepts the review of the latest restore, and reports a pending review to the health checks. */
import type { RestoreChangesPage } from '@quorate/core/api/restore';
import type { RestoreReview } from '@quorate/core/cluster-backups/restore/review';
import { describeChangeCounts } from '@quorate/core/cluster-backups/restore/review-text';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { type PageOptions, takePage } from './change-list';
import { createReviewStore, type ReviewRecord, toReview } from './store';

type ReviewContext = Pick<ServiceContext, 'clock' | 'etcd' | 'events' | 'logger' | 'signal' | 'untilServing'> & {
  readonly observer: Pick<ServiceContext['observer'], 'feed' | 'rebuildStatus'>;
  readonly setPendingReview: (review: RestoreReview | null) => void;
};

const REWATCH_DELAY_MS = 1_000;
/** The restore status must respond while the replicas restart. */
const READ_TIMEOUT_MS = 1_000;

/** A provisional review lists nothing yet, and its restore is still reported as running. */
const toVisibleReview = (record: ReviewRecord | null): RestoreReview | null =>
  record === null || record.isProvisional ? null : toReview(record);

export const createReviewService = (context: ReviewContext) => {
  const { clock, events, logger, observer } = context;
  const store = createReviewStore(context.etcd);
  let lastKnown: RestoreReview | null = null;
  const publish = (record: ReviewRecord | null): void => {
    const wasPending = lastKnown?.state === 'pending';
    lastKnown = toVisibleReview(record);
    const pending = lastKnown?.state === 'pending' ? lastKnown : null;
    context.setPendingReview(pending);
    if (wasPending || pending !== null) observer.rebuildStatus();
  };
  const follow = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    for await (const record of store.follow(signal)) publish(record);
  };
  return {
    /** Watches the review until the replica stops. */
    start: (): void =>
      void runLoop({ name: 'restore review', everyMs: REWATCH_DELAY_MS, signal: context.signal, logger, run: follow }),
    /** Returns the review, or null if the cluster was never restored. Without a quorum, returns the last known one. */
    get: async (signal: AbortSignal): Promise<RestoreReview | null> => {
      if (!observer.feed.get().quorum.hasQuorum) return lastKnown;
      return store.get(withTimeout(signal, READ_TIMEOUT_MS)).then(
        (stored) => toVisibleReview(stored?.value ?? null),
        () => lastKnown,
      );
    },
    /** Returns one page of the review's changes. The list is empty if the cluster was never restored. */
    changes: async (options: PageOptions, signal: AbortSignal): Promise<RestoreChangesPage> => {
      const stored = await store.get(signal);
      return takePage(stored === null ? [] : store.changes(stored.value.id, options.cursor ?? '', signal), options);
    },
    /**
     * Accepts the changes, so that nodes apply the restored filters. Accepting them again has no effect.
     *
     * @throws AppError `NOT_FOUND` if `id` is not the latest restore.
     */
    accept: async (id: string, { actor, audit, signal }: AuditedMutationContext) => {
      audit.change({ target: id });
      const toEvent = (review: RestoreReview) =>
        events.toPut(
          {
            type: 'cluster.restore-accepted',
            subject: id,
            detail: `Accepted by ${actor.name}. ${describeChangeCounts(review)}`,
          },
          signal,
        );
      const review = toReview(await store.accept({ id, by: actor.name, atMs: clock.now(), toEvent }, signal));
      audit.change({ after: review });
      return { review };
    },
  };
};
