/**
 * Derives the state of the quorum recovery wizard from the replica's recovery status: the current stage, the label of
 * each member, and whether the recovery can start.
 */

import type { RecoveryPlanOutput, RecoveryStatus, Survivor } from '@quorate/core/api/recovery';
import { listBlockingChecks } from '@quorate/core/plans/check';
import type { Tone } from '../../ui/tone';

/**
 * The stage of the wizard. A recovery from an earlier quorum loss does not affect the stage during a new loss.
 *
 * `has-quorum`: The cluster has quorum.
 * `lost`: Quorum is lost, and no recovery is running or has completed for this loss.
 * `in-progress`: A recovery is running.
 * `recovered`: The cluster was recovered from this replica, and no other replica has joined yet.
 */
export type RecoveryStage = 'has-quorum' | 'lost' | 'in-progress' | 'recovered';

/** Returns the wizard's stage for a recovery status. */
export const getRecoveryStage = ({ recovery, lostForMs, generation }: RecoveryStatus): RecoveryStage => {
  if (recovery?.outcome === 'open') return 'in-progress';
  if (recovery?.outcome === 'done' && recovery.toGeneration === generation && !recovery.isPast) return 'recovered';
  return lostForMs === null ? 'has-quorum' : 'lost';
};

export type SurvivorDescription = { readonly tone: Tone; readonly label: string; readonly detail: string | null };

/** Returns the status label of a member that may have survived, and what that status means for the recovery. */
export const describeSurvivor = (
  survivor: Survivor,
  plan: Pick<RecoveryPlanOutput, 'fromGeneration' | 'mostRecent' | 'replicasToStop'>,
): SurvivorDescription => {
  const { id, isSelf, reachableAddresses, generation, rejection: rejectionReason, name } = survivor;
  if (isSelf)
    return {
      tone: 'info',
      label: 'This host',
      detail: name === plan.mostRecent ? null : `${plan.mostRecent} has more recent data.`,
    };
  if (generation !== null && generation > plan.fromGeneration)
    return {
      tone: 'critical',
      label: 'Already recovered',
      detail: 'The cluster has already been recovered without this host.',
    };
  if (plan.replicasToStop.includes(name || id))
    return {
      tone: 'warning',
      label: 'Running',
      detail: 'This host will be stopped and must rejoin after the recovery.',
    };
  if (reachableAddresses.length > 0)
    return {
      tone: 'critical',
      label: 'Reachable',
      detail: rejectionReason ?? 'Stop this host before you start the recovery.',
    };
  return { tone: 'neutral', label: 'Unreachable', detail: null };
};

/** Returns the reason why the recovery cannot be started, or null if it can. */
export const getRecoveryDisabledReason = (
  status: Pick<RecoveryStatus, 'rejection'>,
  {
    plan,
    acceptLoss,
    typed,
  }: { readonly plan: RecoveryPlanOutput; readonly acceptLoss: boolean; readonly typed: string },
): string | null => {
  if (status.rejection !== null) return `The recovery cannot start: ${status.rejection}.`;
  const [blocker] = listBlockingChecks(plan.blockers, acceptLoss);
  if (blocker !== undefined) return `The recovery is blocked: ${blocker.detail}.`;
  return typed.trim() === plan.confirmation ? null : `Type ${plan.confirmation} to confirm.`;
};
