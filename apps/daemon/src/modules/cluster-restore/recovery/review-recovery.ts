/** Stores the review of a quorum recovery that may have lost writes. */
import { hash } from 'node:crypto';
import type { ServiceContext } from '../../../platform/context';
import { type ReviewDeps, reviewDataSwitch } from '../review/apply-review';
import type { RecoveryJournal } from './journal';

/**
 * Puts the cluster on hold after a recovery with possible losses, because the lost writes can include revocations and
 * rules. Must run before the recovery is audited. The function is idempotent.
 */
export const reviewLossyRecovery = async (
  context: ReviewDeps & Pick<ServiceContext, 'generation'> & { readonly recoveryJournal: RecoveryJournal },
  signal: AbortSignal,
): Promise<void> => {
  const request = context.recoveryJournal.current();
  if (request?.outcome !== 'done' || request.isReported) return;
  if (request.parameters.toGeneration !== context.generation || request.parameters.losses.length === 0) return;
  const id = hash('sha256', `recovery at ${request.requestedAtMs}`).slice(0, 16);
  const dataSwitch = { id, previousDatabase: null, keepsData: true, isPartial: true, acceptedBy: null };
  await reviewDataSwitch(context, dataSwitch, signal);
};
