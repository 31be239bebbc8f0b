/** Stores the review of a quorum recovery that may have lost writes, and of the undo of a recovery. */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import type { ServiceContext } from '../../../platform/context';
import { beginReview, type ReviewDeps, reviewDataSwitch } from '../review/apply-review';
import type { RecoveryJournal } from './journal';
import type { RecoveryState } from './recovery-state';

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

/** Compares the data from before the recovery with the data that the undo replaced. The function is idempotent. */
export const reviewUndoneRecovery = async (
  context: ReviewDeps & Pick<ServiceContext, 'paths'>,
  { undoneFolder, firstRevision, startedAtMs, replayedRevision: from }: RecoveryState,
  signal: AbortSignal,
): Promise<void> => {
  if (undoneFolder === null) return;
  const dataSwitch = {
    id: hash('sha256', `undo of the recovery at ${startedAtMs}`).slice(0, 16),
    previousDatabase: databaseFilePath(join(context.paths.dataDir, 'set-aside', undoneFolder)),
    acceptedBy: null,
    // The other replicas may have continued with the old data while the recovered cluster served.
    newerRevisions: from && firstRevision ? [{ from: BigInt(from), to: BigInt(firstRevision) }] : [],
  };
  await beginReview(context, dataSwitch, signal);
  await reviewDataSwitch(context, dataSwitch, signal);
};
