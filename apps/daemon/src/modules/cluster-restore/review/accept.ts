/** Accepts a review, and rolls back the records that the administrator has chosen. */

import type { AcceptRestoreInput } from '@quorate/core/api/restore';
import { describeChangeCounts } from '@quorate/core/cluster-restore/restore/review-text';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { tryParseJson } from '@quorate/core/text/json';
import * as z from 'zod';
import { requireConsent } from '../../../platform/consent/consent';
import type { ServiceContext } from '../../../platform/context';
import { type ReviewRecord, reviewCodec, reviewUnchanged } from '../../../platform/restore-hold';
import { keys, keysForResource } from '../../../platform/store/keys';
import { commit, type MutationContext } from '../../../platform/store/txn';
import { toRestoredProtection } from '../protection-change';
import type { ReviewDeps } from './apply-review';
import { getRollBackId } from './compare-records';
import type { RecordWrite } from './keep-revocations';
import { RESTORED_JOBS_ID } from './restored-jobs';
import { deleteOffers, readOffers, readStoredReview, writeInBatches } from './store';
import { releaseTokens } from './unverified-credentials';

type AcceptContext = Pick<ReviewDeps, 'clock' | 'etcd'> & {
  readonly events: Pick<ServiceContext['events'], 'toPut'>;
};

const OwnedSchema = z.object({ project: z.string() });

/**
 * Accepts a pending review. A review that is not pending is returned as it is, unless records should be rolled back.
 * If the call is interrupted, some records can already be rolled back, and the review stays pending.
 *
 * @throws AppError `NOT_FOUND` if the latest review has another ID, `STARTING` if it is provisional, `INVALID_INPUT` for
 *   an ID that cannot be rolled back, `CONSEQUENCES_NOT_ACCEPTED`, or `CONFLICT`.
 */
export const acceptReview = async (
  context: AcceptContext,
  request: AcceptRestoreInput & Pick<MutationContext, 'consent'> & { readonly by: string; readonly isRetry: boolean },
  signal: AbortSignal,
): Promise<ReviewRecord> => {
  const { clock, etcd, events } = context;
  const { id, rollBack, by, isRetry } = request;
  const stored = await readStoredReview(etcd, signal);
  if (stored?.value.id !== id)
    throw new AppError('NOT_FOUND', {
      message: `${id} is not the latest restore of this cluster, so its review cannot be accepted`,
      hint: advice`Run ${step('show-cluster-restore')} to show the latest restore and its review.`,
    });
  const { value: review } = stored;
  if (review.isProvisional)
    throw new AppError('STARTING', { message: `the changes of restore ${id} are still being listed` });
  if (review.state !== 'pending') {
    if (isRetry || (rollBack !== 'all' && rollBack.length === 0)) return review;
    throw new AppError('CONFLICT', {
      message: `nothing can be rolled back, because the review of restore ${id} is no longer pending`,
      hint: 'Change the records with their own commands, or restore the backup again.',
    });
  }

  const offers = await readOffers(etcd, id, signal);
  const offered = new Set([
    ...offers.map(({ key }) => getRollBackId(key)),
    ...(review.hasRestoredJobs ? [RESTORED_JOBS_ID] : []),
  ]);
  const chosen = rollBack === 'all' ? offered : new Set(rollBack);
  const unknown = [...chosen].find((chosenId) => !offered.has(chosenId));
  if (unknown !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `${unknown} cannot be rolled back, because no change with this ID needs a decision`,
      hint: advice`Run ${step('review-cluster-restore')}, and use the full ID of a change that is marked [DECIDE].`,
    });
  const writes = offers.filter(({ key }) => chosen.has(getRollBackId(key)));
  await requireProjects(context, writes, signal);
  if (writes.length > 0) await requireConsent({ ...request, signal }, { change: toRestoredProtection(writes) });
  try {
    const guarded = { etcd, guard: reviewUnchanged(stored.modRevision), signal };
    await writeInBatches(guarded, writes, null);
    await releaseTokens(guarded);
  } catch (error) {
    // Replicas update the review as the nodes report, and the writes can be repeated.
    if (isAppError(error, 'CONFLICT')) return acceptReview(context, request, signal);
    throw error;
  }

  const detail = `Accepted by ${by}, who rolled back ${chosen.size}. ${describeChangeCounts(review)}`;
  const event = await events.toPut({ type: 'cluster.restore-accepted', subject: id, detail }, signal);
  const acceptedAt = new Date(clock.now()).toISOString();
  const hasRestoredJobs = review.hasRestoredJobs === true && !chosen.has(RESTORED_JOBS_ID);
  const accepted: ReviewRecord = { ...review, state: 'accepted', acceptedBy: by, acceptedAt, hasRestoredJobs };
  const put = { kind: 'put', key: keys.reviewState, value: reviewCodec.encode(accepted) } as const;
  const txn = { compares: [reviewUnchanged(stored.modRevision)], then: [put, deleteOffers(id), event] };
  return (await commit(context, txn, { signal })).ok
    ? accepted
    : acceptReview(context, { ...request, isRetry: true }, signal);
};

/** A later project with the same name would otherwise inherit the resources of a deleted project. */
const requireProjects = async ({ etcd }: AcceptContext, writes: readonly RecordWrite[], signal: AbortSignal) => {
  const projects = keysForResource('projects');
  const existing = new Set([projects.getKey(DEFAULT_PROJECT), ...writes.map(({ key }) => key)]);
  for (const { key, value } of writes) {
    const owned = value && OwnedSchema.safeParse(tryParseJson(Buffer.from(value).toString())).data;
    const projectKey = owned && projects.getKey(owned.project);
    if (!projectKey || existing.has(projectKey)) continue;
    if ((await etcd.get(projectKey, { signal })) === null)
      throw new AppError('INVALID_INPUT', {
        message: `${getRollBackId(key)} cannot be rolled back, because its project no longer exists`,
        hint: `Also roll back ${getRollBackId(projectKey)}.`,
      });
    existing.add(projectKey);
  }
};
