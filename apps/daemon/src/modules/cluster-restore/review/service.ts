/** Shows and accepts the review of the latest restore, follows the hold, and reports it to the health checks. */
import type { AcceptRestoreInput, RestoreChangesPage } from '@quorate/core/api/restore';
import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import { isAppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { type ReviewRecord, reviewCodec, reviewUnchanged } from '../../../platform/restore-hold';
import { keys } from '../../../platform/store/keys';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import type { JobQueue } from '../../jobs/service';
import { acceptReview } from './accept';
import { type PageOptions, takePage } from './change-list';
import { listExternalJobs } from './restored-jobs';
import { readChanges, readStoredReview, toReview } from './store';

type ReviewContext = Pick<
  ServiceContext,
  'clock' | 'etcd' | 'events' | 'logger' | 'restoreHold' | 'signal' | 'untilServing'
> & {
  readonly observer: Pick<ServiceContext['observer'], 'feed' | 'rebuildStatus'>;
  readonly setReviewOnHold: (review: RestoreReview | null) => void;
};
type Jobs = Pick<JobQueue['jobs'], 'cancel'>;

const RETRY = { baseMs: 200, maxMs: 2_000 };
const IDLE_MS = 3_600_000;
/** The restore status must respond while the replicas restart. */
const READ_TIMEOUT_MS = 1_000;

export const createReviewService = (context: ReviewContext) => {
  const { etcd, logger, observer, restoreHold } = context;
  /** A provisional review lists nothing yet, and its restore is still reported as running. */
  const toVisible = (record: ReviewRecord | null | undefined): RestoreReview | null =>
    !record || record.isProvisional ? null : toReview(record, restoreHold.awaitedNodes.get());
  const publish = async (changes: AsyncIterable<unknown>): Promise<void> => {
    for await (const _ of changes) {
      context.setReviewOnHold(toVisible(restoreHold.feed.get()));
      observer.rebuildStatus();
    }
  };
  return {
    /** Follows the hold until it has ended. */
    start: (jobs: Jobs): void => {
      const { signal } = context;
      const loop = { everyMs: IDLE_MS, backoff: RETRY, signal, logger };
      const follow = (runSignal: AbortSignal) =>
        context.untilServing(runSignal).then(() => restoreHold.follow(runSignal));
      runLoop({ ...loop, name: 'restore hold', run: follow });
      const cancel = (runSignal: AbortSignal) => cancelRestoredJobs(context, jobs, runSignal);
      runLoop({ ...loop, name: 'restored jobs', wake: restoreHold.feed.watch(signal), run: cancel });
      for (const feed of [restoreHold.feed, restoreHold.awaitedNodes]) void publish(feed.watch(signal));
    },
    /** Returns the review, or null if the cluster was never restored. Without a quorum, returns it only during a hold. */
    get: async (signal: AbortSignal): Promise<RestoreReview | null> => {
      if (!observer.feed.get().quorum.hasQuorum) return toVisible(restoreHold.feed.get());
      return readStoredReview(etcd, withTimeout(signal, READ_TIMEOUT_MS)).then(
        (stored) => toVisible(stored?.value),
        () => toVisible(restoreHold.feed.get()),
      );
    },
    /** Returns one page of the review's changes. The list is empty if the cluster was never restored. */
    changes: async (options: PageOptions, signal: AbortSignal): Promise<RestoreChangesPage> => {
      const id = (await readStoredReview(etcd, signal))?.value.id;
      return takePage(id === undefined ? [] : readChanges(etcd, { id, cursor: options.cursor }, signal), options);
    },
    /** Accepts the review. Accepting it again has no effect. Throws the errors of `acceptReview`. */
    accept: async (input: AcceptRestoreInput, mutation: AuditedMutationContext) => {
      const { actor, audit, consent, idempotency, signal } = mutation;
      audit.change({ target: input.id });
      const request = { ...input, consent, by: actor.name, isRetry: idempotency.isRetry };
      const accepted = await acceptReview(context, request, signal);
      const review = toReview(accepted, restoreHold.awaitedNodes.get());
      audit.change({ after: review });
      return { review };
    },
  };
};

/** Cancels the restored webhooks and commands that an acceptance has not rolled back. The hold lasts until then. */
const cancelRestoredJobs = async (context: ReviewContext, jobs: Jobs, signal: AbortSignal): Promise<void> => {
  const hold = context.restoreHold.feed.get();
  if (!hold?.hasRestoredJobs || hold.state === 'pending') return;
  // Another replica may have canceled the job first.
  const ignoreFinished = (error: unknown) => (isAppError(error, 'JOB_NOT_ALLOWED') ? undefined : Promise.reject(error));
  for await (const { id, createdAt } of listExternalJobs(context.etcd, signal))
    if (createdAt < hold.createdAt) await jobs.cancel(id, signal).catch(ignoreFinished);
  const { modRevision, ...review } = hold;
  const put = {
    kind: 'put',
    key: keys.reviewState,
    value: reviewCodec.encode({ ...review, hasRestoredJobs: false }),
  } as const;
  await commit(context, { compares: [reviewUnchanged(modRevision)], then: [put] }, { signal });
};
