import type { RestoreOperation } from '@quorate/core/cluster-restore/restore/operation';
import { firstRestoredRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { type DataSwitch, isCompleteReview, type ReviewDeps, reviewDataSwitch } from '../review/apply-review';
import { findSetAsideDatabase } from './finish';
import { createPeerCalls, type FinishContext } from './service';
import { waitForLeader } from './wait-for-leader';
import { waitForVoterReviews } from './wait-for-reviews';

/**
 * Applies this replica's revocations to the restored data, and waits until the other voters have applied theirs. The
 * replica must accept no credential until then. The time grows with the data, so HA leases must not wait for it.
 *
 * @throws AppError `CONFLICT` if the data has not been finalized, and the errors of `reviewDataSwitch`.
 */
export const reviewRestoreAtStartup = async (
  context: FinishContext & ReviewDeps,
  signal: AbortSignal,
): Promise<void> => {
  const { etcd, journal } = context;
  const record = journal.current();
  if (record === null) return;
  if (!record.isReported) throw new AppError('CONFLICT', { message: 'the restored data has not been cleaned up yet' });
  const { operation } = record;
  const { id } = operation;
  await waitForLeader(etcd, async () => isCompleteReview(await etcd.get(keys.reviewState, { signal }), id), signal);
  const review = await reviewDataSwitch(context, await toDataSwitch(operation, context.paths.etcdDataDir), signal);
  if (review.state === 'pending') await journal.note(id, 'the review is waiting for an administrator to accept it');
  await journal.markRecorded(id, { awaitsReview: false });
  const deps = { ...createPeerCalls(context.client), selfName: context.self().name, clock: systemClock };
  await waitForVoterReviews(deps, operation, signal);
};

const toDataSwitch = async (operation: RestoreOperation, etcdDir: string): Promise<DataSwitch> => {
  const { id, source, by, isAccepted, undoes, undoesUnreviewed } = operation;
  const targetRevision = source?.revision == null ? null : BigInt(source.revision);
  return {
    id,
    previousDatabase: await findSetAsideDatabase(etcdDir, id),
    acceptedBy: isAccepted === true ? by : null,
    unreviewedId: undoesUnreviewed === true ? undoes : null,
    targetRevision,
    lostRevisions: targetRevision === null ? null : { from: targetRevision, to: firstRestoredRevision(operation) },
  };
};
