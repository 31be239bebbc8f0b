/** Stores the review of a quorum recovery that may have lost writes, and of the undo of a recovery. */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import type { ServiceContext } from '../../../platform/context';
import { type ReviewDeps, reviewDataSwitch } from '../review/apply-review';
import type { RecoveryJournal } from './journal';
import type { UnreviewedUndo } from './recovery-state';

/**
 * Stores a pending review after a recovery with possible losses, because the lost writes can include revocations and
 * rules. Must run before the recovery is audited. The function is idempotent.
 */
export const reviewLossyRecovery = async (
  context: ReviewDeps & Pick<ServiceContext, 'generation'> & { readonly recoveryJournal: RecoveryJournal },
  signal: AbortSignal,
): Promise<void> => {
  const request = context.recoveryJournal.current();
  if (request?.kind !== 'recover' || request.outcome !== 'done' || request.isReported) return;
  if (request.parameters.toGeneration !== context.generation || request.parameters.losses.length === 0) return;
  const id = hash('sha256', `recovery at ${request.requestedAtMs}`).slice(0, 16);
  const dataSwitch = { id, previousDatabase: null, keepsData: true, isPartial: true, acceptedBy: null };
  await reviewDataSwitch(context, dataSwitch, signal);
};

/** Returns the ID of an undo's review, by which the other replicas recognize it. */
export const getUndoReviewId = ({ startedAtMs }: UnreviewedUndo): string =>
  hash('sha256', `undo of the recovery at ${startedAtMs}`).slice(0, 16);

/** Compares the data from before the recovery with the data that the undo replaced. The function is idempotent. */
export const reviewUndoneRecovery = async (
  context: ReviewDeps & Pick<ServiceContext, 'paths'>,
  undo: UnreviewedUndo,
  signal: AbortSignal,
): Promise<void> => {
  const { folder, firstRevision, replayedRevision: from } = undo;
  const dataSwitch = {
    id: getUndoReviewId(undo),
    previousDatabase: databaseFilePath(join(context.paths.dataDir, 'set-aside', folder)),
    acceptedBy: null,
    // The other replicas may have continued with the old data while the recovered cluster served.
    newerRevisions: from && firstRevision ? [{ from: BigInt(from), to: BigInt(firstRevision) }] : [],
    endsNewerSessions: true,
  };
  await reviewDataSwitch(context, dataSwitch, signal);
};
